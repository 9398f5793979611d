//! Finds what would make a start fail on this host, without disturbing an agent that runs.
//!
//! It cannot tell whether another program holds a port or the store, or whether `start_join` answers.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

use rustix::fs::{Access, AtFlags, CWD, accessat};
use serf_core::{Identity, Instant, Name, Node, Params, Versions};
use serf_tokio::files::load_tags;
use serf_tokio::{BindError, check_seed};
use socket2::{Domain, Socket, Type};

use super::addresses;
use super::source::{Loaded, Source, host_name, read_keyring};
use crate::config::Settings;
use crate::monitoring::syslog::Syslog;
use crate::rpc::stream::socket_path;
use crate::security::signing::Policy;
use crate::system::secrets;
use crate::text::refusal;

/// The directories that the systemd unit creates before it starts the agent.
const UNIT_DIRECTORIES: [&str; 2] = ["/var/lib/serf", "/run/serf"];

/// A configuration that an agent can run on.
#[derive(Debug)]
pub(crate) struct Checked {
    /// The effective configuration as JSON.
    pub(crate) effective: String,
    pub(crate) warnings: Vec<String>,
}

impl Source {
    /// Implements `-check-config`. It also refuses a broken template, which a start only reports.
    pub(crate) async fn check(&self) -> Result<Checked, String> {
        let loaded = self.read()?;
        loaded.discovery.verify_templates()?;
        check(&loaded).await?;
        // A secret may also stand in another key, such as a handler's command line.
        loaded.hide_secrets();
        let effective = self.merge()?.effective(&host_name());
        let effective =
            String::from_utf8_lossy(&secrets::redact_data(effective.as_bytes())).into_owned();
        let mut warnings = loaded.settings.warnings;
        warnings.extend(
            loaded
                .secrets
                .warnings
                .iter()
                .map(|text| format!("Warning: {text}")),
        );
        if let Some(error) = loaded.signing.as_deref().and_then(Policy::error) {
            warnings.push(format!(
                "Warning: all protected names will be refused: {error}"
            ));
        }
        Ok(Checked {
            effective,
            warnings,
        })
    }
}

/// Fails with the first reason for which an agent with this configuration would not start.
pub(super) async fn check(loaded: &Loaded) -> Result<(), String> {
    problems(loaded)
        .await
        .into_iter()
        .next()
        .map_or(Ok(()), Err)
}

/// Returns each reason for which an agent with this configuration would not start.
pub(super) async fn problems(loaded: &Loaded) -> Vec<String> {
    let settings = &loaded.settings;
    let mut checks = vec![
        node(settings).await,
        read_keyring(settings).map(drop),
        seeds("start_join", &settings.start_join),
        seeds("retry_join", &settings.retry_join.addrs),
    ];
    checks.extend(listeners(loaded).await);
    if let Some(facility) = settings.syslog {
        let connected = Syslog::connect(facility).map(drop);
        checks.push(connected.map_err(|error| format!("Syslog setup failed: {error}")));
    }
    if let Some(path) = &settings.snapshot {
        checks.push(writable(path).map_err(invalid("snapshot_path", path)));
    }
    if let Some((path, _)) = &settings.record {
        checks.push(writable(path).map_err(invalid("record", path)));
    }
    if let Some(path) = socket_path(&settings.rpc_addr) {
        checks.push(unix_socket(path).map_err(invalid("rpc_addr", path)));
    }
    if let Some(path) = &loaded.discovery.services_file {
        let read = load_tags(path).map(drop).map_err(|mut error| {
            error.what = "services file";
            error.to_string()
        });
        checks.push(read);
    }
    checks.into_iter().filter_map(Result::err).collect()
}

fn invalid(key: &str, path: &Path) -> impl FnOnce(io::Error) -> String {
    move |error| format!("Invalid {key}: '{}': {error}", path.display())
}

/// Creates a node, which does no I/O, to check its name, tags, address and timing.
async fn node(settings: &Settings) -> Result<(), String> {
    let advertised = addresses::advertise(settings).await?;
    let create = || -> Result<Node, BindError> {
        let addr = advertised.unwrap_or((Ipv4Addr::LOCALHOST, 1).into());
        let version = settings.protocol_version;
        let identity = Identity {
            tags: settings.tags.clone(),
            label: settings.label.clone(),
            versions: Versions::speaking(version).ok_or(BindError::Protocol(version))?,
            ..Identity::new(Name::new(&settings.node_name)?, addr)
        };
        let params = Params::new(settings.protocol.clone())?;
        Node::new(identity, params, [0; 32], Instant::ZERO).map_err(BindError::Refused)
    };
    let refused = |error| format!("Error creating Serf: {}", refusal::of_start(&error));
    create().map(drop).map_err(refused)
}

/// One well-formed seed is enough.
fn seeds(key: &str, seeds: &[String]) -> Result<(), String> {
    // `srv=` and `exec=` name sources of addresses, which are asked at each attempt.
    let is_source = |seed: &str| seed.starts_with("srv=") || seed.starts_with("exec=");
    let mut errors = Vec::new();
    for seed in seeds {
        match check_seed(seed) {
            Err(error) if !is_source(seed) => errors.push(format!("'{seed}': {error}")),
            _ => return Ok(()),
        }
    }
    match errors.is_empty() {
        true => Ok(()),
        false => Err(format!("Invalid {key}: {}", errors.join("; "))),
    }
}

/// Checks that each address is this host's, and that no two listeners share one. All use TCP.
async fn listeners(loaded: &Loaded) -> Vec<Result<(), String>> {
    let settings = &loaded.settings;
    let mut resolved = vec![("bind", addresses::bind(settings).await)];
    let rpc_addr = Some(&settings.rpc_addr).filter(|it| socket_path(it).is_none());
    for (key, text) in [
        ("rpc_addr", rpc_addr),
        ("http_addr", settings.http_addr.as_ref()),
        ("dns_addr", loaded.discovery.dns.as_ref().map(|it| &it.addr)),
    ] {
        if let Some(text) = text {
            let addr = addresses::listener(text).await;
            resolved.push((
                key,
                addr.map_err(|it| format!("Invalid {key}: '{text}': {it}")),
            ));
        }
    }
    let mut taken: Vec<(&str, SocketAddr)> = Vec::new();
    let check = |(key, addr): (&'static str, Result<SocketAddr, String>)| {
        let mut addr = addr?;
        can_bind(addr).map_err(|error| format!("Invalid {key}: cannot bind {addr}: {error}"))?;
        if let Some((other, _)) = taken.iter().find(|(_, other)| overlap(addr, *other)) {
            return Err(format!("Invalid {key}: {other} also uses {addr}"));
        }
        if key == "bind" && addr.ip().is_unspecified() {
            // Gossip listens on both families.
            addr.set_ip(Ipv6Addr::UNSPECIFIED.into());
        }
        taken.push((key, addr));
        Ok(())
    };
    resolved.into_iter().map(check).collect()
}

fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    let covers =
        |a: SocketAddr, b: SocketAddr| a.ip().is_unspecified() && (a.is_ipv6() || b.is_ipv4());
    a.port() != 0 && a.port() == b.port() && (a.ip() == b.ip() || covers(a, b) || covers(b, a))
}

/// Binds without listening, which keeps no other program from using the address.
fn can_bind(addr: SocketAddr) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    match socket.bind(&addr.into()) {
        // The address may be in use by the running agent whose configuration is being checked.
        Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(()),
        bound => bound,
    }
}

fn unix_socket(path: &Path) -> io::Result<()> {
    std::os::unix::net::SocketAddr::from_pathname(path)?;
    match path.symlink_metadata() {
        Ok(file) if !file.file_type().is_socket() => Err(io::Error::other("it is not a socket")),
        _ => creatable(path),
    }
}

fn writable(path: &Path) -> io::Result<()> {
    match path.metadata() {
        Ok(file) if file.is_dir() => Err(ErrorKind::IsADirectory.into()),
        Ok(_) => Ok(accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS)?),
        Err(error) if error.kind() == ErrorKind::NotFound => creatable(path),
        Err(error) => Err(error),
    }
}

fn creatable(path: &Path) -> io::Result<()> {
    let directory = path.parent().filter(|it| !it.as_os_str().is_empty());
    let directory = directory.unwrap_or(Path::new("."));
    if UNIT_DIRECTORIES.iter().any(|it| directory == Path::new(it)) && !directory.exists() {
        return Ok(());
    }
    let access = Access::WRITE_OK | Access::EXEC_OK;
    Ok(accessat(CWD, directory, access, AtFlags::EACCESS)?)
}
