//! Admission rules, wrong wall clocks, full message queues and orderly shutdowns.

use std::time::Duration;

use serf_core::{Event, Status};
use serf_sim::scenario::{Report, Trial};
use serf_sim::{Cut, Failure, World};

fn run(text: &str) -> (Report, World) {
    let trial = Trial::parse(text).unwrap();
    assert_eq!(Trial::parse(&trial.to_toml()).as_ref(), Ok(&trial));
    let (report, world) = trial.run_observed(1, Vec::new(), &mut |_| true);
    assert!(report.held(), "{report}");
    (report, world)
}

#[test]
fn a_refused_node_is_a_member_only_where_there_is_no_rule() {
    let (report, world) = run("
        lasts = '3m'
        cluster = { nodes = 8, late = 2 }
        admission = { nodes = '1..4', refuse = 7 }
        fault = [{ at = '1s', join.nodes = [6, 7] }]
        expect.converged_within = '10s'
    ");
    assert_eq!(world.holders(6, Status::Alive), 8);
    assert_eq!(world.holders(7, Status::Alive), 5);
    assert!(report.tally("newcomers refused") >= Some(3));
    assert_eq!(report.checks[Report::FEATURES]["refused newcomers"], 1);
    assert_eq!(report.checks[Report::FEATURES]["user events"], 0);
}

#[test]
fn a_wall_clock_that_is_ahead_is_reported_and_its_keys_stay_writable() {
    let (report, _) = run("
        lasts = '4m'
        cluster.nodes = 5
        fault = [{ at = '5s', for = '30s', wall_clock = { nodes = 1, ahead = '1h' } }]
        work = [{ every = '200ms', until = '1m', state = { cluster = true, keys = 4 } }]
    ");
    assert!(report.tally("values that required a report") > Some(0));
    assert!(report.tally("skew reports") >= Some(4));
}

#[test]
fn a_full_queue_delays_messages_and_then_refuses_them() {
    let (report, _) = run("
        lasts = '4m'
        cluster.nodes = 3
        fault = [{ at = '5s', for = '30s', full_queue.nodes = 1 }]
        work = [{ every = '100ms', until = '1m', message.payload = 10 }]
    ");
    let count = |name| report.tally(name).unwrap();
    let refused = count("messages refused by a full queue");
    assert!(refused > 0);
    assert_eq!(count("acknowledged") + refused, count("sent"));
}

#[test]
fn mistakes_are_named() {
    for (line, cause) in [
        ("admission.refuse = 1", "start late"),
        ("admission.nodes = 9", "admission.nodes"),
        ("fault = [{ wall_clock.nodes = 1 }]", "`ahead` or `behind`"),
        ("fault = [{ full_queue.nodes = 9 }]", "fault.0.full_queue"),
        (
            "fault = [{ full_queue.nodes = 1, at = '2m' }]",
            "fault.0.at",
        ),
        (
            "fault = [{ full_queue.nodes = 1, pause.nodes = 1 }]",
            "expected one of crash",
        ),
        (
            "fault = [{ restart = { nodes = 1, down = '1s', leave = true, shutdown = true } }]",
            "shutdown",
        ),
    ] {
        let error = Trial::parse(&format!("lasts = '1m'\ncluster.nodes = 3\n{line}")).unwrap_err();
        assert!(error.to_string().contains(cause), "{line}: {error}");
    }
}

/// The snapshot's event clock passes the event of an isolated sender. Only the cursors show
/// that it is still missing.
#[test]
fn the_event_cursors_survive_a_shutdown_and_a_crash() -> Result<(), Failure> {
    let second = Duration::from_secs(1);
    for stop in [World::shut_down as fn(&mut World, _), World::crash] {
        let mut world = World::builder(1).build();
        for _ in 0..3 {
            let node = world.add();
            world.keep_snapshot(node);
            world.start(node);
        }
        world.join_all_through(1);
        world.run_for(10 * second)?;
        world.log_events();
        let cut = world.cut(Cut::between([0], [1, 2]));
        world.user_event(0, "isolated", b"").unwrap();
        for name in ["a", "b", "c"] {
            world.user_event(1, name, b"").unwrap();
        }
        world.run_for(2 * second)?;
        stop(&mut world, 2);
        world.heal(cut);
        world.run_for(10 * second)?;
        world.restore(2);
        world.run_for(60 * second)?;
        let delivered = world.events().iter().filter(|it| {
            it.node == 2 && matches!(&it.event, Event::User(event) if &*event.name == "isolated")
        });
        assert_eq!(delivered.count(), 1);
    }
    Ok(())
}
