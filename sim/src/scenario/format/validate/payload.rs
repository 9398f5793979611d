//! Checks a scenario's payloads against the nodes' size limits.

use serf_core::{CommandError, Params, QueryParams};

use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::model::Model;
use crate::scenario::format::values::keys;
use crate::world::World;

/// A size that no datagram can carry.
const BEYOND: usize = 1 << 16;

/// Rejects user events and queries that their senders would refuse as too large.
pub(in crate::scenario) fn validate(scenario: &Model, params: &Params) -> Result<(), Invalid> {
    let mut events = Vec::new();
    let mut queries = Vec::new();
    for (nth, work) in scenario.work.iter().enumerate() {
        let event = work.event.iter().map(|it| it.payload);
        events.extend(event.map(|payload| (format!("work.{nth}.event.payload"), payload)));
        let query = work.query.iter().map(|it| it.payload);
        queries.extend(query.map(|payload| (format!("work.{nth}.query.payload"), payload)));
    }
    for (nth, fault) in scenario.faults.iter().enumerate() {
        let query = fault.query.iter().map(|it| it.payload);
        queries.extend(query.map(|payload| (format!("fault.{nth}.query.payload"), payload)));
    }
    if events.is_empty() && queries.is_empty() {
        return Ok(());
    }
    let mut world = one_of_each_kind(scenario, params);
    // Use the longest names, with slack for a larger Lamport time and a longer requester name.
    check(&events, &mut |payload| {
        (0..world.len()).all(|node| {
            let sent = world.user_event(node, "event-99999", &vec![b'x'; payload]);
            !matches!(sent, Err(CommandError::TooLarge(_)))
        })
    })?;
    check(&queries, &mut |payload| {
        (0..world.len()).all(|node| {
            let params = QueryParams::default();
            let sent = world.query(node, "query-9999999999", &vec![b'x'; payload], &params);
            !matches!(sent, Err(CommandError::TooLarge(_)))
        })
    })?;
    for (nth, work) in scenario.work.iter().enumerate() {
        work.try_query(&format!("work.{nth}"), scenario.cluster.nodes, params)?;
    }
    Ok(())
}

/// Returns a world with one default node and one node per group, none of them joined.
fn one_of_each_kind(scenario: &Model, params: &Params) -> World {
    let builder = World::builder(0).params(params.clone()).unchecked();
    let mut world = builder.build();
    for node in 0..=scenario.groups.len() {
        world.add();
        if let Some(ring) = keys::ring(&scenario.cluster.keys) {
            world.set_keyring(node, ring);
        }
    }
    for (node, group) in (1..).zip(&scenario.groups) {
        group.apply(&mut world, params, vec![node]);
    }
    (0..world.len()).for_each(|node| world.start(node));
    world
}

fn check(sent: &[(String, usize)], takes: &mut dyn FnMut(usize) -> bool) -> Result<(), Invalid> {
    for (key, payload) in sent {
        if *payload < BEYOND && takes(*payload) {
            continue;
        }
        let mut most = 0;
        let mut beyond = BEYOND.min(*payload);
        while beyond - most > 1 {
            let middle = usize::midpoint(most, beyond);
            match takes(middle) {
                true => most = middle,
                false => beyond = middle,
            }
        }
        let accepted = format!("0 to {most} with these settings");
        return Err(Invalid::new(key, payload, &accepted));
    }
    Ok(())
}
