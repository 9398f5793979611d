//! Loopback addresses and external programs for the workspace's tests.

use std::io::{ErrorKind, Write as _};
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::{LazyLock, Mutex};
use std::{env, mem, process};

/// Returns a loopback address that no other running test uses, in this process or another.
///
/// # Panics
/// If the system does not route all of 127.0.0.0/8 to loopback, as Linux does.
pub fn fresh_ip() -> Ipv4Addr {
    static UNUSED: Mutex<Vec<Ipv4Addr>> = Mutex::new(Vec::new());
    let mut unused = UNUSED.lock().expect("no earlier reservation failed");
    if unused.is_empty() {
        let [b, c] = reserve_subnet();
        unused.extend((1..254).rev().map(|host| Ipv4Addr::new(127, b, c, host)));
    }
    unused.pop().expect("the list was just filled")
}

/// Reserves a /24 between 127.1.0.0 and 127.63.255.0 by holding a port in it until the process exits.
fn reserve_subnet() -> [u8; 2] {
    const SUBNETS: u32 = 63 * 256;
    for offset in 0..SUBNETS {
        let [_, _, b, c] = (256 + (process::id() + offset) % SUBNETS).to_be_bytes();
        match UdpSocket::bind((Ipv4Addr::new(127, b, c, 254), 7900)) {
            Ok(socket) => {
                mem::forget(socket);
                return [b, c];
            }
            Err(error) if error.kind() == ErrorKind::AddrInUse => {}
            Err(error) => panic!("cannot bind 127.{b}.{c}.254: {error}"),
        }
    }
    panic!("UDP port 7900 is in use on every loopback address");
}

/// Returns the path of the first `serf` on `PATH` that is HashiCorp's.
pub fn find_reference() -> Option<&'static str> {
    static FOUND: LazyLock<Option<String>> = LazyLock::new(|| {
        let path = env::var_os("PATH")?;
        let mut candidates = env::split_paths(&path).map(|directory| directory.join("serf"));
        let found = candidates.find(|program| is_hashicorps(program))?;
        found.to_str().map(str::to_owned)
    });
    FOUND.as_deref()
}

/// Returns the path of HashiCorp's `serf`.
///
/// # Panics
/// If it is not installed.
pub fn reference() -> &'static str {
    find_reference().expect("HashiCorp's serf is not on PATH")
}

/// Our agent imitates the output of theirs, so this looks for a Go symbol, which survives stripping.
fn is_hashicorps(program: &Path) -> bool {
    let symbol = "github.com/hashicorp/serf/serf.Create";
    program.is_file() && succeeds(Command::new("grep").args(["-qaF", symbol]).arg(program))
}

/// Returns a Python that has `serfclient`: the one `.ci/run tools` prepares, or the system's.
pub fn python_with_serfclient() -> Option<&'static str> {
    let prepared = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../target/python/bin/python3"
    );
    [prepared, "python3"]
        .into_iter()
        .find(|python| succeeds(Command::new(python).args(["-c", "import serfclient"])))
}

/// Runs a command silently and returns whether it succeeded.
pub fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}

/// Reports that an optional part of a test cannot run.
///
/// # Panics
/// If `CI=true`, where every part must run.
pub fn skip_part(reason: &str) {
    let ci = env::var("CI").is_ok_and(|ci| ci == "true");
    assert!(!ci, "nothing may be skipped with CI=true: {reason}");
    // The test harness would capture `eprintln!`.
    let _ = writeln!(std::io::stderr(), "SKIPPED in part: {reason}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_program_is_not_mistaken_for_hashicorps() {
        assert!(!is_hashicorps(Path::new("/bin/sh")));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn addresses_stay_unique_beyond_one_subnet() {
        let addresses: std::collections::BTreeSet<_> = (0..1000).map(|_| fresh_ip()).collect();
        assert_eq!(addresses.len(), 1000);
    }
}
