//! Turns names into addresses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

use self::sealed::{Sealed, Target};
use crate::simulated::Host;

/// An address, or a name with a port. It is implemented for the same types as tokio's trait.
pub trait ToSocketAddrs: Sealed {}

impl<T: Sealed + ?Sized> ToSocketAddrs for T {}

#[allow(unreachable_pub, reason = "this seals the trait")]
mod sealed {
    pub trait Sealed {
        fn target(&self) -> std::io::Result<Target>;
    }

    pub enum Target {
        Addresses(Vec<std::net::SocketAddr>),
        Name(String, u16),
    }
}

macro_rules! addresses {
    ($($type:ty),*) => {$(
        impl Sealed for $type {
            fn target(&self) -> io::Result<Target> {
                Ok(Target::Addresses(vec![SocketAddr::from(*self)]))
            }
        }
    )*};
}

addresses!(
    SocketAddr,
    SocketAddrV4,
    SocketAddrV6,
    (IpAddr, u16),
    (Ipv4Addr, u16),
    (Ipv6Addr, u16)
);

impl Sealed for [SocketAddr] {
    fn target(&self) -> io::Result<Target> {
        Ok(Target::Addresses(self.to_vec()))
    }
}

impl Sealed for (&str, u16) {
    fn target(&self) -> io::Result<Target> {
        let (host, port) = *self;
        match host.parse::<IpAddr>() {
            Ok(ip) => (ip, port).target(),
            Err(_) => Ok(Target::Name(host.to_owned(), port)),
        }
    }
}

impl Sealed for (String, u16) {
    fn target(&self) -> io::Result<Target> {
        (self.0.as_str(), self.1).target()
    }
}

impl Sealed for str {
    fn target(&self) -> io::Result<Target> {
        if let Ok(addr) = self.parse::<SocketAddr>() {
            return addr.target();
        }
        let (host, port) = self
            .rsplit_once(':')
            .ok_or_else(|| invalid("invalid socket address"))?;
        let port: u16 = port.parse().map_err(|_| invalid("invalid port value"))?;
        (host, port).target()
    }
}

impl Sealed for String {
    fn target(&self) -> io::Result<Target> {
        self.as_str().target()
    }
}

impl<T: Sealed + ?Sized> Sealed for &T {
    fn target(&self) -> io::Result<Target> {
        (**self).target()
    }
}

fn invalid(message: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

/// The error for an empty list of addresses.
pub(super) fn no_address() -> io::Error {
    invalid("could not resolve to any address")
}

/// Returns the addresses of a host. In a simulation, the names of the nodes and `localhost` resolve.
pub async fn lookup_host<T: ToSocketAddrs>(
    host: T,
) -> io::Result<impl Iterator<Item = SocketAddr>> {
    Ok(resolve(host).await?.into_iter())
}

pub(super) async fn resolve(host: impl ToSocketAddrs) -> io::Result<Vec<SocketAddr>> {
    let target = host.target()?;
    match (target, Host::current()) {
        (Target::Addresses(addrs), _) => Ok(addrs),
        (Target::Name(name, port), Some(host)) => {
            Ok(vec![(host.resolve(name).await?, port).into()])
        }
        (Target::Name(name, port), None) => {
            Ok(tokio::net::lookup_host((name, port)).await?.collect())
        }
    }
}

/// Tries each address in turn. Returns the first success, or the last error.
pub(super) fn try_each<T>(
    addrs: &[SocketAddr],
    mut attempt: impl FnMut(SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    let first = Err(no_address());
    addrs
        .iter()
        .fold(first, |result, &addr| result.or_else(|_| attempt(addr)))
}
