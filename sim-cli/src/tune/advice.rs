//! What follows from the assessed settings, in the words that the terminal and the page share.

use std::time::Duration;

use serde::Serialize;
use serf_sim::scenario::tune::{Assessment, Basis, Bounds, has_recurring_faults, left_out};
use serf_sim::scenario::{Trial, quantile};
use serf_sim_report::table::table;

/// Rates per week below this are all the same to an operator, and beyond what a fit can tell.
pub(crate) const NEGLIGIBLE: f64 = 1e-3;

pub(crate) const SETTING_HEADS: [&str; 7] = [
    "detection_time",
    "detects in",
    "false failures/week",
    "95 % bounds",
    "basis",
    "smallest margin",
    "verdict",
];

pub(crate) const CAUSE_HEADS: [&str; 7] = [
    "cause",
    "per week",
    "simulated",
    "failed",
    "false failures/week",
    "95 % bounds",
    "basis",
];

/// How the figures come about.
pub(crate) const METHOD: [&str; 4] = [
    "Detects in: the median time until all nodes have marked a silent host as failed.",
    "Counted: failures occurred. Long pauses were injected more often than they occur, and the count \
     was scaled back.",
    "Extrapolated: nothing failed. The figure assumes that the smallest margins fall off \
     exponentially, and its bound allows for delays too rare to be seen. Bounded: nothing failed, but the margins \
     allow no extrapolation.",
    "Margin: the time that was left until a failure when a refutation arrived. A dash means that no \
     suspicion was refuted.",
];

/// Whether a setting meets the goal, within its bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Safety {
    Safe,
    Unsafe,
    Unknown,
}

impl Safety {
    fn label(self) -> &'static str {
        match self {
            Self::Safe => "safe",
            Self::Unsafe => "not safe",
            Self::Unknown => "cannot tell",
        }
    }
}

/// One assessed setting.
#[derive(Debug, Serialize)]
pub(crate) struct Setting {
    /// As the agent's configuration has it, or `None` for the scenario's own settings.
    pub(crate) detection_time: Option<String>,
    /// The median seconds until all nodes have marked a silent host as failed.
    pub(crate) detects_in: f64,
    pub(crate) verdict: Safety,
    /// The basis of the cause with the highest estimate, or else the highest bound.
    pub(crate) basis: Basis,
    /// Whether its bounds meet the goal, whatever they leave out.
    #[serde(skip)]
    pub(crate) is_within: bool,
    /// What its bounds leave out.
    #[serde(skip)]
    gaps: Vec<String>,
    #[serde(flatten)]
    pub(crate) found: Assessment,
}

impl Setting {
    pub(crate) fn new(
        detection_time: Option<Duration>,
        found: Assessment,
        limit: f64,
        gaps: Vec<String>,
    ) -> Self {
        let rate = found.failures_per_week;
        let is_within = rate.high < limit;
        let verdict = if is_within && gaps.is_empty() {
            Safety::Safe
        } else if rate.low > limit {
            Safety::Unsafe
        } else {
            Safety::Unknown
        };
        let weight = |rate: Bounds| (rate.low, rate.high);
        let mut causes = Vec::from_iter(&found.causes);
        causes.sort_by(|one, other| {
            let order = weight(one.failures_per_week).partial_cmp(&weight(other.failures_per_week));
            order.unwrap_or(std::cmp::Ordering::Equal)
        });
        Self {
            detection_time: detection_time.map(|it| format!("{}s", it.as_secs_f64())),
            detects_in: quantile(&found.detections, 0.5).unwrap_or_default(),
            verdict,
            basis: causes.last().map_or(Basis::Bounded, |it| it.basis),
            is_within,
            gaps,
            found,
        }
    }

    pub(crate) fn is_safe(&self) -> bool {
        self.verdict == Safety::Safe
    }

    pub(crate) fn name(&self) -> &str {
        self.detection_time.as_deref().unwrap_or("current")
    }

    /// Returns one line, for progress.
    pub(crate) fn summary(&self) -> String {
        let bounds = interval(self.found.failures_per_week);
        let verdict = self.verdict.label();
        format!("{}: {verdict}, {bounds} false failures a week", self.name())
    }

    pub(crate) fn cells(&self) -> Vec<String> {
        let margin = self.found.smallest_margin;
        let mut cells = vec![self.name().to_owned(), format!("{:.1} s", self.detects_in)];
        cells.extend(rate_cells(self.found.failures_per_week, self.basis));
        cells.push(margin.map_or("-".to_owned(), |it| format!("{it:.2} s")));
        cells.push(self.verdict.label().to_owned());
        cells
    }

    pub(crate) fn cause_rows(&self) -> impl Iterator<Item = Vec<String>> {
        self.found.causes.iter().map(|cause| {
            let mut cells = vec![
                cause.what.clone(),
                match cause.occurs_per_week {
                    0.0 => "none seen".to_owned(),
                    often => rate(often),
                },
                cause.tried.to_string(),
                cause.failed.to_string(),
            ];
            cells.extend(rate_cells(cause.failures_per_week, cause.basis));
            cells
        })
    }
}

/// The result of `serf-sim tune`.
#[derive(Debug, Serialize)]
pub(crate) struct Advice {
    pub(crate) nodes: usize,
    /// The tolerable false failures per week.
    pub(crate) limit: f64,
    /// The index of the fastest setting that is safe.
    pub(crate) recommended: Option<usize>,
    /// What to add to each agent's configuration, if the recommendation is a change.
    pub(crate) agent_configuration: Option<serde_json::Value>,
    /// The recommendation and its qualifications, in sentences.
    pub(crate) conclusions: Vec<String>,
    pub(crate) settings: Vec<Setting>,
}

impl Advice {
    pub(crate) fn new(trial: &Trial, settings: Vec<Setting>, limit: f64, is_whole: bool) -> Self {
        let safe = (0..settings.len()).filter(|&nth| settings[nth].is_safe());
        let speed = |nth: &usize| settings[*nth].detects_in;
        let recommended = safe.min_by(|one, other| speed(one).total_cmp(&speed(other)));
        let time = recommended.and_then(|nth| settings[nth].detection_time.as_ref());
        let mut advice = Self {
            nodes: trial.cluster.nodes,
            limit,
            recommended,
            agent_configuration: time.map(|it| serde_json::json!({ "detection_time": it })),
            conclusions: Vec::new(),
            settings,
        };
        advice.conclusions = vec![advice.headline()];
        advice.conclusions.extend(advice.doubt());
        for gap in advice.settings.iter().flat_map(|setting| &setting.gaps) {
            if !advice.conclusions.contains(gap) {
                advice.conclusions.push(gap.clone());
            }
        }
        if !is_whole {
            let note = "The search was interrupted, so settings are missing.";
            advice.conclusions.push(note.to_owned());
        }
        advice.conclusions.extend(caveats(trial));
        advice
    }

    pub(crate) fn best(&self) -> Option<&Setting> {
        self.settings.get(self.recommended?)
    }

    fn headline(&self) -> String {
        let limit = self.limit;
        let Some(best) = self.best() else {
            return format!("No setting was shown to stay below {limit} false failures a week.");
        };
        let action = match &best.detection_time {
            Some(time) => format!("Set detection_time to {time}."),
            None => "Keep the current settings.".to_owned(),
        };
        let high = best.found.failures_per_week.high;
        format!(
            "{action} All {} nodes then know of a silent host after about {:.1} s. False failures \
             stay below {} a week, by {}; the goal is {limit}.",
            self.nodes,
            best.detects_in,
            rate(high.max(NEGLIGIBLE)),
            match best.basis {
                Basis::Extrapolated => "extrapolation from near misses",
                Basis::Counted | Basis::Bounded => "count",
            }
        )
    }

    /// Names the faster settings that may be safe too.
    fn doubt(&self) -> Option<String> {
        let fastest = self.best().map_or(f64::MAX, |it| it.detects_in);
        let is_open = |it: &&Setting| {
            it.verdict == Safety::Unknown && !it.is_within && it.detects_in < fastest
        };
        let names = Vec::from_iter(self.settings.iter().filter(is_open).map(Setting::name));
        (!names.is_empty()).then(|| {
            format!(
                "The simulation cannot tell whether these are safe: {}. A higher --effort narrows \
                 their bounds.",
                names.join(", ")
            )
        })
    }

    pub(crate) fn text(&self) -> String {
        let mut text = table(SETTING_HEADS, self.settings.iter().map(Setting::cells));
        if let Some(best) = self.best() {
            text += &format!("\nbehind the figure for {}:\n", best.name());
            text += &table(CAUSE_HEADS, best.cause_rows());
        }
        text += &format!(
            "\n{}\n\n{}\n",
            METHOD.join("\n"),
            self.conclusions.join("\n")
        );
        if let Some(configuration) = &self.agent_configuration {
            text +=
                &format!("\nAdd this to the configuration of every agent:\n{configuration:#}\n");
        }
        text
    }
}

/// Returns what the scenario does not tell.
fn caveats(trial: &Trial) -> Vec<String> {
    let mut all = Vec::new();
    if !has_recurring_faults(trial) {
        let note = "No node pauses in this scenario, but real ones do. Add the longest pause that you \
                    expect, such as --pauses 3s.";
        all.push(note.to_owned());
    }
    let once = left_out(trial);
    if !once.is_empty() {
        let once = once.join(", ");
        all.push(format!(
            "These faults have no `recur`, and were left out: {once}."
        ));
    }
    all
}

fn rate_cells(bounds: Bounds, basis: Basis) -> [String; 3] {
    let (estimate, basis) = match basis {
        Basis::Counted => (rate(bounds.estimate), "counted"),
        Basis::Extrapolated => (rate(bounds.estimate), "extrapolated"),
        Basis::Bounded => ("none seen".to_owned(), "bounded"),
    };
    [estimate, interval(bounds), basis.to_owned()]
}

fn interval(bounds: Bounds) -> String {
    match bounds.low < NEGLIGIBLE {
        true => format!("below {}", rate(bounds.high.max(NEGLIGIBLE))),
        false => format!("{} to {}", rate(bounds.low), rate(bounds.high)),
    }
}

/// Formats a rate with two significant digits.
pub(crate) fn rate(value: f64) -> String {
    if value < NEGLIGIBLE {
        return format!("< {NEGLIGIBLE}");
    }
    let exponent = value.log10().floor() as i32 - 1;
    let unit = 10_f64.powi(exponent);
    let decimals = usize::try_from(-exponent).unwrap_or(0);
    let text = format!("{:.decimals$}", (value / unit).round() * unit);
    match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text,
    }
}
