//! The agent's status messages at startup and shutdown.

use std::net::SocketAddr;

use crate::agent::Agent;
use crate::config::Settings;
use crate::monitoring::printer::Printer;

/// The destination of status messages: standard output, standard error if the log is JSON, or none in a
/// demo.
#[derive(Clone, Copy)]
pub(super) struct Console(pub(super) Option<&'static Printer>);

impl Console {
    pub(super) fn status(self, text: &str) {
        self.line(&format!("==> {text}"));
    }

    pub(super) fn info(self, text: &str) {
        self.line(&format!("    {text}"));
    }

    pub(super) fn line(self, text: &str) {
        if let Some(printer) = self.0 {
            // The line is lost only if the output has not been read for a long time.
            printer.print(&format!("{text}\n"));
        }
    }

    pub(super) fn describe(self, settings: &Settings, agent: &Agent, rpc_addr: &str) {
        let detail = |label: &str, value: &str| self.info(&format!("{label:>27}: {value}"));
        let handle = &agent.handle;
        detail("Node name", &format!("'{}'", settings.node_name));
        detail("Bind addr", &format!("'{}'", handle.bind_addr()));
        if settings.advertise.is_some() {
            // HashiCorp's agent does not align this line, and scripts may match it.
            let advertised = handle.advertise_addr();
            self.info(&format!("Advertise addr: '{advertised}'"));
        }
        detail("RPC addr", &format!("'{rpc_addr}'"));
        let encrypted = settings.keyring.is_some() || settings.keyring_file.is_some();
        detail("Encrypted", &encrypted.to_string());
        detail("Snapshot", &settings.snapshot.is_some().to_string());
        detail("Profile", &settings.profile);
        let compression = settings.protocol.compress_streams;
        detail("Message Compression Enabled", &compression.to_string());
        if let Some(discover) = &settings.discover {
            detail("mDNS cluster", &discover.cluster);
        }
    }
}

/// The address of a listener as the operator wrote it, except that port 0 stands for the one that
/// was free.
pub(super) fn shown_addr(configured: &str, bound: Option<SocketAddr>) -> String {
    match (configured.rsplit_once(':'), bound) {
        (Some((_, "0")), Some(bound)) => bound.to_string(),
        _ => configured.to_owned(),
    }
}

/// Where a program on this machine reaches a listener: one at every address has also the loopback
/// one, and a socket of the file system its path.
pub(super) fn local_addr(shown: &str, bound: Option<SocketAddr>) -> String {
    match bound {
        Some(addr) if !addr.ip().is_unspecified() => addr.to_string(),
        Some(addr) if addr.is_ipv4() || shown.starts_with(':') => {
            format!("127.0.0.1:{}", addr.port())
        }
        Some(addr) => format!("[::1]:{}", addr.port()),
        None => shown.to_owned(),
    }
}
