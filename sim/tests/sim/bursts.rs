//! The events that a node accepts arrive, also if they are sent faster than a history can cover.

use std::time::Duration;

use serf_core::Node;
use serf_sim::World;
use serf_sim::scenario::Trial;

fn holds(text: &str, seeds: u64) {
    let trial = Trial::parse(text).unwrap();
    for seed in 0..seeds {
        let report = trial.run(seed);
        assert!(report.held(), "{report}");
    }
}

#[test]
fn a_burst_beyond_a_small_history_may_arrive_out_of_order() {
    let text = "lasts = '5s'
        cluster = { nodes = 2, joined = true }
        config.event_buffer = 16
        network.loss = 0.02
        expect.delivered_to_all_within = '2s'
        work = [{ from = '1s', until = '2s', every = '5s', burst = 2000, event.payload = 0 }]";
    holds(text, 4);
}

/// Together they send four times the history, and overflow the sockets of the receivers.
#[test]
fn four_senders_that_fill_their_queues_at_once_lose_no_event() {
    let mut text = "lasts = '8s'
        cluster = { nodes = 6, joined = true }
        hosts = { bytes_per_second = 12500000, per_input = '100us', per_kilobyte = '100us' }
        expect.delivered_to_all_within = '3s'\n"
        .to_owned();
    for sender in 0..4 {
        text += &format!(
            "[[work]]
            from = '2s'
            until = '3s'
            every = '5s'
            burst = 19000
            event = {{ nodes = [{sender}], payload = 0 }}\n"
        );
    }
    holds(&text, 1);
}

/// Returns a cluster whose nodes need this many microseconds for a datagram.
fn cluster(micros: [u64; 8], loss: f64) -> World {
    let mut world = World::builder(0).nodes(8).joined().loss(loss).build();
    for (node, micros) in micros.into_iter().enumerate() {
        world.set_cpu(node, Some(Duration::from_micros(micros)));
    }
    world.run_for(Duration::from_secs(2)).unwrap();
    world
}

/// Lets the first nodes send events as fast as they may, and returns how long that takes.
fn flood(world: &mut World, senders: usize, events: u64) -> Duration {
    let (start, mut left) = (world.now(), events);
    while left > 0 {
        for sender in 0..senders {
            while left > 0 && !world.node(sender).is_some_and(Node::is_congested) {
                world.user_event(sender, "flood", &[0; 400]).unwrap();
                left -= 1;
            }
        }
        world.run_for(Duration::from_millis(1)).unwrap();
    }
    world.now().since(start)
}

#[test]
fn senders_that_wait_for_their_links_overflow_no_forwarder() {
    const EVENTS: u64 = 25_000;
    for (senders, micros, loss) in [(2, 20, 0.0), (8, 200, 0.01)] {
        let mut world = cluster([micros; 8], loss);
        flood(&mut world, senders, EVENTS);
        let has_all = |world: &World| {
            (0..8).all(|node| world.node(node).unwrap().counters().user_events == EVENTS)
        };
        let limit = Duration::from_secs(5);
        world.run_until(limit, "all arrive", has_all).unwrap();
    }
}

#[test]
fn a_sender_does_not_wait_for_a_slow_member() {
    let time_beside = |slow| {
        let mut world = cluster([20, 20, 20, 20, 20, 20, 20, slow], 0.0);
        flood(&mut world, 1, 10_000)
    };
    let [calm, sick] = [20, 2_000].map(time_beside);
    assert!(sick < calm * 3 / 2, "{sick:?} against {calm:?}");
}
