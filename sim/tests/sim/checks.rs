//! Checks detect their violations, and count their judgements.

use std::time::Duration;

use serf_core::{Config, Event, LamportTime, MemberEvent, MemberEventKind, Params};
use serf_sim::check::{
    Agreement, Check, Delivery, FalseFailures, Incarnations, Observation, Operation, Queries,
    Returns, Traffic, What,
};
use serf_sim::{Builder, Cut, Failure, Latency, World};

const SECOND: Duration = Duration::from_secs(1);

fn joined(builder: Builder) -> Result<World, Failure> {
    let mut world = builder.nodes(10).build();
    world.join_all_through(0);
    world.run_until_converged(60 * SECOND)?;
    Ok(world)
}

fn expected(outcome: Result<(), Failure>) -> String {
    outcome.expect_err("something is wrong").expected
}

/// Returns whether a check accepts an observation of a node.
fn accepts<'a>(check: &mut impl Check, world: &'a World) -> impl FnMut(usize, What<'a>) -> bool {
    move |node, what| {
        let at = world.now();
        let seen = Observation {
            at,
            node,
            what,
            world,
        };
        check.observe(&seen).is_ok()
    }
}

/// Returns a check's verdict on a sequence of real events, replayed at node 1.
fn verdicts(mut check: impl Check, world: &World, events: &[Event]) -> Vec<bool> {
    let mut accepts = accepts(&mut check, world);
    let events = events.iter();
    events.map(|event| accepts(1, What::Event(event))).collect()
}

/// Events about node 3 at its first incarnation and, after a refutation, at its second.
fn member_event(world: &World, kind: MemberEventKind) -> Event {
    let node = world.node(3).expect("it runs");
    Event::Member(MemberEvent {
        kind,
        member: node.local(),
        cause: serf_core::Cause::Announced,
    })
}

#[test]
fn a_revival_without_a_higher_incarnation_fails() -> Result<(), Failure> {
    let mut world = joined(World::builder(1))?;
    let (failed, join) = (
        member_event(&world, MemberEventKind::Failed),
        member_event(&world, MemberEventKind::Join),
    );
    world.set_tags(3, &serf_core::Tags::new()).expect("it runs");
    let newer = member_event(&world, MemberEventKind::Join);
    let observed = [join.clone(), failed.clone(), newer.clone()];
    assert_eq!(verdicts(Returns::default(), &world, &observed), [true; 3]);
    let observed = [failed, join.clone()];
    assert_eq!(
        verdicts(Returns::default(), &world, &observed),
        [true, false]
    );
    let observed = [newer, join];
    assert_eq!(
        verdicts(Incarnations::default(), &world, &observed),
        [true, false]
    );
    Ok(())
}

#[test]
fn a_member_that_was_never_started_fails() -> Result<(), Failure> {
    let mut world = joined(World::builder(11))?;
    let ghost = world.add();
    let real = member_event(&world, MemberEventKind::Join);
    assert_eq!(verdicts(Returns::default(), &world, &[real]), [true]);
    world.start(ghost);
    let Some(member) = world.node(ghost).map(serf_core::Node::local) else {
        unreachable!("it was just started");
    };
    let mut other = joined(World::builder(11))?;
    other.add();
    let join = Event::Member(MemberEvent {
        kind: MemberEventKind::Join,
        member,
        cause: serf_core::Cause::Announced,
    });
    assert_eq!(verdicts(Returns::default(), &other, &[join]), [false]);
    Ok(())
}

/// Sends a user event from node 4 to all nodes.
fn broadcast_event(world: &mut World) -> Result<Event, Failure> {
    world.log_events();
    world.user_event(4, "deploy", b"7").expect("it runs");
    world.run_for(5 * SECOND)?;
    let mut events = world.events().iter().map(|logged| &logged.event);
    let event = events.find(|event| matches!(event, Event::User(_)));
    Ok(event.expect("it was delivered").clone())
}

fn sent(event: &Event) -> What<'_> {
    let Event::User(user) = event else {
        unreachable!("it is a user event");
    };
    What::Sent {
        ltime: user.ltime,
        name: &user.name,
        payload: &user.payload,
    }
}

#[test]
fn an_event_has_no_deadline_at_a_node_that_was_in_another_cluster() -> Result<(), Failure> {
    let config = Config {
        event_buffer: 16,
        ..Config::lan()
    };
    let builder = World::builder(3).params(Params::new(config).expect("valid"));
    let mut world = joined(builder.check(Delivery::within(10 * SECOND)))?;
    let alone = world.add();
    world.start(alone);
    world.run_for(20 * SECOND)?;
    for _ in 0..40 {
        world.user_event(4, "deploy", b"").expect("it runs");
        world.run_for(SECOND / 50)?;
    }
    world.join(0, &[alone]).expect("it runs");
    world.run_for(20 * SECOND)
}

#[test]
fn delivering_past_events_without_replay_fails() -> Result<(), Failure> {
    let mut world = joined(World::builder(2))?;
    world.run_for(20 * SECOND)?;
    let at = world.now();
    let event = broadcast_event(&mut world)?;
    world.run_for(15 * SECOND)?;
    let new = world.add();
    let params: &Params = world.node(1).expect("it runs").params();
    for (operation, right) in [(Operation::Join, false), (Operation::JoinReplaying, true)] {
        let mut check = Delivery::default().caught_up_within(SECOND);
        let observed = Observation {
            at,
            node: 4,
            what: sent(&event),
            world: &world,
        };
        assert_eq!(check.observe(&observed), Ok(()));
        let mut accepts = accepts(&mut check, &world);
        assert!((0..10).all(|node| accepts(node, What::Event(&event))));
        let snapshot = None;
        assert!(accepts(new, What::Started { params, snapshot }));
        assert!(accepts(new, What::Done(operation)));
        assert_eq!(accepts(new, What::Event(&event)), right, "{operation:?}");
    }
    Ok(())
}

#[test]
fn a_replay_must_include_an_event_only_if_a_peer_has_delivered_it() -> Result<(), Failure> {
    let mut world = joined(World::builder(2))?;
    world.run_for(20 * SECOND)?;
    let at = world.now();
    let event = broadcast_event(&mut world)?;
    let params: &Params = world.node(9).expect("it runs").params();
    let (from, until) = (LamportTime::ZERO, LamportTime::new(100));
    let report = Event::EventsMissed { from, until };
    for (at_peers, is_owed) in [(&event, true), (&report, false)] {
        let mut check = Delivery::default().caught_up_within(SECOND);
        let snapshot = None;
        let peers = (0..9).map(|node| (node, What::Event(at_peers)));
        let start = What::Started { params, snapshot };
        let join = [(9, start), (9, What::Done(Operation::JoinReplaying))];
        for (node, what) in [(4, sent(&event))].into_iter().chain(peers).chain(join) {
            let world = &world;
            let seen = Observation {
                at,
                node,
                what,
                world,
            };
            assert_eq!(check.observe(&seen), Ok(()));
        }
        let verdict = check.verify(&world);
        let is_reported = verdict.map_err(|it| it.contains("node 9 came back"));
        assert_eq!(is_reported, if is_owed { Err(true) } else { Ok(()) });
    }
    Ok(())
}

#[test]
fn duplicate_and_unsent_events_fail() -> Result<(), Failure> {
    let mut world = joined(World::builder(2))?;
    let event = broadcast_event(&mut world)?;
    let mut check = Delivery::default();
    let mut accepts = accepts(&mut check, &world);
    assert!(!accepts(1, What::Event(&event)), "no node sent it");
    let sent = sent(&event);
    assert!(accepts(4, sent));
    assert!(accepts(1, What::Event(&event)));
    assert!(accepts(2, What::Event(&event)));
    assert!(!accepts(1, What::Event(&event)), "the second time");
    let params: &Params = world.node(1).expect("it runs").params();
    let snapshot = None;
    assert!(accepts(1, What::Started { params, snapshot }));
    assert!(accepts(1, What::Event(&event)), "in another life");
    Ok(())
}

#[test]
fn duplicate_and_unsolicited_answers_fail() -> Result<(), Failure> {
    let mut world = joined(World::builder(9))?;
    world.answer_queries();
    let params = serf_core::QueryParams::default();
    let query = world.query(4, "load", b"", &params).expect("it runs");
    world.run_for(10 * SECOND)?;
    let answer = world.answers(4, query).last().expect("it was answered");

    let mut check = Queries::default();
    let mut accepts = accepts(&mut check, &world);
    let name = "load";
    let answered = What::Answered { query, answer };
    assert!(!accepts(4, answered), "no query was sent");
    assert!(accepts(4, What::Asked { query, name }));
    assert!(accepts(4, answered));
    assert!(!accepts(4, answered), "the second time");
    Ok(())
}

#[test]
fn queries_have_to_be_answered_by_all_in_time() -> Result<(), Failure> {
    let mut world = joined(World::builder(10).check(Queries::within(5 * SECOND)))?;
    world.answer_queries();
    world.run_for(30 * SECOND)?;
    let params = serf_core::QueryParams::default();
    let ask = |world: &mut World| world.query(4, "load", b"", &params).expect("it runs");
    ask(&mut world);
    world.run_for(20 * SECOND)?;
    let queries = world.find_check::<Queries>().expect("it watches");
    assert_eq!(queries.latencies().len(), 1);
    world.set_links(serf_sim::Link {
        loss: serf_sim::Ratio::ALWAYS,
        ..serf_sim::Link::lan()
    });
    world.run_for(SECOND)?;
    ask(&mut world);
    let wrong = expected(world.run_for(20 * SECOND));
    assert_eq!(wrong, "queries are answered once by each");
    Ok(())
}

#[test]
fn events_have_to_reach_all_in_time_to_the_nanosecond() -> Result<(), Failure> {
    let run = |bound: Duration| {
        let mut world = joined(World::builder(3).check(Delivery::within(bound)))?;
        world.run_for(30 * SECOND)?;
        world.user_event(4, "deploy", b"7").expect("it runs");
        world.run_for(10 * SECOND)?;
        let delivery = world.find_check::<Delivery>().expect("it watches");
        Ok(delivery.latencies().to_vec())
    };
    let took = run(5 * SECOND)?;
    assert_eq!(took.len(), 1);
    assert_eq!(run(took[0])?, took);
    let wrong = run(took[0] - Duration::from_nanos(1)).expect_err("it came too late");
    assert_eq!(wrong.expected, "user events are delivered to all, once");
    let said = wrong.found.contains("; 9 nodes did");
    assert!(said, "all but one had it then: {}", wrong.found);
    Ok(())
}

#[test]
fn disagreement_past_the_bound_fails() -> Result<(), Failure> {
    // With a ten-minute suspicion timeout, the crashed node stays alive in all views.
    let config = Config {
        suspicion_mult: 600,
        suspicion_max_mult: 1,
        ..Config::lan()
    };
    let params = Params::new(config).expect("within bounds");
    let builder = World::builder(4).params(params);
    let mut world = joined(builder.check(Agreement::within(30 * SECOND)))?;
    world.run_for(60 * SECOND)?;
    world.power_off(7);
    assert_eq!(
        expected(world.run_for(60 * SECOND)),
        "undisturbed nodes agree"
    );
    Ok(())
}

/// Node 7 misses the tag update of node 3.
#[test]
fn a_difference_that_is_never_repaired_fails() -> Result<(), Failure> {
    for (exchanges, held) in [(30 * SECOND, true), (Duration::ZERO, false)] {
        let config = Config {
            push_pull_interval: exchanges,
            // The tree would retransmit the update.
            gossip_burst: 0,
            retransmit_mult: 2,
            ..Config::lan()
        };
        let params = Params::new(config).expect("within bounds");
        let mut world = joined(World::builder(5).params(params))?;
        world.run_for(5 * SECOND)?;
        world.cut_for(Cut::between([7], (0..10).filter(|it| *it != 7)), 2 * SECOND);
        let tags = [("role".into(), "db".into())].into();
        world.set_tags(3, &tags).expect("it runs");
        let outcome = world.run_for(30 * SECOND);
        match held {
            true => outcome?,
            false => assert_eq!(expected(outcome), "connected nodes do not differ for long"),
        }
    }
    Ok(())
}

#[test]
fn a_false_positive_is_counted_or_fails() -> Result<(), Failure> {
    let suffer = |builder: Builder| {
        let mut world = joined(builder)?;
        world.run_for(90 * SECOND)?;
        // Node 7 is healthy, but most of its packets arrive a minute late.
        for node in (0..10).filter(|node| *node != 7) {
            let slow = serf_sim::Link {
                latency: Latency::Constant(30 * SECOND),
                ..serf_sim::Link::lan()
            };
            world.set_link(7, node, slow);
        }
        world.run_for(300 * SECOND).map(|()| world)
    };
    let world = suffer(World::builder(5))?;
    let counted = world.tallies().into_iter().flat_map(|(_, tally)| tally);
    let total = counted.filter(|(what, _)| *what == "false failures");
    assert!(total.map(|(_, n)| n).sum::<u64>() > 0);
    let wrong = suffer(World::builder(5).check(FalseFailures::none())).map(drop);
    assert_eq!(
        expected(wrong),
        "no healthy, reachable member is taken for failed"
    );
    Ok(())
}

#[test]
fn traffic_past_the_budget_fails() -> Result<(), Failure> {
    let mut world = joined(World::builder(6).check(Traffic::limit(20)))?;
    assert_eq!(
        expected(world.run_for(30 * SECOND)),
        "traffic stays within the budget"
    );
    Ok(())
}

#[test]
fn the_traffic_budget_follows_the_clock_of_each_node() -> Result<(), Failure> {
    let run = |limit: u64, fast: bool| {
        // Enough probes to average out the random choice of targets.
        let config = Config {
            probe_interval: SECOND / 20,
            probe_timeout: SECOND / 40,
            ..Config::lan()
        };
        let params = Params::new(config).expect("valid");
        let builder = World::builder(6)
            .params(params)
            .check(Traffic::limit(limit));
        let mut world = builder.nodes(10).joined().build();
        if fast {
            world.set_clock_rate(3, 1_000_000);
        }
        world.run_for(60 * SECOND).map(|()| world)
    };
    let most = |world: &World| {
        let tallies = world.tallies().into_iter().flat_map(|(_, tally)| tally);
        tallies
            .filter(|(what, _)| *what == "most bytes per second")
            .map(|it| it.1)
            .max()
    };
    let rest = most(&run(u64::MAX, false)?).expect("it is counted");
    let fast = run(rest * 5 / 4, true)?;
    let sent = |node: usize| fast.usage(node).datagram_bytes_sent;
    assert!(
        sent(3) > 60 * rest * 5 / 4,
        "{} bytes, {rest} a second",
        sent(3)
    );
    Ok(())
}

#[test]
fn every_check_had_something_to_judge() -> Result<(), Failure> {
    let mut world = joined(World::builder(7))?;
    world.run_for(60 * SECOND)?;
    world.user_event(4, "deploy", b"7").expect("it runs");
    world.pause(3);
    world.run_for(60 * SECOND)?;
    world.resume(3);
    world.run_for(60 * SECOND)?;
    world.answer_queries();
    let query = serf_core::QueryParams::default();
    world.query(2, "load", b"", &query).expect("it runs");
    world.user_event(4, "deploy", b"8").expect("it runs");
    world.run_for(600 * SECOND)?;
    for (check, tally) in world.tallies() {
        let (what, count) = tally.first().expect("it counts something");
        let nothing_false = check == "no healthy, reachable member stays failed";
        assert!(*count > 0 || nothing_false, "{check}: no {what}");
    }
    Ok(())
}

#[test]
fn checks_do_not_change_a_run() -> Result<(), Failure> {
    let run = |builder: Builder| {
        let mut world = joined(builder)?;
        world.crash(3);
        world.run_for(60 * SECOND)?;
        Ok((world.tallies().len(), world.trace_hash()))
    };
    let (checks, trace) = run(World::builder(8))?;
    assert_eq!(checks, 12);
    assert_eq!(run(World::builder(8).unchecked())?, (0, trace));
    Ok(())
}
