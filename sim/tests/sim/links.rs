//! The time that streams take, shared bandwidth, and faults of one protocol.

use std::time::Duration;

use serf_core::{Config, Event, Outcome, Params, Status};
use serf_sim::scenario::Trial;
use serf_sim::{Bottleneck, Burst, Failure, Latency, Link, Ratio, Route, Traffic, World};

const SECOND: Duration = Duration::from_secs(1);

fn cluster(nodes: usize) -> World {
    let params = Params::new(Config::wan()).expect("the profile is valid");
    let builder = World::builder(1).nodes(nodes).params(params).joined();
    builder.latency(Latency::Constant(SECOND / 20)).build()
}

/// Sends 60 kB from each sender to node 0. Returns the seconds until all have arrived, if they do.
fn transfer(world: &mut World, senders: &[usize]) -> Option<f64> {
    let start = world.now();
    let receiver = world.name(0).clone();
    for &sender in senders {
        world
            .send(sender, &receiver, &[7; 60_000])
            .expect("it fits");
    }
    let mut missing = senders.len();
    while missing > 0 {
        let logged = world
            .next_event(start + 20 * SECOND)
            .expect("no check fails")?;
        missing -= usize::from(matches!(logged.event, Event::Message { .. }));
    }
    Some(world.now().since(start).as_secs_f64())
}

#[test]
fn a_transfer_takes_a_round_trip_for_each_window() {
    // The handshake, and windows of 10, 20 and 12 packets.
    let took = transfer(&mut cluster(2), &[1]).expect("it arrives");
    assert!((0.35..0.36).contains(&took), "{took} s");
}

#[test]
fn streams_share_a_bottleneck_and_keep_it_busy() {
    for senders in [&[1][..], &[1, 2, 3, 4]] {
        let mut world = cluster(5);
        world.add_bottleneck(Bottleneck::between([0], 1..5, 60_000).queue(20_000));
        let took = transfer(&mut world, senders).expect("they arrive");
        let least = senders.len() as f64;
        assert!(
            (least..1.5 * least).contains(&took),
            "{took} s for {senders:?}"
        );
        assert!(world.faults().bottleneck_overflows > 0);
    }
}

#[test]
fn a_world_is_healed_with_a_bottleneck_only_if_that_is_healthy() {
    let mut world = cluster(2);
    let bottleneck = Bottleneck::between([0], [1], 125_000);
    world.add_bottleneck(bottleneck.clone().healthy());
    assert!(world.healed_since().is_some());
    let fault = world.add_bottleneck(bottleneck);
    assert!(world.healed_since().is_none());
    world.remove_bottleneck(fault);
    assert!(world.healed_since().is_some());
}

#[test]
fn a_member_fails_only_if_loss_or_a_burst_hits_both_protocols() -> Result<(), Failure> {
    let loss = Ratio::ALWAYS;
    let burst = Some(Burst {
        every: SECOND / 1_000,
        lasts: 1_000_000 * SECOND,
        loss,
    });
    for link in [
        Link {
            loss,
            ..Link::lan()
        },
        Link {
            burst,
            ..Link::lan()
        },
    ] {
        for (traffic, holders) in [
            (Traffic::All, 2),
            (Traffic::Datagrams, 0),
            (Traffic::Streams, 0),
        ] {
            let mut world = World::builder(2).nodes(3).joined().build();
            world.add_route(Route::between([0], 1..3, link).only(traffic));
            world.run_for(60 * SECOND)?;
            assert_eq!(
                world.holders(0, Status::Failed),
                holders,
                "{traffic:?}, {link:?}"
            );
        }
    }
    Ok(())
}

#[test]
fn an_mtu_for_streams_only_is_a_black_hole() {
    for (traffic, is_black_hole) in [(Traffic::All, false), (Traffic::Streams, true)] {
        let mut world = cluster(2);
        let link = Link {
            mtu: 1_400,
            ..Link::lan()
        };
        world.add_route(Route::between([0], [1], link).only(traffic));
        transfer(&mut world, &[1]);
        assert_eq!(world.usage(0).stream_bytes_received < 60_000, is_black_hole);
    }
}

fn link_fault(keys: &str) -> String {
    format!("fault = [{{ at = '1s', for = '10s', link = {{ side = '0..2', {keys} }} }}]")
}

fn parse(keys: &str) -> Result<Trial, String> {
    Trial::parse(&format!("lasts = '60s'\ncluster.nodes = 4\n{keys}"))
        .map_err(|error| error.to_string())
}

#[test]
fn the_keys_of_a_scenario_take_effect() {
    let pause = "fault = [{ at = '1s', for = '10s', pause.nodes = 0 }]";
    let regions = "[network.regions]\nnodes = [2, 2]\ndistances = [['0s', '9ms'], ['9ms', '0s']]";
    let flap = "traffic = 'datagrams', loss = 1.0, flap = { down = '2s', up = '1s' }";
    for (keys, counter, is_counted) in [
        (
            link_fault("bytes_per_second = 100, queue = 200"),
            "bottleneck_overflows",
            true,
        ),
        (
            link_fault("bytes_per_second = 100"),
            "bottleneck_overflows",
            false,
        ),
        (link_fault("mtu = 10"), "oversized_datagrams", true),
        (link_fault(flap), "lost_datagrams", true),
        (link_fault(flap), "retransmitted_segments", false),
        (
            format!("{regions}\nbytes_per_second = 125000"),
            "bottleneck_packets",
            true,
        ),
        (pause.to_owned(), "socket_overflows", false),
        (
            format!("hosts.receive_buffer = 2048\n{pause}"),
            "socket_overflows",
            true,
        ),
    ] {
        let report = parse(&keys).expect("it is valid").run(1);
        assert_eq!(report.failure, None, "{keys}");
        assert_eq!(
            report.faults.contains_key(counter),
            is_counted,
            "{counter}: {keys}"
        );
    }
}

#[test]
fn keys_that_cannot_work_are_refused() {
    for (keys, problem) in [
        (link_fault("queue = 5"), "link.queue is 5"),
        (
            link_fault("bytes_per_second = 0"),
            "link.bytes_per_second is 0",
        ),
        (link_fault("traffic = 'streams'"), "identical"),
        ("hosts.send_buffer = 9000".to_owned(), "none without"),
        ("hosts.receive_buffer = 0".to_owned(), "2048 bytes or more"),
    ] {
        let error = parse(&keys).expect_err("it is invalid");
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
fn sites_with_a_backlog_heal_over_a_thin_link() {
    let scenario = "
        lasts = '150s'
        cluster = { nodes = 12, joined = true }
        deployment.seeds = 0
        config.compress_streams = false
        fault = [
            { at = '0s', link = { side = '0..6', bytes_per_second = 125000 } },
            { at = '0s', for = '60s', partition.side = '0..6' },
        ]
        work = [
            { every = '10ms', from = '45s', until = '50s', event = { nodes = 0, payload = 400 } },
            { every = '10ms', from = '45s', until = '50s', event = { nodes = 11, payload = 401 } },
        ]
        expect.converged_within = '10s'";
    let report = Trial::parse(scenario).expect("it is valid").run(1);
    assert_eq!(report.failure, None);
    assert_eq!(report.delivered_after.len(), 1_000);
}

#[test]
fn a_join_outlasts_the_stream_timeout_while_its_request_or_its_reply_is_under_way()
-> Result<(), Failure> {
    for sender in [0, 1] {
        // Nothing else may use the link, or the join would get less than the minimum rate.
        let config = Config {
            push_pull_interval: Duration::ZERO,
            ..Config::lan()
        };
        let params = Params::new(config).expect("it is valid");
        let mut world = World::builder(3)
            .nodes(2)
            .params(params)
            .unchecked()
            .build();
        let link = Bottleneck::between([0], [1], 8_000).queue(8_000);
        world.add_bottleneck(link.only(Traffic::Streams));
        for _ in 0..400 {
            world.user_event(sender, "job", &[7; 400]).expect("it fits");
        }
        world.run_for(SECOND)?;
        let join = world.join(0, &[1]).expect("it runs");
        let took = world.run_until(90 * SECOND, "the join ends", |world| {
            world.outcome(0, join).is_some()
        })?;
        assert!(took > 20 * SECOND, "{took:?}");
        let joined = Outcome::Join {
            contacted: vec![world.node(1).expect("it runs").local().addr()],
            failed: vec![],
        };
        assert_eq!(world.outcome(0, join), Some(&joined));
        assert_eq!(world.node(0).expect("it runs").counters().redials, 0);
    }
    Ok(())
}
