//! `serf agent`

use std::path::PathBuf;
use std::process::ExitCode;

use super::command::{Failure, Run};
use super::output::{complain, say_lines};
use super::remote::tags;
use crate::config::{Document, RawConfig};
use crate::daemon::{Source, run};
use crate::text::duration::GoDuration;

/// Runs an agent, which is one node of a cluster. On interrupt it leaves the cluster and exits.
#[derive(Debug, clap::Parser)]
#[command(name = "serf agent")]
pub(super) struct Agent {
    /// Address to bind for gossip: ip, ip:port, [v6] or [v6]:port [default: 0.0.0.0:7946]
    #[arg(long, value_name = "ADDR")]
    bind: Option<String>,
    /// Address to advertise to other members [default: the bind address, or the first private
    /// address]
    #[arg(long, value_name = "ADDR")]
    advertise: Option<String>,
    /// JSON file, or directory of *.json files, to read configuration from; repeatable
    #[arg(long, value_name = "PATH", visible_alias = "config-dir")]
    config_file: Vec<PathBuf>,
    /// Any configuration key, with its value as text or JSON; repeatable. A variable such as
    /// SERF_SET_HTTP_ADDR also sets its key
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Address to join at startup; repeatable. The agent exits if none is reachable
    #[arg(long, value_name = "ADDR")]
    join: Vec<String>,
    /// Address to join in the background, with retries; repeatable. Here and in -join, srv=NAME
    /// stands for SRV records, and exec=COMMAND for the addresses that the command prints
    #[arg(long, value_name = "ADDR")]
    retry_join: Vec<String>,
    /// Delay between join attempts [default: 30s]
    #[arg(long, value_name = "DURATION")]
    retry_interval: Option<GoDuration>,
    /// Number of join retries before the agent exits [default: 0, unlimited]
    #[arg(long, value_name = "COUNT")]
    retry_max: Option<i64>,
    /// Replay past user events on -join and -retry-join
    #[arg(long)]
    replay: bool,
    /// Command to run on events, with an optional filter: user:deploy=./deploy.sh; repeatable
    #[arg(long, value_name = "[FILTERS=]COMMAND")]
    event_handler: Vec<String>,
    /// Minimum log level: trace, debug, info, warn, err [default: info]
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
    /// Name of this node, unique in the cluster [default: the host name]
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Timing profile: lan, wan or local [default: lan]
    #[arg(long, value_name = "PROFILE")]
    profile: Option<String>,
    /// Serf protocol version [default: the latest]
    #[arg(long, value_name = "VERSION")]
    protocol: Option<i64>,
    /// Maximum wait for a broadcast to be sent [default: 5s]
    #[arg(long, value_name = "DURATION")]
    broadcast_timeout: Option<GoDuration>,
    /// Tag of this node; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    tag: Vec<String>,
    /// Role of this node (deprecated: use -tag role=NAME)
    #[arg(long, value_name = "NAME")]
    role: Option<String>,
    /// Address of the RPC listener, or the path of its socket [default: 127.0.0.1:7373]
    #[arg(long, value_name = "ADDR")]
    rpc_addr: Option<String>,
    /// Listen address for metrics, health and the HTTP API [default: none]
    #[arg(long, value_name = "ADDR")]
    http_addr: Option<String>,
    /// Log format: text or json [default: text]
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// Also log to syslog
    #[arg(long)]
    syslog: bool,
    /// Network interface for gossip and -discover; must have the -bind address, if one is given
    #[arg(long, value_name = "NAME")]
    iface: Option<String>,
    /// Cluster name for mDNS discovery on the local network
    #[arg(long, value_name = "CLUSTER")]
    discover: Option<String>,
    /// Network interface for -discover [default: that of -iface, or all]
    #[arg(long, value_name = "NAME")]
    mdns_iface: Option<String>,
    /// Do not discover over IPv4
    #[arg(long)]
    mdns_disable_ipv4: bool,
    /// Do not discover over IPv6
    #[arg(long)]
    mdns_disable_ipv6: bool,
    /// Gossip encryption key: 16, 24 or 32 bytes in base64 (see `serf keygen`)
    #[arg(long, value_name = "KEY")]
    encrypt: Option<String>,
    /// File of gossip encryption keys, updated by `serf keys`; conflicts with -encrypt
    #[arg(long, value_name = "FILE")]
    keyring_file: Option<String>,
    /// File that persists members and event clocks, so that the agent rejoins after a restart
    #[arg(long, value_name = "FILE")]
    snapshot: Option<String>,
    /// Rejoin from the snapshot even after a graceful leave
    #[arg(long)]
    rejoin: bool,
    /// Cluster label; traffic with a different label is ignored [default: none]
    #[arg(long, value_name = "LABEL")]
    label: Option<String>,
    /// File that persists changes made with `serf tags`; conflicts with -tag
    #[arg(long, value_name = "FILE")]
    tags_file: Option<String>,
    /// Wire format: auto (negotiated per member), native or memberlist [default: auto]
    #[arg(long, value_name = "WIRE")]
    wire: Option<String>,
    /// Do not compress traffic in memberlist's format
    #[arg(long)]
    disable_compression: bool,
    /// Accept plaintext even when a key is set, to enable encryption in a running cluster
    #[arg(long)]
    accept_unencrypted: bool,
    /// Send plaintext even when a key is set, to enable encryption in a running cluster
    #[arg(long)]
    send_unencrypted: bool,
    /// Record all of the node's inputs, except keys, to this journal for `serf-sim replay`
    #[arg(long, value_name = "FILE")]
    record: Option<String>,
    /// Size in bytes at which the journal rotates [default: 67108864]
    #[arg(long, value_name = "BYTES")]
    record_size: Option<i64>,
    /// Number of journal files to keep, including the current one [default: 4]
    #[arg(long, value_name = "COUNT")]
    record_files: Option<i64>,
    /// Async runtime of the node: tokio, or smol or glommio if compiled in [default: tokio]
    #[arg(long, value_name = "RUNTIME")]
    runtime: Option<String>,
    /// Validate the configuration, print it as JSON with all defaults, and exit
    #[arg(long)]
    check_config: bool,
    /// Ignored
    #[arg(hide = true)]
    rest: Vec<String>,
}

impl Run for Agent {
    async fn run(self) -> Result<ExitCode, Failure> {
        let tags = tags(&self.tag).map_err(|failure| match failure {
            Failure::Message(text) => Failure::Message(format!("==> {text}")),
            usage => usage,
        })?;
        let mut inline = Document::inline(std::env::vars_os(), &self.set)?;
        for (key, flag) in [
            ("encrypt_key", &self.encrypt),
            ("keyring_file", &self.keyring_file),
        ] {
            if flag.as_deref() == Some("") {
                inline.empty.push(key.to_owned());
            }
        }
        let mut flags = RawConfig {
            node_name: self.node.unwrap_or_default(),
            role: self.role.unwrap_or_default(),
            tags,
            tags_file: self.tags_file.unwrap_or_default(),
            bind: self.bind.unwrap_or_default(),
            interface: self.iface.unwrap_or_default(),
            advertise: self.advertise.unwrap_or_default(),
            discover: self.discover.unwrap_or_default(),
            encrypt_key: self.encrypt.unwrap_or_default().into(),
            keyring_file: self.keyring_file.unwrap_or_default(),
            log_level: self.log_level.unwrap_or_default(),
            profile: self.profile.unwrap_or_default(),
            protocol: self.protocol.unwrap_or_default(),
            rpc_addr: self.rpc_addr.unwrap_or_default(),
            event_handlers: self.event_handler,
            start_join: self.join,
            replay_on_join: self.replay,
            snapshot_path: self.snapshot.unwrap_or_default(),
            enable_syslog: self.syslog,
            retry_join: self.retry_join,
            retry_max_attempts: self.retry_max.unwrap_or_default(),
            retry_interval: self.retry_interval.unwrap_or_default(),
            rejoin_after_leave: self.rejoin,
            broadcast_timeout: self.broadcast_timeout.unwrap_or_default(),
            label: self.label.unwrap_or_default(),
            wire: self.wire.unwrap_or_default(),
            disable_compression: self.disable_compression,
            accept_unencrypted: self.accept_unencrypted,
            send_unencrypted: self.send_unencrypted,
            http_addr: self.http_addr.unwrap_or_default(),
            log_format: self.log_format.unwrap_or_default(),
            record: self.record.unwrap_or_default(),
            record_size: self.record_size.unwrap_or_default(),
            record_files: self.record_files.unwrap_or_default(),
            runtime: self.runtime.unwrap_or_default(),
            ..RawConfig::default()
        };
        flags.mdns.interface = self.mdns_iface.unwrap_or_default();
        flags.mdns.disable_ipv4 = self.mdns_disable_ipv4;
        flags.mdns.disable_ipv6 = self.mdns_disable_ipv6;
        let source = Source {
            paths: self.config_file,
            inline,
            flags,
        };
        if self.check_config {
            let checked = source.check().await.map_err(Failure::Message)?;
            for warning in checked.warnings {
                complain(warning);
            }
            say_lines(checked.effective);
            return Ok(ExitCode::SUCCESS);
        }
        Ok(run(source, None).await?)
    }
}
