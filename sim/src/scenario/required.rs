//! What a run had to show, and what it showed.

use super::report::quantile;
use super::run::WRONG_AGAIN;
use super::{Report, Standard, Trial};
use crate::check::Freshness;

/// A requirement of a run and its result.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Required {
    /// The requirement.
    pub what: String,
    /// What the run showed.
    pub found: String,
}

impl Trial {
    /// Returns a description of each requirement.
    #[must_use]
    pub fn requirements(&self) -> Vec<String> {
        let report = Report {
            nodes: self.scenario.cluster.nodes,
            ..Report::default()
        };
        self.required(&report)
            .into_iter()
            .map(|it| it.what)
            .collect()
    }

    /// Returns the faults that had no effect in a run, such as `fault.2, narrow`.
    #[must_use]
    pub fn missed(&self, report: &Report) -> Vec<String> {
        let happened = |name: &&str| report.faults.contains_key(*name);
        let faults = self.scenario.faults.iter().enumerate();
        let missed = faults.filter(|(_, fault)| {
            let counted = fault.counted();
            !counted.is_empty() && !counted.iter().any(happened)
        });
        missed
            .map(|(nth, fault)| format!("fault.{nth}, {}", fault.label()))
            .collect()
    }

    /// Returns each requirement of a successful run, with its result.
    #[must_use]
    pub fn required(&self, report: &Report) -> Vec<Required> {
        let mut all = Vec::new();
        let mut add = |what: String, found: String| all.push(Required { what, found });
        let expect = &self.scenario.expect;
        let count = |what| report.tally(what).unwrap_or(0);
        let most = |times: &[f64]| quantile(times, 1.0).unwrap_or_default();
        if let Some(bound) = expect.converged_within {
            let after = report.converged_after.unwrap_or_default();
            add(
                format!("all views agree within {bound} of the last fault"),
                match count(WRONG_AGAIN) {
                    0 => format!("after {after:.2} s"),
                    again => format!("after {after:.2} s, and wrong again for {again} s later"),
                },
            );
        }
        if expect.no_false_failure {
            add(
                "no healthy node that can be reached is taken for failed".to_owned(),
                count("false failures").to_string(),
            );
        }
        if let Some(bound) = self.taken_for_failed {
            add(
                format!("at most {bound} running nodes are taken for failed"),
                count("running nodes taken for failed").to_string(),
            );
        }
        if let Some(bound) = self.state_visible_within {
            add(
                format!("key-value writes are visible at all nodes within {bound}"),
                count(Freshness::JUDGED).to_string(),
            );
        }
        if let Some(bound) = expect.delivered_to_all_within {
            add(
                format!("user events reach all healthy connected nodes within {bound}"),
                format!("{} judged", count("events held to the deadline")),
            );
        }
        if let Some(bound) = expect.caught_up_within {
            add(
                format!("who comes back is told within {bound} what it missed"),
                format!("{} judged", count("returns judged")),
            );
        }
        if let Some(bound) = expect.answered_by_all_within {
            let answered = &report.answered_after;
            add(
                format!("queries are answered by all within {bound}"),
                format!("{}, after {:.2} s at most", answered.len(), most(answered)),
            );
        }
        if let Some(bound) = expect.detected_within {
            let noticed = &report.noticed_last;
            add(
                format!("crashes are noticed within {bound}"),
                format!("{}, after {:.2} s at most", noticed.len(), most(noticed)),
            );
        }
        if expect.keys_done_by_all {
            add(
                "key operations are done by all".to_owned(),
                "passed".to_owned(),
            );
        }
        if let Some(down) = expect.down_at_end {
            add(
                format!("{down} of {} nodes do not run at the end", report.nodes),
                "passed".to_owned(),
            );
        }
        if let Some(limit) = expect.most_bytes(report.nodes) {
            let sent = report.bytes_per_node_per_second;
            add(
                format!("a node sends {limit:.0} bytes per second at most"),
                format!("{sent:.0} on average"),
            );
        }
        if !expect.unchecked.contains(&Standard::Agreement) {
            let wrong = count("wrong views at the end");
            add(
                "nodes that can reach each other are one cluster in the end".to_owned(),
                match wrong {
                    0 => "all views agree".to_owned(),
                    _ => format!("{wrong} views are not right yet"),
                },
            );
        }
        if self.audit {
            add(
                "counters, events and timeouts are exact, and a calm cluster needs no fallback"
                    .to_owned(),
                format!("{} s were calm", count("calm seconds")),
            );
        }
        let off = expect.unchecked.len();
        let checks = Standard::ALL.len() - off;
        add(
            format!("the {checks} checks that watch every run"),
            match off {
                0 => "found nothing wrong".to_owned(),
                _ => format!("found nothing wrong; {off} are switched off"),
            },
        );
        all
    }
}
