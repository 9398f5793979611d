//! Connecting to an address as operators write it.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, UnixStream};

use super::stream::{Stream, socket_path};

/// Connects to a Unix socket, or to the first address of `host:port` that accepts. The error is the text
/// after `dial tcp` or `dial unix` in Go's message.
pub(super) async fn dial(addr: &str, timeout: Duration) -> Result<Stream, String> {
    if let Some(path) = socket_path(addr) {
        let connected = UnixStream::connect(path).await;
        return connected
            .map(Stream::Unix)
            .map_err(|error| format!(" {}: connect: {}", path.display(), describe(&error)));
    }
    if addr.is_empty() {
        return Err(": missing address".to_owned());
    }
    let Some((host, port)) = addr.rsplit_once(':') else {
        return Err(format!(": address {addr}: missing port in address"));
    };
    let target = if host.is_empty() {
        format!("127.0.0.1:{port}")
    } else {
        crate::text::without_brackets(addr).into_owned()
    };
    let addrs: Vec<SocketAddr> = tokio::net::lookup_host(&target)
        .await
        .map_err(|error| format!(": lookup {host}: {}", describe(&error)))?
        .collect();
    let mut last = format!(": lookup {host}: no such host");
    for addr in addrs {
        last = match tokio::time::timeout(timeout, TcpStream::connect(addr)).await {
            Ok(Ok(stream)) => return Ok(Stream::Tcp(stream)),
            Ok(Err(error)) => format!(" {addr}: connect: {}", describe(&error)),
            Err(_) => format!(" {addr}: i/o timeout"),
        };
    }
    Err(last)
}

/// Formats a system error as Go does: in lower case and without the number.
fn describe(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_lowercase().chain(chars).collect(),
        None => String::new(),
    }
}
