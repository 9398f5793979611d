//! Configured seeds: the runtime resolves them, and the core redials them.

use std::time::Duration;

use futures_lite::future::{or, zip};
use serf_turmoil::turmoil::{Result, Sim};
use serf_turmoil::{Options, bind, builder, run_for};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

/// Adds a host that joins through `seed` at each start, and leaves when it gets an event.
fn add_host(sim: &mut Sim<'_>, name: &'static str, seed: &str) {
    let seed = seed.to_owned();
    sim.host(name, move || {
        let seeds = [seed.clone()];
        async move {
            let node = bind(Options::new(name)).await?;
            let mut events = node.events();
            node.join_retrying(&seeds, SECOND).await?;
            while !matches!(events.next().await, Some(Ok(serf_turmoil::Event::User(_)))) {}
            node.leave().await?;
            Ok(())
        }
    });
}

#[test]
fn the_only_seed_is_found_again_after_it_left() -> Result {
    for by_name in [false, true] {
        let mut sim = builder(1).build();
        let seed = match by_name {
            true => "seed".to_owned(),
            false => sim.lookup("seed").to_string(),
        };
        add_host(&mut sim, "seed", &seed);
        let (send, receive) = std::sync::mpsc::channel();
        sim.host("member", move || {
            let (seeds, send) = ([seed.clone()], send.clone());
            async move {
                let node = bind(Options::new("member")).await?;
                node.join_retrying(&seeds, SECOND).await?;
                node.user_event("leave", b"", false).await?;
                loop {
                    send.send(node.stats().await?.alive)?;
                    sleep(SECOND).await;
                }
            }
        });
        run_for(&mut sim, 60 * SECOND)?;
        assert_eq!(receive.try_iter().last(), Some(1));
        sim.bounce("seed");
        run_for(&mut sim, 7 * SECOND)?;
        assert_eq!(receive.try_iter().max(), Some(2), "by name: {by_name}");
    }
    Ok(())
}

#[test]
fn dead_seeds_do_not_delay_the_start() -> Result {
    let mut sim = builder(1).build();
    let mut seeds: Vec<String> = (0..40).map(|n| format!("off:{}", 1000 + n)).collect();
    seeds.push("live".to_owned());
    add_host(&mut sim, "off", "off");
    add_host(&mut sim, "live", "live");
    sim.client("new", async move {
        serf_turmoil::turmoil::hold("new", "off");
        let (node, began) = (bind(Options::new("new")).await?, Instant::now());
        node.join_retrying(&seeds, SECOND).await?;
        assert!(began.elapsed() < 2 * SECOND, "{:?}", began.elapsed());
        Ok(())
    });
    sim.run()
}

#[test]
fn seeds_are_redialled_between_attempts_until_the_caller_gives_up() -> Result {
    for (waits, alive) in [(true, 2), (false, 1)] {
        let mut sim = builder(1).build();
        sim.client("early", async move {
            let node = bind(Options::new("early")).await?;
            let joining = async { drop(node.join_retrying(&["late"], 3600 * SECOND).await) };
            or(joining, sleep(SECOND * if waits { 20 } else { 1 })).await;
            sleep(20 * SECOND).await;
            assert_eq!(node.stats().await?.alive, alive);
            Ok(())
        });
        run_for(&mut sim, 5 * SECOND)?;
        add_host(&mut sim, "late", "late");
        sim.run()?;
    }
    Ok(())
}

#[test]
fn a_leave_during_a_join_is_named_as_the_cause() -> Result {
    let mut sim = builder(1).build();
    add_host(&mut sim, "silent", "silent");
    sim.client("node", async {
        serf_turmoil::turmoil::hold("node", "silent");
        let node = bind(Options::new("node")).await?;
        let leaving = async {
            sleep(SECOND).await;
            node.leave().await
        };
        let error = zip(node.join(&["silent"]), leaving).await.0.unwrap_err();
        assert!(error.to_string().contains("has left"), "{error}");
        assert!(!error.is_transient());
        Ok(())
    });
    sim.run()
}
