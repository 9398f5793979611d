//! A service neither reaches the real network and disk through tokio, nor keeps the simulator's thread.

use std::future::pending;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::process::Command;
use std::sync::Mutex;
use std::{env, thread};

use serf_sim_runtime::{Handle, Result, Simulation, Sweep};
use tokio::time::sleep;

use super::{MILLISECOND, SECOND, assert_mentions, scenario, service};

#[test]
fn a_real_connection_is_never_made_and_fails_the_run_although_its_error_is_ignored() {
    let real = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = real.local_addr().unwrap();
    let dial = async move |node: &Handle| -> Result {
        let _ = tokio::net::TcpStream::connect(addr).await;
        Ok(node.ended().await?)
    };
    let start = async |node| -> Result<Handle> { Ok(node) };
    for simulation in [service(dial), Simulation::new(start, dial)] {
        let failure = simulation.run(&scenario(1, ""), 0).unwrap_err();
        assert_mentions(&failure.found, &["node-0", "real socket", "`serf_io::net`"]);
    }
    real.set_nonblocking(true).unwrap();
    assert_eq!(real.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_real_file_is_never_written() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    let of_service = path.clone();
    let writes = service(async move |_| {
        tokio::spawn(tokio::fs::write(of_service.clone(), "real"));
        tokio::task::yield_now().await;
        // This gives a thread of tokio's pool the time that it would need.
        thread::sleep(100 * MILLISECOND);
        pending().await
    });
    let failure = writes.run(&scenario(1, ""), 0).unwrap_err();
    assert_mentions(&failure.found, &["`serf_io::fs`"]);
    assert!(!path.exists());
}

/// The sweep that hangs is in a process of its own, which this test starts.
#[test]
fn a_deadlocked_node_ends_the_test_with_its_seed_and_name() {
    if env::var_os("DEADLOCKS").is_some() {
        let deadlocks = || {
            let service = service(async |node| {
                sleep(SECOND).await;
                let lock = Mutex::new(());
                let _held = lock.lock();
                let _again = (node.name() == "node-2").then(|| lock.lock());
                Ok(())
            });
            service.yield_limit(2 * SECOND)
        };
        let _never = Sweep::new(7..8).run(|_| scenario(3, ""), deadlocks);
        return;
    }
    let mut test = Command::new(env::current_exe().unwrap());
    test.args([
        "--exact",
        "escapes::a_deadlocked_node_ends_the_test_with_its_seed_and_name",
    ]);
    let output = test
        .env("DEADLOCKS", "1")
        .env_remove("SERF_SEEDS")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(101));
    assert_mentions(
        &String::from_utf8_lossy(&output.stderr),
        &["seed 7, at 1.", "node-2 has kept", "SERF_SEEDS=7"],
    );
}
