//! A scenario, and all that is required of it.

use std::collections::BTreeMap;
use std::ops::Deref;

use serf_core::Params;

use super::HostFault;
use super::admission::Rule;
use super::settings::MoreSettings;
use super::{Invalid, Progress, Report, Scenario, Span, Workload, is_default, overrides};
use crate::check::{Check, Freshness};
use crate::world::World;

/// A complete scenario file: a [`Scenario`], plus the keys that it has no fields for.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Trial {
    /// The scenario.
    pub scenario: Scenario,
    /// `expect.taken_for_failed`: how often running nodes may be marked as failed, for any reason.
    /// A node that recovers and fails again counts twice.
    pub taken_for_failed: Option<u64>,
    /// `expect.state_visible_within`: the deadline for key-value writes; see [`Freshness`].
    pub state_visible_within: Option<Span>,
    /// `expect.audit`: whether to add the checks [`Calm`](crate::check::Calm),
    /// [`Commands`](crate::check::Commands), [`Coordinates`](crate::check::Coordinates),
    /// [`Lifeguard`](crate::check::Lifeguard), [`MemberEvents`](crate::check::MemberEvents),
    /// [`Metrics`](crate::check::Metrics), [`NameVotes`](crate::check::NameVotes) and
    /// [`Suspicions`](crate::check::Suspicions).
    pub audit: bool,
    /// The `[[work]]` entries that [`Scenario::work`] cannot express.
    pub workloads: Vec<Workload>,
    /// `cluster.region_tags`: whether nodes start with a `region` tag that numbers their region.
    pub region_tags: bool,
    /// The `[[fault]]` entries that [`Scenario::faults`] cannot express.
    pub host_faults: Vec<HostFault>,
    pub(super) admission: Option<Rule>,
    pub(super) settings: MoreSettings,
}

impl From<Scenario> for Trial {
    fn from(scenario: Scenario) -> Self {
        Self {
            scenario,
            taken_for_failed: None,
            state_visible_within: None,
            audit: false,
            region_tags: false,
            workloads: Vec::new(),
            host_faults: Vec::new(),
            admission: None,
            settings: MoreSettings::default(),
        }
    }
}

impl Deref for Trial {
    type Target = Scenario;

    fn deref(&self) -> &Scenario {
        &self.scenario
    }
}

impl Trial {
    /// Parses a scenario file.
    ///
    /// # Errors
    /// Names the invalid key, its value and what was expected.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        Self::parse_with(text, &[])
    }

    /// Parses a scenario file with overrides; see [`Scenario::parse_with`].
    ///
    /// # Errors
    /// See [`Trial::parse`].
    pub fn parse_with(text: &str, overrides: &[(&str, &str)]) -> Result<Self, Invalid> {
        let mut trial = overrides::parse(text, overrides)?;
        trial.cluster.validate()?;
        if trial.region_tags && trial.network.regions.is_none() {
            return Err(Invalid(
                "cluster.region_tags requires network.regions".to_owned(),
            ));
        }
        let (params, nodes) = (trial.params()?, trial.cluster.nodes);
        let all = std::mem::take(&mut trial.workloads);
        let mut plain = trial.scenario.clone();
        for (nth, entry) in all.iter().enumerate() {
            entry.validate(&format!("work.{nth}"), nodes, &params)?;
            plain.work.push(entry.plain());
        }
        if let Some(rule) = &trial.admission {
            rule.validate(&trial.cluster)?;
        }
        trial.sort_faults(&mut plain, &params)?;
        for (nth, entry) in all.into_iter().enumerate() {
            entry.try_query(&format!("work.{nth}"), nodes, &params)?;
            if is_default(&entry.options) {
                trial.scenario.work.push(entry.work);
            } else {
                trial.workloads.push(entry);
            }
        }
        Ok(trial)
    }

    /// Validates the faults, which are all in `host_faults` after parsing, and moves those that
    /// fit to the scenario. `plain` is the scenario with all of its work.
    fn sort_faults(&mut self, plain: &mut Scenario, params: &Params) -> Result<(), Invalid> {
        let all = std::mem::take(&mut self.host_faults);
        for (nth, entry) in all.iter().enumerate() {
            entry.validate(&format!("fault.{nth}"), plain.cluster.nodes)?;
            plain.faults.push(entry.plain());
        }
        plain
            .validate_with(params)
            .map_err(|Invalid(mut message)| {
                for (nth, entry) in all.iter().enumerate().filter(|it| !is_default(&it.1.kind)) {
                    let key = |kind| format!("fault.{nth}.{kind}");
                    message = message.replace(&key("pause"), &key(entry.kind()));
                }
                Invalid(message)
            })?;
        for entry in all {
            if is_default(&entry.kind) {
                self.scenario.faults.push(entry.schedule);
            } else {
                self.host_faults.push(entry);
            }
        }
        Ok(())
    }

    /// Returns the node settings that `[config]` describes.
    ///
    /// # Errors
    /// Names the key that is out of range.
    pub fn params(&self) -> Result<Params, Invalid> {
        self.settings.params(&self.config)
    }

    /// Returns TOML that [`Trial::parse`] accepts.
    #[must_use]
    pub fn to_toml(&self) -> String {
        let mut text = self.scenario.to_toml();
        let valid = "every value has a TOML form";
        if !is_default(&self.settings) {
            insert(
                &mut text,
                "config",
                &toml::to_string(&self.settings).expect(valid),
            );
        }
        if self.region_tags {
            insert(&mut text, "cluster", "region_tags = true\n");
        }
        if !self.workloads.is_empty() {
            text.push('\n');
            text += &toml::to_string(&BTreeMap::from([("work", &self.workloads)])).expect(valid);
        }
        if !self.host_faults.is_empty() {
            text.push('\n');
            text += &toml::to_string(&BTreeMap::from([("fault", &self.host_faults)])).expect(valid);
        }
        if let Some(rule) = &self.admission {
            insert(&mut text, "admission", &toml::to_string(rule).expect(valid));
        }
        if self.audit {
            insert(&mut text, "expect", "audit = true\n");
        }
        if let Some(most) = self.taken_for_failed {
            insert(&mut text, "expect", &format!("taken_for_failed = {most}\n"));
        }
        if let Some(deadline) = self.state_visible_within {
            insert(
                &mut text,
                "expect",
                &format!("state_visible_within = \"{deadline}\"\n"),
            );
        }
        text
    }

    /// Runs the scenario until it ends or fails.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report {
        self.run_watched(seed, &mut |_| true)
    }

    /// See [`Scenario::run_watched`].
    pub fn run_watched(&self, seed: u64, watch: &mut dyn FnMut(Progress) -> bool) -> Report {
        self.run_observed(seed, Vec::new(), watch).0
    }

    /// Calls [`Trial::run_observed`]. A world runs on one thread, so `_cores` has no effect.
    #[doc(hidden)]
    pub fn run_on(
        &self,
        _cores: usize,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        self.run_observed(seed, checks, watch)
    }

    /// See [`Scenario::run_observed`].
    pub fn run_observed(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        let (mut report, world) = self.simulate(seed, checks, watch);
        let taken = report.tally("running nodes taken for failed").unwrap_or(0);
        if let Some(most) = self.taken_for_failed
            && report.held()
            && taken > most
        {
            let expected = format!("at most {most} running nodes are taken for failed");
            let failure = world.failure(&expected, format!("{taken} were"));
            report.failure = Some(failure.into());
        }
        if let Some(check) = world.find_check::<Freshness>()
            && report.held()
            && report.tally(Freshness::JUDGED) == Some(0)
        {
            let failure = world.failure(check.name(), "no write could be judged".to_owned());
            report.failure = Some(failure.into());
        }
        (report, world)
    }
}

/// Inserts lines at the top of a TOML table, which is appended if it is missing.
fn insert(text: &mut String, table: &str, lines: &str) {
    let header = format!("\n[{table}]\n");
    match text.rfind(&header) {
        Some(at) => text.insert_str(at + header.len(), lines),
        None => text.extend([&header, lines]),
    }
}
