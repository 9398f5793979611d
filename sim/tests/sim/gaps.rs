//! A node reports missed user events exactly if it missed some.

use std::collections::BTreeSet;
use std::time::Duration;

use serf_core::{Config, Event, Params};
use serf_sim::{Failure, World};

const MINUTE: Duration = Duration::from_secs(60);

/// A cluster in which some nodes take turns to send an event after each pause.
fn busy(
    seed: u64,
    (event_buffer, gossip_burst): (u64, u8),
    loss: f64,
    events: usize,
    senders: usize,
    pause: Duration,
) -> Result<World, Failure> {
    let config = Config {
        event_buffer,
        gossip_burst,
        ..Config::lan()
    };
    let params = Params::new(config).expect("valid");
    let mut world = World::builder(seed)
        .nodes(20)
        .params(params)
        .loss(loss)
        .build();
    world.join_all_through(0);
    world.run_until_converged(2 * MINUTE)?;
    world.log_events();
    for nth in 0..events {
        let name = format!("event-{nth}");
        world
            .user_event(nth % senders, &name, b"")
            .expect("accepted");
        world.run_for(pause)?;
        if nth == events / 2 {
            let (ignores, replays) = (world.add(), world.add());
            world.start(ignores);
            world.start(replays);
            world.join(ignores, &[0]).expect("accepted");
            world.join_replaying(replays, &[7]).expect("accepted");
        }
    }
    world.run_for(MINUTE)?;
    Ok(world)
}

/// Each event takes about a second to spread. The buffers hold the events in flight, but not all
/// events.
#[test]
fn no_missed_events_are_reported_without_loss() -> Result<(), Failure> {
    let worlds = [
        (31, 8, 20, 2_000),
        (32, 32, 20, 100),
        (33, 256, 1, 10),
        (34, 512, 3, 3),
    ];
    for (seed, event_buffer, senders, pause) in worlds {
        let events = 3 * event_buffer as usize;
        let pause = Duration::from_millis(pause);
        let world = busy(seed, (event_buffer, 6), 0.0, events, senders, pause)?;
        let missed = world
            .events()
            .iter()
            .find(|it| matches!(it.event, Event::EventsMissed { .. }));
        assert!(missed.is_none(), "one each {pause:?}: {missed:?}");
        let received = world.events().iter();
        let received = received.filter(|it| matches!(it.event, Event::User(_)));
        assert!(received.count() >= 20 * events, "one each {pause:?}");
    }
    Ok(())
}

/// With plain gossip, more events are in flight than the buffer holds. With one sender, each time
/// stands for exactly one event.
#[test]
fn each_event_is_either_delivered_or_reported_as_missed() -> Result<(), Failure> {
    let (event_buffer, senders) = (16, 1);
    let pause = Duration::from_millis(5);
    let world = busy(35, (event_buffer, 0), 0.2, 2_000, senders, pause)?;
    let mut named = 0;
    for node in 0..20 {
        let events = world.events().iter().filter(|it| it.node == node);
        let mut times = BTreeSet::new();
        for logged in events {
            match &logged.event {
                Event::User(event) => drop(times.insert(event.ltime.get())),
                Event::EventsMissed { from, until } => {
                    for time in from.get()..until.get() {
                        assert!(
                            times.insert(time),
                            "time {time} is already delivered or reported"
                        );
                        named += 1;
                    }
                }
                _ => {}
            }
        }
        let clock = world.node(node).expect("it runs").event_time().get();
        let unknown = (1..clock - event_buffer).find(|time| !times.contains(time));
        assert_eq!(unknown, None, "node {node}, whose clock is at {clock}");
    }
    assert!(named > 0, "some were lost");
    Ok(())
}
