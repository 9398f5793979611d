//! Rejects scenario entries that could never have an effect, so that a passing run cannot appear to
//! have tested them.

use crate::scenario::format::fault::Liveness;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::model::Model;
use crate::scenario::format::values::units::Span;
use crate::scenario::format::work::Work;

/// Validates all faults, work and groups.
pub(in crate::scenario) fn validate(scenario: &Model) -> Result<(), Invalid> {
    for (nth, group) in scenario.groups.iter().enumerate() {
        if group.is_empty() {
            let accepted = "at least one of wires, protocol, gossip_protocol, label, keys, apart";
            return Err(Invalid::new(
                &format!("group.{nth}"),
                "only a list of nodes",
                accepted,
            ));
        }
    }
    let liveness = Liveness { scenario };
    for (nth, it) in scenario.faults.iter().enumerate() {
        it.validate(&format!("fault.{nth}"), &liveness)?;
    }
    for (nth, it) in scenario.work.iter().enumerate() {
        work(&liveness, &format!("work.{nth}"), it)?;
    }
    Ok(())
}

/// Removes the entries without effect from a random scenario.
pub(in crate::scenario) fn remove_ineffective(scenario: &mut Model) {
    loop {
        let before = scenario.clone();
        let liveness = Liveness { scenario: &before };
        let faults = &mut scenario.faults;
        faults.retain(|it| it.validate("", &liveness).is_ok());
        scenario.work.retain(|it| work(&liveness, "", it).is_ok());
        if *scenario == before {
            return;
        }
    }
}

/// Rejects work that never starts.
fn work(liveness: &Liveness<'_>, key: &str, it: &Work) -> Result<(), Invalid> {
    let scenario = liveness.scenario;
    let end = it.end(scenario.lasts.0);
    let over = scenario.lasts.0.max(scenario.calm_from());
    if it.from.0 >= end.min(over) {
        let value = format!("from {} until {}", it.from, Span(end.min(over)));
        let accepted = match it.until {
            Some(_) => "an end after the beginning, and a beginning before the run ends",
            None => "a start before the end; `until` defaults to 30 seconds before the run ends",
        };
        return Err(Invalid::new(key, value, accepted));
    }
    for nodes in it.clone().nodes_mut() {
        let key = format!("{key}.{}", it.kind());
        match it.join.is_some() {
            true => liveness.can_join(&key, nodes, end)?,
            false => liveness.runs(&key, nodes, (it.from.0, end))?,
        }
    }
    Ok(())
}
