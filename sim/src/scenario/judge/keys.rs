//! `expect.keys_done_by_all`: each key operation succeeds on all members.

use serf_core::{Instant, KeyReport, Outcome};

use super::evidence::{Evidence, listed};
use crate::World;
use crate::check::{Account, Check, Observation, Operation, Verdict, What, describe};
use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;

/// Counts the key operations that have begun, so that one without an outcome is noticed.
#[derive(Debug, Default)]
pub(super) struct KeyOperations {
    begun: u64,
    /// The first sample at which one had failed.
    failed_at: Option<Instant>,
}

impl Model {
    /// Returns the number of key operations that the scenario gives to nodes.
    pub(super) fn rotations(&self) -> u64 {
        let kinds = self.faults.iter().map(Fault::kind);
        kinds.filter(|&kind| kind == "rotate").count() as u64
    }

    /// Returns the evidence for `keys_done_by_all`, which an operation that never began leaves undecided.
    pub(super) fn key_evidence(&self, world: &World) -> Option<Evidence> {
        self.expect.keys_done_by_all.then_some(())?;
        let check = world.find_check::<KeyOperations>();
        let mut evidence = Evidence::new(
            "keys_done_by_all",
            "key operations are done by all members".to_owned(),
            "key operations",
        );
        evidence.account = check.map(|it| it.account(world)).unwrap_or_default();
        let (begun, wanted) = (check.map_or(0, |it| it.begun), self.rotations());
        if begun < wanted {
            evidence.account.met = 0;
            evidence.why_untested = Some(format!(
                "only {begun} of {wanted} began, so the expectation is undecided: the node `by` of each \
                 `rotate` must be running, and neither be paused nor have left"
            ));
        }
        Some(evidence)
    }
}

impl KeyOperations {
    fn account(&self, world: &World) -> Account {
        let mut account = Account::default();
        for (node, host) in world.hosts.iter().enumerate() {
            for (_, outcome) in &host.outcomes {
                match outcome {
                    Outcome::Keys(report) if report.is_complete() => account.met += 1,
                    Outcome::Keys(report) => {
                        let found =
                            format!("{} began one: {}", world.name(node), incomplete(report));
                        let at = self.failed_at.unwrap_or(world.now());
                        account.add_unmet(at, world.now(), found, None);
                    }
                    _ => {}
                }
            }
        }
        if account.met < self.begun {
            account.open = Some(format!("{} of {} have completed", account.met, self.begun));
        }
        account
    }
}

impl Check for KeyOperations {
    describe!("key operations end", OPERATIONS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        use Operation::{InstallKey, ListKeys, RemoveKey, UseKey};
        self.begun += u64::from(matches!(
            seen.what,
            What::Done(InstallKey | UseKey | RemoveKey | ListKeys)
        ));
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        if self.failed_at.is_none() && self.begun > 0 {
            self.failed_at = self.account(world).violation.map(|violation| violation.at);
        }
    }
}

/// Describes why a key operation is incomplete.
fn incomplete(report: &KeyReport) -> String {
    let errors = report.failed.iter();
    let errors = errors.map(|(name, error)| format!("{name} ({error})"));
    format!(
        "{} of {} members answered; it failed at {}; silent: {}",
        report.responses,
        report.expected,
        listed(errors),
        listed(report.silent.iter())
    )
}
