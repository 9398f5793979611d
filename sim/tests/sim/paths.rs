//! Paths in a large cluster, where a node has tried only a few of its peers.

use std::time::Duration;

use serf_core::{Event, Side};
use serf_sim::scenario::Trial;
use serf_sim::{Cut, Failure, World};

const NODES: usize = 1_000;
const SECOND: Duration = Duration::from_secs(1);

/// Returns three zones, of which two have been cut apart for a while. Their edges are not those of subnets.
fn three_zones() -> Result<World, Failure> {
    let mut world = World::builder(0).nodes(NODES).joined().build();
    world.cut(Cut::between(0..333, 333..666));
    world.run_for(15 * SECOND)?;
    Ok(world)
}

/// Sends an event, and returns how many other nodes have it within a time.
fn receivers(world: &mut World, sender: usize, time: Duration) -> Result<usize, Failure> {
    let sent = world.user_event(sender, "deploy", &[]).unwrap();
    let deadline = world.now() + time;
    let mut receivers = 0;
    while let Some(logged) = world.next_event(deadline)? {
        let is_sent = matches!(logged.event, Event::User(event) if event.ltime == sent);
        receivers += usize::from(is_sent && logged.node != sender);
    }
    Ok(receivers)
}

#[test]
fn wrong_guesses_at_the_edge_of_a_zone_delay_events_by_one_timeout() -> Result<(), Failure> {
    let mut world = three_zones()?;
    let mut late = 0;
    for sender in (0..NODES).step_by(50) {
        late += usize::from(receivers(&mut world, sender, SECOND * 3 / 10)? < NODES - 1);
        world.run_for(SECOND / 2)?;
    }
    assert!(late <= 2, "{late} of 20 events are late");
    Ok(())
}

#[test]
fn a_query_at_the_onset_of_a_fault_reaches_more_members_than_its_sender_has_links() {
    let scenario = "
        lasts = '14s'
        cluster = { nodes = 1000, joined = true }
        # The requester cannot accept 800 streams, and the second search of the others waits for their budget.
        expect.answered_by_all_within = '10s'
        expect.delivered_to_all_within = '5s'
        work = [{ from = '2s', until = '3s', every = '1m', event.nodes = 138 }]
        fault = [
            { at = '1s', for = '13s', partition = { side = '0..200', traffic = 'datagrams' } },
            { at = '2s', query.nodes = 138 },
        ]";
    // In about one seed in four, a few answers take longer. A sender that ran out of links would fail in all.
    let trial = Trial::parse(scenario).unwrap();
    let in_time = (0..6).filter(|&seed| trial.run(seed).held());
    assert_eq!(in_time.take(2).count(), 2);
}

#[test]
fn all_direct_paths_return_after_a_repair() -> Result<(), Failure> {
    let nodes_with_detours = |world: &World| {
        let reports = (0..NODES).map(|node| world.node(node).unwrap().reachability());
        reports.filter(|report| !report.detours.is_empty()).count()
    };
    let mut world = three_zones()?;
    assert!(nodes_with_detours(&world) > NODES / 2);

    world.heal_all();
    world.run_for(10 * SECOND)?;
    assert_eq!(nodes_with_detours(&world), 0);
    Ok(())
}

#[test]
fn a_node_soon_knows_that_it_is_cut_off() -> Result<(), Failure> {
    for nodes in [20, 200, NODES] {
        let mut world = World::builder(0).nodes(nodes).joined().build();
        world.cut(Cut::between(0..1, 1..nodes));
        world.run_for(15 * SECOND)?;
        let side = |node| world.node(node).unwrap().reachability().side;
        assert_eq!([side(0), side(1)], [Side::CutOff, Side::Majority]);
    }
    Ok(())
}

#[test]
fn the_searches_after_a_query_over_a_thin_link_seldom_fail_a_member() {
    let scenario = "
        lasts = '8s'
        cluster = { nodes = 67, joined = true }
        config = { profile = 'local', detection_time = '2s', indirect_checks = 5 }
        expect.no_false_failure = true
        fault = [
            { at = '1s', for = '7s', link = { side = 'any 22', bytes_per_second = 125000 } },
            { at = '3s', query = { nodes = 'any 1', payload = 240 } },
        ]";
    let trial = Trial::parse(scenario).unwrap();
    // The link's queue can hold most of the tolerated pause, so a failure is not impossible.
    let failing = Vec::from_iter((0..20).filter(|seed| !trial.run(*seed).held()));
    assert!(failing.len() <= 1, "seeds {failing:?}");
}

/// Node 1 answers directly, so nothing ever arrives on the streams that lead to it.
#[test]
fn a_detour_that_only_one_direction_needs_lasts_as_long_as_its_fault() {
    let scenario = "lasts = '300s'
        cluster = { nodes = 20, joined = true }
        expect.delivered_to_all_within = '200ms'
        work = [{ every = '1s', from = '60s', until = '290s', event.payload = 100 }]
        fault = [
            { partition = { one_way = true, side = '2..19', other = [1] } },
            { partition = { one_way = true, side = [0, 19], other = [1], traffic = 'datagrams' } },
        ]";
    for seed in 0..3 {
        let report = Trial::parse(scenario).unwrap().run(seed);
        assert!(report.held(), "{report}");
    }
}

/// Each lost probe causes a batch, which crosses the bridge hundreds of times.
#[test]
fn a_bridge_between_scattered_halves_of_a_large_cluster_does_not_collapse() {
    let [odd, even] = [1, 2].map(|first| Vec::from_iter((first..600).step_by(2)));
    let scenario = format!(
        "lasts = '40s'
        hosts = {{ bytes_per_second = 12500000, per_input = '100us', per_kilobyte = '100us' }}
        cluster = {{ nodes = 600, joined = true }}
        work = [{{ every = '1s', event.payload = 100 }}]
        fault = [{{ at = '2s', partition = {{ side = {odd:?}, other = {even:?} }} }}]"
    );
    let report = Trial::parse(&scenario).unwrap().run(0);
    assert!(report.held(), "{report}");
    assert_eq!(report.tally("running nodes taken for failed"), Some(0));
}

/// Three of the ten relays pass only small datagrams, and two members that stop keep the budgets low.
#[test]
fn a_large_message_gets_past_relays_that_drop_it() {
    let trial = Trial::parse(
        "lasts = '60s'
        cluster = { nodes = 12, joined = true }
        expect.pairs = true
        work = [{ every = '700ms', from = '10s', until = '45s', message = { nodes = [0, 1], payload = 20000 } }]
        fault = [
            { at = '20s', crash.nodes = [11] },
            { at = '30s', power_off.nodes = [10] },
            { partition = { side = [0], other = [1] } },
            { link = { mtu = 500, side = '2..5' } },
        ]",
    )
    .unwrap();
    for seed in 0..40 {
        let report = trial.run(seed);
        assert!(report.held(), "{report}");
    }
}
