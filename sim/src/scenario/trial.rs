//! A scenario with all of its requirements.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use serf_core::Params;

use super::admission::Rule;
use super::deployment::Deployment;
use super::hardware::Hardware;
use super::mistakes::with_all_kinds;
use super::preset::Preset;
use super::roster::Roster;
use super::settings::MoreSettings;
use super::variant::Variant;
use super::{
    Fault, HostFault, Invalid, Progress, Report, Scenario, Span, Workload, is_default, overrides,
    size,
};
use crate::check::Check;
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
    /// `expect.state_visible_within`: the deadline for key-value writes; see
    /// [`Freshness`](crate::check::Freshness).
    pub state_visible_within: Option<Span>,
    /// `expect.audit`: whether to add the checks [`Calm`](crate::check::Calm),
    /// [`Commands`](crate::check::Commands), [`Coordinates`](crate::check::Coordinates),
    /// [`Lifeguard`](crate::check::Lifeguard), [`MemberEvents`](crate::check::MemberEvents),
    /// [`Metrics`](crate::check::Metrics), [`NameVotes`](crate::check::NameVotes) and
    /// [`Suspicions`](crate::check::Suspicions).
    pub audit: bool,
    /// `expect.recovers`: whether the run ends with a heal step, the settling time and fresh work.
    pub recovers: bool,
    /// The `[[work]]` entries that [`Scenario::work`] cannot express.
    pub workloads: Vec<Workload>,
    /// `cluster.region_tags`: whether nodes start with a `region` tag that names or numbers their region.
    pub region_tags: bool,
    /// The `[[fault]]` entries that [`Scenario::faults`] cannot express.
    pub host_faults: Vec<HostFault>,
    pub(super) admission: Option<Rule>,
    pub(super) deployment: Deployment,
    pub(super) settings: MoreSettings,
    pub(super) variants: Vec<Variant>,
    pub(super) roster: Roster,
    pub(super) hardware: Hardware,
    /// `network.regions.names`.
    pub(super) region_names: Vec<String>,
}

impl From<Scenario> for Trial {
    fn from(scenario: Scenario) -> Self {
        Self {
            scenario,
            taken_for_failed: None,
            state_visible_within: None,
            audit: false,
            recovers: false,
            deployment: Deployment::default(),
            region_tags: false,
            workloads: Vec::new(),
            host_faults: Vec::new(),
            admission: None,
            settings: MoreSettings::default(),
            variants: Vec::new(),
            roster: Roster::default(),
            hardware: Hardware::default(),
            region_names: Vec::new(),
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
        trial.roster.validate(trial.cluster.nodes)?;
        trial.hardware.validate()?;
        trial.validate_regions()?;
        for fault in &mut trial.host_faults {
            fault.end_within(trial.scenario.lasts.0);
        }
        let params = trial.params()?;
        let nodes = trial.cluster.nodes;
        let in_file_order = trial.clone();
        let all = std::mem::take(&mut trial.workloads);
        let mut plain = trial.scenario.clone();
        for (nth, entry) in all.iter().enumerate() {
            entry.validate(&format!("work.{nth}"), nodes, &params)?;
            plain.work.push(entry.plain());
        }
        if let Some(rule) = &trial.admission {
            rule.validate(&trial.cluster)?;
        }
        trial.deployment.validate(nodes)?;
        for (nth, variant) in trial.variants.iter().enumerate() {
            variant.validate(&format!("variant.{nth}"), &trial.cluster, &params)?;
        }
        let sorted = trial.sort_faults(&mut plain, &params);
        sorted.map_err(with_all_kinds)?;
        size::validate(&in_file_order)?;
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

    fn validate_regions(&self) -> Result<(), Invalid> {
        let regions = self.network.regions.as_ref();
        if self.region_tags && regions.is_none() {
            return Err(Invalid(
                "cluster.region_tags requires network.regions".to_owned(),
            ));
        }
        let count = regions.map_or(0, |it| it.distances.len());
        match self.region_names.len() {
            named if named == 0 || named == count => Ok(()),
            named => Err(Invalid::new(
                "network.regions.names",
                format!("{named} names"),
                &format!("one for each of the {count} regions"),
            )),
        }
    }

    /// Returns `true` if any node has the preset `hashicorp`.
    #[doc(hidden)]
    #[must_use]
    pub fn models_hashicorp(&self) -> bool {
        let variants = self.variants.iter().map(|it| it.preset);
        let mut presets = variants
            .chain([self.settings.preset])
            .chain(self.roster.presets());
        presets.any(|it| it == Some(Preset::Hashicorp))
    }

    /// Returns the schedules of the faults that recur.
    pub(super) fn recurring(&self) -> impl Iterator<Item = &Fault> {
        let recurring = self.host_faults.iter().filter(|it| it.kind.recur.is_some());
        recurring.map(|it| &it.schedule)
    }

    /// Returns when the last fault ends, including those that recur.
    #[doc(hidden)]
    #[must_use]
    pub fn calm_from(&self) -> Duration {
        let ends = self.recurring().filter_map(|it| it.end(self.cluster.nodes));
        ends.fold(self.scenario.calm_from(), Ord::max)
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

    /// Returns the top-level keys in which two scenarios differ, such as `cluster` or `config`. The
    /// description and the default seed do not count, and `variant` counts as `config`.
    #[doc(hidden)]
    #[must_use]
    pub fn differences(&self, other: &Self) -> Vec<&'static str> {
        macro_rules! differ {
            ($($field:ident),*) => { $(self.$field != other.$field)||* };
        }
        let keys = [
            ("lasts", differ!(lasts)),
            ("cluster", differ!(cluster, region_tags)),
            ("member", differ!(roster)),
            ("hosts", differ!(hardware)),
            ("group", differ!(groups)),
            ("deployment", differ!(deployment)),
            ("admission", differ!(admission)),
            ("config", differ!(config, settings, variants)),
            ("network", differ!(network, region_names)),
            ("fault", differ!(faults, host_faults)),
            ("work", differ!(work, workloads)),
            (
                "expect",
                differ!(expect, taken_for_failed, state_visible_within, audit),
            ),
            // Unlike the other expectations, it adds faults and work to the run.
            ("expect.recovers", differ!(recovers)),
        ];
        keys.into_iter().filter(|it| it.1).map(|it| it.0).collect()
    }

    /// Describes the fault or work that makes a run longer than `lasts`, if there is one.
    #[doc(hidden)]
    #[must_use]
    pub fn overrun(&self) -> Option<String> {
        let end = self.calm_from();
        let lasts = self.lasts;
        if end <= lasts.0 {
            return None;
        }
        let ends_last = |it: &&Fault| it.end(self.cluster.nodes).unwrap_or(it.at.0) == end;
        let cause = match self.faults.iter().chain(self.recurring()).find(ends_last) {
            Some(fault) => format!("the fault `{}` at {}", fault.kind(), fault.at),
            None => "the work that stops and starts nodes".to_owned(),
        };
        Some(format!(
            "lasts is {lasts}, but {cause} ends at {}, so the run goes on until then",
            Span(end)
        ))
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
        insert(&mut text, "config", &self.settings);
        let region_tags = self.region_tags.then_some(true);
        insert_key(&mut text, "cluster", "region_tags", region_tags);
        if !self.workloads.is_empty() {
            text.push('\n');
            text += &toml::to_string(&BTreeMap::from([("work", &self.workloads)])).expect(valid);
        }
        if !self.host_faults.is_empty() {
            text.push('\n');
            text += &toml::to_string(&BTreeMap::from([("fault", &self.host_faults)])).expect(valid);
        }
        if !self.variants.is_empty() {
            text.push('\n');
            text += &toml::to_string(&BTreeMap::from([("variant", &self.variants)])).expect(valid);
        }
        if let Some(rule) = &self.admission {
            text += &format!("\n[admission]\n{}", toml::to_string(rule).expect(valid));
        }
        insert(&mut text, "deployment", &self.deployment);
        for (key, is_set) in [("audit", self.audit), ("recovers", self.recovers)] {
            insert_key(&mut text, "expect", key, is_set.then_some(true));
        }
        let failed = self.taken_for_failed;
        let visible = self.state_visible_within;
        insert_key(&mut text, "expect", "taken_for_failed", failed);
        insert_key(&mut text, "expect", "state_visible_within", visible);
        insert(&mut text, "hosts", &self.hardware);
        let names = Some(&self.region_names).filter(|it| !it.is_empty());
        insert_key(&mut text, "network.regions", "names", names);
        // Tags can contain any text, so nothing is inserted after them.
        if !self.roster.is_empty() {
            text.push('\n');
            text += &toml::to_string(&BTreeMap::from([("member", &self.roster)])).expect(valid);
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
}

fn insert_key(text: &mut String, table: &str, key: &str, value: Option<impl serde::Serialize>) {
    insert(text, table, &BTreeMap::from([(key, value)]));
}

/// Inserts the keys that are set at the top of a TOML table, which is appended if it is missing.
fn insert(text: &mut String, table: &str, keys: &impl serde::Serialize) {
    let lines = toml::to_string(keys).expect("every value has a TOML form");
    let header = format!("\n[{table}]\n");
    match text.rfind(&header) {
        _ if lines.is_empty() => {}
        Some(at) => text.insert_str(at + header.len(), &lines),
        None => text.extend([header, lines]),
    }
}
