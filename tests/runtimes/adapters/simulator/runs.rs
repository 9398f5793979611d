//! A run repeats, is checked, is reported, and stays cheap in a large cluster.

use std::sync::Arc;

use futures_lite::future::or;
use serf_sim_runtime::{Event, Handle, QueryParams, Report, Result, Simulation, Status, View};
use serf_sim_runtime::{StateScope, StateWrites, random_faults, tags};

use super::{SECOND, scenario, stateless};

/// Uses every kind of command at random, and ignores their errors.
async fn busy(node: &Handle) -> Result {
    let mut events = node.events();
    let respond = async {
        while let Some(event) = events.next().await {
            if let Ok(Event::Query(query)) = event {
                let _ = node.respond(query.key, b"here").await;
            }
        }
    };
    let act = async {
        while node.sleep(SECOND).await.is_ok() {
            let value = node.random().to_string();
            let peer = format!("node-{}", node.random() % 8);
            match node.random() % 6 {
                0 => drop(node.user_event("set", value.as_bytes(), false).await),
                1 => drop(node.set_tag("value", value).await),
                2 => drop(node.send(&peer, value.as_bytes()).await),
                3 => drop(node.request(&peer, b"", SECOND).await),
                4 => {
                    let batch = StateWrites::new().set("key", value);
                    drop(node.write_state(StateScope::Both, batch).await);
                }
                _ => {
                    if let Ok(mut answers) = node.query("who", b"", QueryParams::default()).await {
                        while answers.next().await.is_some() {}
                    }
                }
            }
        }
    };
    or(respond, act).await;
    Ok(())
}

fn run_busy(seed: u64) -> Report {
    let scenario = random_faults(seed, 8, 30 * SECOND);
    stateless(busy).run(&scenario, seed).unwrap()
}

#[test]
fn a_seed_repeats_its_run() {
    assert_eq!(run_busy(1), run_busy(1));
    assert_ne!(run_busy(1).trace, run_busy(2).trace);
}

#[test]
fn the_protocols_checks_judge_the_services_commands() -> Result {
    let keys = "expect.delivered_to_all_within = '1s'";
    let report = stateless(busy).run(&scenario(8, keys), 1)?;
    for tally in ["events held to the deadline", "answers"] {
        assert!(
            report.tally(tally) > Some(0),
            "{tally}: {:?}",
            report.checks
        );
    }
    Ok(())
}

#[test]
fn a_failed_run_writes_its_report() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("run.html");
    let service = stateless(async |node| {
        tracing::info!("warming <up>");
        if node.name() == "node-1" {
            node.send("node-2", b"<hello>").await?;
        }
        node.sleep(30 * SECOND).await?;
        Err("the <cache> is stale".into())
    });
    let keys = "fault = [{ at = '5s', for = '20s', partition.side = [0] }]";
    service
        .report(&path)
        .run(&scenario(5, keys), 9)
        .unwrap_err();
    let page = std::fs::read_to_string(path).unwrap();
    for part in [
        "the &lt;cache&gt; is stale",
        "SERF_SEEDS=9",
        "<svg",
        "partition of node-0",
        "INFO warming &lt;up&gt;",
        "got a message from node-1: &quot;&lt;hello&gt;",
    ] {
        assert!(page.contains(part), "{part}");
    }
}

#[test]
fn nodes_of_a_joined_cluster_have_their_tags_and_share_their_views() -> Result {
    const NODES: usize = 300;
    let start = async |node: Handle| -> Result<View> {
        node.join_retrying(&["node-0"], SECOND).await?;
        assert_eq!(node.stats().await?.counters.stream_bytes_received, 0);
        Ok(node.view().await?)
    };
    Simulation::new(start, async |_: &View| -> Result { Ok(()) })
        .configure(|world| world.configure_tags(7, tags::of([("role", "db")])))
        .after_healing(async |cluster| {
            let mut distinct = Vec::from_iter(cluster.iter().map(|(_, view)| view.members()));
            distinct.sort_by_key(Arc::as_ptr);
            distinct.dedup_by_key(|it| Arc::as_ptr(it));
            assert!(distinct.len() < NODES / 10, "{}", distinct.len());
            for members in distinct {
                assert_eq!(members["node-7"].tag("role").as_deref(), Some("db"));
                assert_eq!(members["node-9"].status(), Status::Failed);
            }
            Ok(())
        })
        .run(
            &scenario(NODES, "fault = [{ at = '5s', crash.nodes = [9] }]"),
            1,
        )?;
    Ok(())
}
