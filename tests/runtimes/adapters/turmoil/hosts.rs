//! What a simulated host gives a node: addresses, names, seeds, connections and files.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_lite::future::zip;
use serf_turmoil::files::save_keyring;
use serf_turmoil::turmoil::{self, IpVersion, Result, Sim};
use serf_turmoil::{
    Event, Handle, JoinError, Key, Keyring, Options, QueryParams, SeedFailureReason, SendError,
    StreamFailure, bind, bind_with_events, builder, run_for,
};
use tokio::time::sleep;

/// Adds a host whose node waits to be joined.
fn add_idle_host(sim: &mut Sim<'_>, options: Options) {
    sim.host(options.name.clone(), move || {
        let options = options.clone();
        async { Ok(bind(options).await?.ended().await?) }
    });
}

async fn join_failure(node: &Handle, seed: &str) -> SeedFailureReason {
    match node.join(&[seed]).await {
        Err(JoinError::Unreachable(mut failed)) => failed.remove(0).reason,
        other => panic!("unexpected {other:?}"),
    }
}

#[test]
fn a_node_advertises_its_hosts_address_and_cannot_bind_another() -> Result {
    for (version, wildcard) in [(IpVersion::V4, "0.0.0.0"), (IpVersion::V6, "[::]")] {
        let mut sim = builder(1).ip_version(version).build();
        add_idle_host(&mut sim, Options::new("other").bind(wildcard));
        sim.client("own", async move {
            for (name, address) in [("by-wildcard", wildcard), ("by-name", "own")] {
                let node = bind(Options::new(name).bind(format!("{address}:0"))).await?;
                assert_eq!(node.advertise_addr().ip(), turmoil::lookup("own"));
                node.join(&["other:7946"]).await?;
                node.send("other", b"reachable").await?;
            }
            let error = bind(Options::new("x").bind("other")).await.unwrap_err();
            assert!(error.to_string().starts_with("cannot bind UDP"), "{error}");
            Ok(())
        });
        sim.run()?;
    }
    Ok(())
}

#[test]
fn a_name_resolves_once_its_host_is_added() -> Result {
    let mut sim = builder(1).build();
    sim.client("early", async {
        let node = bind(Options::new("early")).await?;
        let reason = join_failure(&node, "late").await;
        assert!(matches!(reason, SeedFailureReason::Unresolved(_)));
        node.join_retrying(&["late"], Duration::from_secs(1))
            .await?;
        Ok(())
    });
    run_for(&mut sim, Duration::from_secs(5))?;
    add_idle_host(&mut sim, Options::new("late"));
    sim.run()
}

#[test]
fn a_partition_times_out_and_only_a_closed_port_refuses() -> Result {
    let mut sim = builder(1).build();
    add_idle_host(&mut sim, Options::new("a"));
    sim.client("b", async {
        let node = bind(Options::new("b")).await?;
        let refused = SeedFailureReason::Exchange(StreamFailure::Refused);
        assert_eq!(join_failure(&node, "a:1").await, refused);

        turmoil::partition("a", "b");
        let timed_out = SeedFailureReason::Exchange(StreamFailure::TimedOut);
        assert_eq!(join_failure(&node, "a").await, timed_out);

        let repair = async {
            sleep(Duration::from_secs(2)).await;
            turmoil::repair("a", "b");
        };
        zip(node.join(&["a"]), repair).await.0?;
        Ok(())
    });
    sim.run()
}

#[test]
fn a_connection_attempt_that_is_lost_in_flight_is_repeated() -> Result {
    let latency = Duration::from_millis(200);
    let mut sim = builder(1)
        .max_message_latency(latency)
        .min_message_latency(latency)
        .build();
    add_idle_host(&mut sim, Options::new("a"));
    sim.client("b", async move {
        let node = bind(Options::new("b")).await?;
        let lose = async {
            sleep(latency / 2).await;
            turmoil::partition("a", "b");
            turmoil::repair("a", "b");
        };
        let started = node.uptime();
        zip(node.join(&["a"]), lose).await.0?;
        assert!(node.uptime() - started > Duration::from_secs(1));
        Ok(())
    });
    sim.run()
}

#[test]
fn the_bind_of_a_real_runtime_names_the_right_one() -> Result {
    let mut sim = builder(1).build();
    sim.client("a", async {
        let error = serf_tokio::bind(Options::new("a")).await.unwrap_err();
        assert!(
            error.to_string().ends_with("call `serf_turmoil::bind`"),
            "{error}"
        );
        Ok(())
    });
    sim.run()
}

#[test]
#[should_panic(expected = "on a turmoil host, call `serf_turmoil::bind`")]
fn so_does_its_panic_on_a_runtime_without_io() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    let _ = runtime.block_on(serf_tokio::bind(serf_tests::options("a")));
}

#[test]
fn a_hundred_connections_in_one_tick_do_not_overflow_a_listener() -> Result {
    let mut sim = builder(1).max_message_latency(Duration::ZERO).build();
    add_idle_host(&mut sim, Options::new("a"));
    sim.client("crowd", async {
        sleep(Duration::from_secs(1)).await;
        let connect = |_| tokio::task::spawn_local(turmoil::net::TcpStream::connect("a:7946"));
        for connecting in (0..100).map(connect).collect::<Vec<_>>() {
            connecting.await??;
        }
        Ok(())
    });
    sim.run()
}

/// Returns the random id of the first query of two hosts, before and after a restart.
fn first_query_ids(seed: u64, node_seed: Option<[u8; 32]>) -> Result<BTreeSet<String>> {
    let mut sim = builder(seed).build();
    let ids = Rc::new(RefCell::new(BTreeSet::new()));
    for host in ["a", "b"] {
        let ids = Rc::clone(&ids);
        sim.host(host, move || {
            let ids = Rc::clone(&ids);
            async move {
                let mut options = Options::new("node");
                options.seed = node_seed;
                let (node, mut events) = bind_with_events(options).await?;
                let _answers = node.query("id", b"", QueryParams::default()).await?;
                while let Some(event) = events.next().await {
                    if let Event::Query(query) = event? {
                        ids.borrow_mut().insert(format!("{:?}", query.key));
                    }
                }
                Ok(())
            }
        });
    }
    run_for(&mut sim, Duration::from_secs(1))?;
    sim.bounce("a");
    sim.bounce("b");
    run_for(&mut sim, Duration::from_secs(1))?;
    Ok(ids.take())
}

#[test]
fn node_seeds_differ_between_hosts_restarts_and_simulation_seeds() -> Result {
    let (one, two) = (first_query_ids(1, None)?, first_query_ids(2, None)?);
    assert_eq!(one.union(&two).count(), 8, "{one:?} {two:?}");
    assert_eq!(first_query_ids(1, None)?, one);
    assert_eq!(first_query_ids(1, Some([7; 32]))?.len(), 1);
    Ok(())
}

#[test]
fn a_crashed_node_rejoins_from_its_snapshot_with_its_state() -> Result {
    let dir = tempfile::tempdir()?;
    let options = Options::new("a").snapshot(dir.path().join("snapshot"));
    let mut sim = builder(1).build();
    // Clients drive the node through its handle.
    let (started, nodes) = async_channel::unbounded();
    sim.host("a", move || {
        let (options, started) = (options.clone(), started.clone());
        async move {
            started.send(bind(options).await?).await?;
            std::future::pending().await
        }
    });
    add_idle_host(&mut sim, Options::new("b"));
    let first = nodes.clone();
    sim.client("before", async move {
        let node = first.recv().await?;
        node.join(&["b"]).await?;
        node.set_state("max", "10").await?;
        Ok(())
    });
    run_for(&mut sim, Duration::from_secs(3))?;
    sim.bounce("a");
    // Too soon for "b" to have noticed and reconnected.
    run_for(&mut sim, Duration::from_millis(500))?;
    sim.client("after", async move {
        let node = nodes.recv().await?;
        assert_eq!(node.stats().await?.alive, 2);
        let state = node.state("a").await?.ok_or("no state")?;
        assert_eq!(state.get("max"), Some("10"));
        Ok(())
    });
    sim.run()
}

#[test]
fn a_shutdown_saves_the_clocks() -> Result {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("snapshot");
    let options = Options::new("a").snapshot(&path);
    let mut sim = builder(1).build();
    sim.client("a", async move {
        let node = bind(options).await?;
        for _ in 0..3 {
            node.query("load", b"", QueryParams::default()).await?;
        }
        node.shutdown().await;
        Ok(())
    });
    sim.run()?;
    assert!(std::fs::read_to_string(path)?.contains("query-clock: 3"));
    Ok(())
}

#[test]
fn a_replaced_keyring_file_is_reloaded() -> Result {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("keyring.json");
    let keys = |fill| Keyring::new(Key::new(&[fill; 32]).unwrap());
    save_keyring(&path, &keys(1))?;
    let mut sim = builder(1).build();
    add_idle_host(&mut sim, Options::new("a").keyring(keys(2)));
    sim.client("b", async move {
        let node = bind(Options::new("b").keyring_file(&path)).await?;
        assert!(!node.reload_keyring().await?);
        node.join(&["a"]).await.unwrap_err();
        save_keyring(&path, &keys(2))?;
        assert!(node.reload_keyring().await?);
        node.join(&["a"]).await?;
        Ok(())
    });
    sim.run()
}

#[test]
fn a_send_to_a_host_that_is_off_ends_when_its_member_fails() -> Result {
    let mut sim = builder(1).build();
    sim.host("off", || async {
        Ok(bind(Options::new("off")).await?.ended().await?)
    });
    sim.client("sender", async {
        let node = bind(Options::new("sender")).await?;
        node.join_retrying(&["off"], Duration::ZERO).await?;
        turmoil::partition("sender", "off");
        let gone = SendError::Unacknowledged(StreamFailure::MemberGone);
        assert_eq!(node.send("off", b"request").await, Err(gone));
        Ok(())
    });
    sim.run()
}
