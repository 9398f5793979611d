//! Membership in virtual time: joins, crashes, partitions, restarts, leaves and loss.

use std::time::Duration;

use serf_core::{Config, Event, MemberEventKind, Outcome, Params, Status};
use serf_sim::{Cut, Failure, Latency, Op, State, Traffic, World};

const MINUTE: Duration = Duration::from_secs(60);

/// Returns a converged cluster.
fn converged(seed: u64, nodes: usize) -> Result<World, Failure> {
    let mut world = World::builder(seed).nodes(nodes).build();
    world.join_all_through(0);
    world.run_until_converged(2 * MINUTE)?;
    Ok(world)
}

/// The deadline for all but a few nodes to detect a crash: a probe of the node, three confirmations
/// for the minimum suspicion timeout, and the spread of the verdict. Each term is at most about
/// twice its usual duration.
fn detection_bound(config: &Config, nodes: usize) -> Duration {
    let probing = 6 * config.probe_interval;
    let scale = (nodes as f64).log10().max(1.0);
    let suspicion = (config.suspicion_mult * config.probe_interval).mul_f64(scale);
    let spreading = 5 * config.gossip_interval * nodes.ilog2();
    probing + suspicion + spreading
}

#[test]
fn a_thousand_nodes_join_through_one_and_detect_a_crash() -> Result<(), Failure> {
    let nodes = 1_000;
    let mut world = World::builder(1).nodes(nodes).build();
    world.join_all_through(0);
    let took = world.run_until_converged(MINUTE)?;
    println!("{nodes} nodes agreed after {took:?}");

    world.crash(7);
    let bound = detection_bound(&Config::lan(), nodes);
    let took = world.run_until(bound, "all survivors mark node 7 as failed", |world| {
        world.holders(7, Status::Failed) == nodes - 1
    })?;
    println!("all survivors knew of the crash after {took:?}, bound {bound:?}");
    assert!(world.views().agree());
    Ok(())
}

#[test]
fn halves_converge_after_a_partition_of_a_minute() -> Result<(), Failure> {
    halves_agree_again(400)
}

#[test]
#[ignore = "takes half a minute; the nightly workflow runs it"]
fn halves_agree_again_at_full_size() -> Result<(), Failure> {
    halves_agree_again(1_000)
}

fn halves_agree_again(nodes: usize) -> Result<(), Failure> {
    let config = Config::lan();
    let mut world = converged(2, nodes)?;
    world.log_events();
    world.cut_for(Cut::between(0..nodes / 2, nodes / 2..nodes), MINUTE);
    world.run_for(MINUTE - Duration::from_millis(1))?;
    let held: Vec<usize> = world
        .running()
        .filter_map(|node| Some(world.node(node)?.alive_count()))
        .collect();
    assert!(
        held.iter().all(|count| *count < nodes),
        "a half has not noticed the cut: {held:?}"
    );
    world.run_for(Duration::from_millis(1))?;

    // Failed members are redialled continuously, and repair recovers the updates that were missed.
    let suspicions = |world: &World| -> u64 {
        let counters = world.running().filter_map(|node| world.node(node));
        counters.map(|node| node.counters().suspicions).sum()
    };
    let before = suspicions(&world);
    let bound = config.reconnect_interval;
    let took = world.run_until_converged(bound)?;
    println!("{nodes} nodes agreed {took:?} after the heal, bound {bound:?}");
    // Stale verdicts from the partition must cause few new suspicions.
    let raised = suspicions(&world) - before;
    assert!(raised < 10 * nodes as u64, "{raised} suspicions");
    Ok(())
}

#[test]
fn an_isolated_node_rejoins() -> Result<(), Failure> {
    let mut world = converged(3, 30)?;
    let cut = world.cut(Cut::between([9], (0..30).filter(|node| *node != 9)));
    world.run_until(MINUTE, "the others mark node 9 as failed", |world| {
        world.holders(9, Status::Failed) == 29
    })?;
    // Without confirmations, and with poor local health, it takes minutes to mark all peers as
    // failed. The partition outlasts `gossip_to_dead`.
    world.run_for(MINUTE)?;
    world.heal(cut);
    world.run_until_converged(2 * MINUTE)?;
    assert_eq!(world.node(9).map(|node| node.alive_count()), Some(30));
    Ok(())
}

#[test]
fn a_restarted_node_is_alive_everywhere_again() -> Result<(), Failure> {
    let mut world = converged(4, 50)?;
    world.crash(7);
    world.run_until(MINUTE, "the crash is noticed", |world| {
        world.holders(7, Status::Failed) == 49
    })?;
    world.start(7);
    world.join(7, &[0]).expect("it runs");
    let took = world.run_until_converged(Duration::from_secs(30))?;
    println!("a node that had failed was back everywhere {took:?} after its restart");

    // The restart is not detected, so peers still hold the previous run's incarnation.
    world.restart(8);
    world.join(8, &[0]).expect("it runs");
    world.run_until_converged(Duration::from_secs(30))?;
    world.run_for(MINUTE)?;
    assert!(world.views().agree(), "{}", world.views());
    Ok(())
}

#[test]
fn a_leave_is_seen_as_left_by_all() -> Result<(), Failure> {
    let mut world = converged(5, 50)?;
    world.log_events();
    let command = world.leave(7).expect("it runs");
    let took = world.run_until(
        Duration::from_secs(10),
        "all hold node 7 as left",
        |world| world.holders(7, Status::Left) == 49 && world.state(7) == State::Left,
    )?;
    println!("the leave was seen and over after {took:?}");
    let outcome = world.outcome(7, command);
    assert!(
        matches!(outcome, Some(Outcome::Spread { complete: true, .. })),
        "{outcome:?}"
    );
    world.run_for(2 * MINUTE)?;
    assert_eq!(
        world.holders(7, Status::Left),
        49,
        "a node that left stays so"
    );
    let failed = count(&world, MemberEventKind::Failed);
    assert_eq!(failed, 0, "a leave is no failure");
    Ok(())
}

#[test]
fn five_per_cent_loss_causes_no_false_positives() -> Result<(), Failure> {
    let mut world = World::builder(6)
        .nodes(100)
        .loss(0.05)
        .duplicate(0.01)
        .latency(Latency::LogNormal {
            median: Duration::from_millis(2),
            sigma: 0.5,
        })
        .build();
    world.join_all_through(0);
    world.run_until_converged(2 * MINUTE)?;
    world.log_events();
    world.run_for(2 * MINUTE)?;
    let usage = world.total_usage();
    assert!(
        usage.datagrams_lost > usage.datagrams_sent / 25,
        "{usage:?}"
    );
    assert_eq!(count(&world, MemberEventKind::Failed), 0);
    assert!(world.views().agree());
    Ok(())
}

#[test]
fn a_short_pause_causes_no_failure_and_a_long_one_ends_in_a_rejoin() -> Result<(), Failure> {
    let mut world = converged(7, 30)?;
    world.log_events();
    world.pause(3);
    world.run_for(Duration::from_secs(2))?;
    world.resume(3);
    world.run_for(Duration::from_secs(30))?;
    assert_eq!(
        count(&world, MemberEventKind::Failed),
        0,
        "a pause of two seconds is survived"
    );

    world.pause(4);
    world.run_for(MINUTE)?;
    assert_eq!(world.holders(4, Status::Failed), 29);
    world.resume(4);
    world.run_until_converged(2 * MINUTE)?;
    let accused_by_it = world
        .events()
        .iter()
        .filter(|logged| logged.node == 4)
        .filter(|logged| matches!(&logged.event, Event::Member(change) if change.kind == MemberEventKind::Failed))
        .count();
    assert_eq!(accused_by_it, 0, "the paused node marks no peer as failed");
    Ok(())
}

#[test]
fn filtered_datagrams_cause_no_failure_while_streams_pass() -> Result<(), Failure> {
    let mut world = converged(8, 20)?;
    world.log_events();
    let others = || (0..20).filter(|node| *node != 5);
    world.cut(Cut::between([5], others()).only(Traffic::Datagrams));
    world.run_for(2 * MINUTE)?;
    assert_eq!(count(&world, MemberEventKind::Failed), 0);
    let noticed = world.events().iter().any(
        |logged| matches!(&logged.event, Event::DatagramsLost { member } if **member.name() == *"node-5"),
    );
    assert!(noticed, "a peer reports lost datagrams to node 5");
    Ok(())
}

#[test]
fn refused_streams_do_not_disturb_gossip() -> Result<(), Failure> {
    let mut world = converged(9, 20)?;
    world.log_events();
    world.cut(Cut::between(0..20, 0..20).only(Traffic::Streams).refusing());
    world.run_for(2 * MINUTE)?;
    assert_eq!(count(&world, MemberEventKind::Failed), 0);
    let usage = world.total_usage();
    world.run_for(MINUTE)?;
    assert_eq!(
        world.total_usage().stream_bytes_received,
        usage.stream_bytes_received
    );
    Ok(())
}

#[test]
fn views_converge_after_many_faults() -> Result<(), Failure> {
    let mut world = World::builder(10)
        .nodes(40)
        .loss(0.1)
        .duplicate(0.1)
        .latency(Latency::LogNormal {
            median: Duration::from_millis(5),
            sigma: 1.0,
        })
        .stream_chunk(7)
        .build();
    world.join_all_through(0);
    let second = Duration::from_secs(1);
    for (at, node) in (5..).step_by(3).zip(1..20) {
        world.schedule(at * second, Op::Crash(node));
        world.schedule((at + 20) * second, Op::Start(node));
        let join = Op::Join {
            node,
            seeds: vec![0, 39],
            retry: true,
            replay: false,
        };
        world.schedule((at + 20) * second, join);
        world.schedule((at + 7) * second, Op::Pause(node + 20 - 1));
        world.schedule((at + 17) * second, Op::Resume(node + 20 - 1));
    }
    world.schedule(15 * second, Op::Cut(Cut::one_way(10..20, 20..30)));
    world.schedule(30 * second, Op::Leave(0));
    world.schedule(40 * second, Op::Cut(Cut::between(0..20, 20..40)));
    world.run_for(90 * second)?;
    world.heal_all();
    let took = world.run_until_converged(5 * MINUTE)?;
    println!(
        "agreed {took:?} after the faults, {} connections open",
        world.pending().1
    );
    assert_eq!(world.state(0), State::Left);
    Ok(())
}

#[test]
fn a_failure_names_the_seed_the_observer_and_the_member() -> Result<(), Failure> {
    let mut world = converged(11, 10)?;
    world.crash(7);
    let failure = world
        .run_until_converged(Duration::from_millis(1))
        .expect_err("too early to know");
    let text = failure.to_string();
    assert!(text.starts_with("seed 11, at "), "{text}");
    assert!(
        text.contains("9 of 9 running nodes hold a wrong view"),
        "{text}"
    );
    assert!(text.contains("node 0 still holds node-7"), "{text}");
    Ok(())
}

#[test]
fn unusual_settings_are_respected() -> Result<(), Failure> {
    let config = Config {
        packet_budget: 508,
        ..Config::local()
    };
    let params = Params::new(config).expect("within bounds");
    let mut world = World::builder(12).nodes(50).params(params).build();
    world.join_all_through(0);
    // The packet check enforces the budget.
    world.run_until_converged(MINUTE)?;
    Ok(())
}

fn count(world: &World, kind: MemberEventKind) -> usize {
    let of_kind = |event: &Event| matches!(event, Event::Member(change) if change.kind == kind);
    world
        .events()
        .iter()
        .filter(|logged| of_kind(&logged.event))
        .count()
}
