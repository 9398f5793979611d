//! With `simulate_std`, clocks, hash maps, random numbers and names follow the simulation.

#![cfg(target_env = "gnu")]

use std::collections::{BTreeSet, HashSet};
use std::net::ToSocketAddrs;
use std::sync::{Arc, LazyLock, Mutex};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use serf_io::net::UdpSocket;
use serf_sim_runtime::{Handle, Result, Simulation, Sweep};
use tokio::time::{sleep, sleep_until};

use super::{MILLISECOND, SECOND, assert_mentions, scenario, service};

#[test]
fn the_clocks_are_those_of_the_node_with_their_faults() {
    let faults = "{ at = '1s', wall_clock = { nodes = 1, ahead = '1h' } }, \
                  { at = '1s', drift = { nodes = 1, ppm = 10000 } }";
    let main = async |node: &Handle| -> Result {
        let (began, uptime) = (Instant::now(), node.uptime());
        node.sleep(5 * SECOND).await?;
        assert!(began.elapsed().abs_diff(node.uptime() - uptime) < Duration::from_micros(1));
        assert_eq!(SystemTime::now(), node.wall_time());
        Ok(())
    };
    let start = async |node| -> Result<Handle> { Ok(node) };
    for simulation in [service(main), Simulation::new(start, main)] {
        let simulation = simulation.simulate_std();
        simulation.run(&scenario(2, faults), 0).unwrap();
    }
}

#[test]
fn the_instants_of_tokio_and_std_agree_also_after_a_restart() {
    let crash = "{ at = '1s', for = '1000700us', crash.nodes = 0 }";
    let agreeing = service(async |_| {
        for _ in 0..50 {
            let deadline = Instant::now() + 33 * MILLISECOND;
            sleep_until(deadline.into()).await;
            assert!(Instant::now() >= deadline);
            assert_eq!(tokio::time::Instant::now().into_std(), Instant::now());
        }
        Ok(())
    });
    agreeing.simulate_std().run(&scenario(1, crash), 0).unwrap();
}

#[test]
fn a_check_sees_a_lease_of_a_node_expire() {
    let start = async |_| -> Result<Instant> { Ok(Instant::now() + 5 * SECOND) };
    let leased = Simulation::new(start, async |_| -> Result { Ok(()) });
    let checked = leased.simulate_std().every(3 * SECOND, |cluster| {
        let (_, expiry) = cluster.get("node-0").ok_or("it is down")?;
        assert_eq!(Instant::now() > *expiry, cluster.elapsed() > 5 * SECOND);
        Ok(())
    });
    checked.run(&scenario(1, ""), 0).unwrap();
}

#[test]
fn hash_order_and_random_numbers_depend_on_the_seed_alone() {
    let drawn = |seed| {
        let shared = Arc::new(Mutex::new(Vec::new()));
        let simulation = || {
            let values = shared.clone();
            // The test's own state must not take the keys from the operating system either.
            let early = HashSet::<u64>::from_iter(0..20);
            let drawing = service(async move |_| {
                *values.lock().unwrap() = vec![
                    Vec::from_iter(early.iter().copied()),
                    Vec::from_iter(HashSet::<u64>::from_iter(0..20)),
                    vec![rand::random()],
                    vec![getrandom::u64().unwrap()],
                ];
                Ok(())
            });
            drawing.simulate_std()
        };
        Sweep::replay(&scenario(1, ""), seed, simulation).unwrap();
        shared.lock().unwrap().clone()
    };
    let (first, other) = (drawn(1), drawn(2));
    assert_eq!(first, drawn(1));
    assert_eq!(first.len(), 4);
    assert!(first.iter().zip(&other).all(|(one, other)| one != other));
}

#[test]
fn a_sweep_repeats_although_a_static_is_initialised_in_its_first_run() {
    static PORTS: LazyLock<HashSet<u16>> = LazyLock::new(|| HashSet::from([81]));
    let walking = || {
        let service = service(async |_| {
            let port = *PORTS.iter().next().unwrap();
            let socket = UdpSocket::bind(("0.0.0.0", port)).await?;
            for _ in 0..5 {
                for peer in HashSet::from(["node-0", "node-1", "node-2", "node-3"]) {
                    socket.send_to(b"hello", (peer, port)).await?;
                }
                sleep(rand::random_range(1..500) * MILLISECOND).await;
            }
            Ok(())
        });
        service.simulate_std()
    };
    Sweep::new(0..2).run(|_| scenario(4, ""), walking).unwrap();
}

#[test]
fn a_failure_on_a_new_thread_is_shrunk_and_replayed() {
    let failing = || {
        let service = service(async |node| {
            assert!(super::seconds(node) == 0, "drew {}", rand::random::<u64>());
            std::future::pending().await
        });
        service.simulate_std()
    };
    let faults =
        "{ at = '1s', for = '1s', crash.nodes = 0 }, { at = '3s', for = '1s', pause.nodes = 1 }";
    let error = Sweep::new(0..1).run(|_| scenario(2, faults), failing);
    let error = error.unwrap_err();
    let (shrunk, seed) = error.shrunk().unwrap();
    let again = Sweep::replay(shrunk, seed, failing).unwrap_err();
    let parts = [
        "Shrunk to 1 of 2",
        "Sweep::replay(",
        "was killed",
        &again.found,
    ];
    assert_mentions(&error.to_string(), &parts);
}

#[test]
fn names_resolve_to_the_hosts() {
    let resolving = service(async |node| {
        let found = BTreeSet::from_iter((node.name().as_str(), 80).to_socket_addrs()?);
        assert_eq!(found, [(node.advertise_addr().ip(), 80).into()].into());
        assert!(
            "localhost:80"
                .to_socket_addrs()?
                .all(|it| it.ip().is_loopback())
        );
        assert!("nowhere.invalid:80".to_socket_addrs().is_err());
        Ok(())
    });
    resolving.simulate_std().run(&scenario(2, ""), 0).unwrap();
}

#[test]
fn a_lookup_meets_the_faults_of_its_host() {
    let fault =
        "{ at = '1s', for = '5s', at_call = { nodes = 0, before = 'lookup', then = 'error' } }";
    let resolving = service(async |_| {
        sleep(2 * SECOND).await;
        let error = "node-0:80".to_socket_addrs().unwrap_err();
        assert_mentions(&error.to_string(), &["Temporary failure"]);
        Ok("node-0:80".to_socket_addrs().map(drop)?)
    });
    resolving
        .simulate_std()
        .run(&scenario(1, fault), 0)
        .unwrap();
}

#[test]
fn other_threads_and_later_code_keep_the_real_system() {
    let began = Instant::now();
    let is_real = move || (began..began + 600 * SECOND).contains(&Instant::now());
    let spawning = service(async move |_| {
        assert!(!is_real());
        let on_thread =
            thread::spawn(move || is_real() && std::net::UdpSocket::bind("127.0.0.1:0").is_ok());
        assert!(on_thread.join().unwrap());
        Ok(())
    });
    spawning.simulate_std().run(&scenario(1, ""), 0).unwrap();
    assert!(is_real());
    let plain = service(async move |_| {
        assert!(is_real());
        Ok(())
    });
    plain.run(&scenario(1, ""), 0).unwrap();
}
