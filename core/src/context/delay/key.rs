//! The key under which a peer's delay is kept.
//!
//! Every packet looks its peer up, and numbers compare much faster than a [`SocketAddr`].

use core::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

/// An address as numbers. An IPv4 address equals its mapped form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct AddressKey {
    ip: u128,
    port: u16,
}

impl From<SocketAddr> for AddressKey {
    #[inline]
    fn from(addr: SocketAddr) -> Self {
        let ip = match addr.ip() {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        Self {
            ip: ip.to_bits(),
            port: addr.port(),
        }
    }
}
