//! Checks that the standard library calls our functions, and not glibc's.

use std::io;
use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs as _};
use std::os::unix::net::UnixDatagram;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::exports_getrandom;
use crate::{System, enter};

/// It is reserved for documentation, so no real lookup of `localhost` returns it.
const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// A system whose clocks show this time.
struct Probe(Duration);

impl System for Probe {
    fn monotonic_time(&self) -> Option<Duration> {
        Some(self.0)
    }

    fn wall_time(&self) -> Option<Duration> {
        Some(self.0)
    }

    fn resolve(&self, _name: &str) -> Option<io::Result<IpAddr>> {
        Some(Ok(ADDRESS))
    }

    fn allows_socket(&self) -> bool {
        false
    }
}

pub(crate) fn check() -> Result<(), &'static str> {
    let hour = Duration::from_secs(3600);
    let _at_first = enter(Rc::new(Probe(hour)));
    let began = Instant::now();
    let _later = enter(Rc::new(Probe(2 * hour)));
    if began.elapsed() != hour || SystemTime::now() != UNIX_EPOCH + 2 * hour {
        return Err("`std::time` does not call this binary's `clock_gettime`");
    }
    if !exports_getrandom() {
        return Err("the linker has not exported this binary's `getrandom`");
    }
    let found = ("localhost", 0).to_socket_addrs();
    if !found.is_ok_and(|mut addrs| addrs.any(|addr| addr.ip() == ADDRESS)) {
        return Err("`std::net` does not call this binary's `getaddrinfo`");
    }
    if UnixDatagram::unbound().is_ok() {
        return Err("`std::net` does not call this binary's `socket`");
    }
    Ok(())
}
