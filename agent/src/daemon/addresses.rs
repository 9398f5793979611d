//! Resolves the addresses of the configuration as HashiCorp's agent does.

use std::io;
use std::net::SocketAddr;

use crate::config::{Settings, interfaces};
use crate::text::without_brackets;

/// Returns the address to bind for gossip, which may be that of an interface.
pub(super) async fn bind(settings: &Settings) -> Result<SocketAddr, String> {
    let addr = resolve("bind", &settings.bind).await?;
    if settings.interface.is_none() {
        return Ok(addr);
    }
    let found = interfaces().map_err(|error| format!("Invalid network interface: {error}"))?;
    let mut resolved = settings.clone();
    resolved.bind = addr.to_string();
    let on_interface = resolved
        .bind_on(&found)
        .map_err(|error| error.to_string())?;
    resolve("bind", &on_interface).await
}

/// Returns the address to advertise, if one is configured.
pub(super) async fn advertise(settings: &Settings) -> Result<Option<SocketAddr>, String> {
    match &settings.advertise {
        Some(text) => resolve("advertise", text).await.map(Some),
        None => Ok(None),
    }
}

/// Returns what a listener binds. A port alone means every address.
pub(super) async fn listener(text: &str) -> io::Result<SocketAddr> {
    let text = without_brackets(text);
    let host = if text.starts_with(':') { "0.0.0.0" } else { "" };
    let port = if text.ends_with(':') { "0" } else { "" };
    lookup(&format!("{host}{text}{port}")).await
}

async fn resolve(what: &str, text: &str) -> Result<SocketAddr, String> {
    let found = lookup(text).await;
    found.map_err(|error| format!("Invalid {what} address: '{text}': {error}"))
}

/// Returns the first IPv4 address of `host:port`, or else the first one.
async fn lookup(text: &str) -> io::Result<SocketAddr> {
    let found = tokio::net::lookup_host(text).await?;
    let first = found.min_by_key(SocketAddr::is_ipv6);
    first.ok_or_else(|| io::Error::other("it resolves to no IP address"))
}
