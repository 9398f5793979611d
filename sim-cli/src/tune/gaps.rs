//! What an assessment has not examined. With any such gap, no setting is safe.

use serf_sim::scenario::model::Model;

/// The faults that cannot get a running node marked as failed, so that they need no weekly rate.
const HARMLESS: [&str; 7] = [
    "crash",
    "power_off",
    "leave",
    "query",
    "wall_clock",
    "full_queue",
    "full_disk",
];

/// The fewest bursts of loss that show their effect.
const ENOUGH_BURSTS: f64 = 30.0;

/// Returns a sentence for each gap of an assessment that has simulated so many seconds.
pub(super) fn of(model: &Model, seconds: f64) -> Vec<String> {
    let mut gaps = Vec::new();
    let once = model
        .faults
        .iter()
        .filter(|fault| fault.recur.is_none() && !HARMLESS.contains(&fault.kind()));
    let once = Vec::from_iter(once.map(|fault| fault.label())).join(", ");
    if !once.is_empty() {
        gaps.push(format!(
            "No setting is safe without knowing how often these faults occur: {once}. Give each a \
             `recur`, or remove it."
        ));
    }
    if let Some(burst) = model.network.burst {
        let links = model.cluster.nodes as f64 * (model.cluster.nodes as f64 - 1.0);
        if links * seconds / (burst.every.0 + burst.lasts.0).as_secs_f64() < ENOUGH_BURSTS {
            let gap = "The bursts of `network.burst` were too rare to show their effect. Make them more \
                       frequent, or raise --effort.";
            gaps.push(gap.to_owned());
        }
    }
    if model.models_hashicorp() {
        let gap = "These figures do not hold for HashiCorp's agents. Those have no detection_time, and \
                   more false failures than their model, because they do not verify a suspect.";
        gaps.push(gap.to_owned());
    }
    gaps
}
