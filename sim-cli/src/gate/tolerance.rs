//! `--tolerance`: which statistics are judged, and how strictly.

use serf_sim::scenario::Judging;
use serf_sim_report::table::{heading, is_named, is_of_sides};

use super::baseline::Entry;
use super::decision::Rule;
use crate::BadInput;

/// The tolerance of a statistic that fails only if it is clearly worse.
const DEFAULT: f64 = 0.1;

#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Tolerances {
    /// Pass only if times and traffic are shown to be at most this much worse, such as `10%`.
    /// With `converged=10%`, judge only the statistics that have those words in their name
    #[arg(long = "tolerance", value_name = "[WORDS=]PERCENT", value_parser = Tolerance::parse)]
    all: Vec<Tolerance>,
}

#[derive(Debug, Clone)]
struct Tolerance {
    words: Option<String>,
    share: f64,
}

impl Tolerance {
    fn parse(text: &str) -> Result<Self, String> {
        let (words, percent) = match text.rsplit_once('=') {
            Some((words, percent)) => (Some(words.trim().to_owned()), percent),
            None => (None, text),
        };
        let percent = percent.trim().strip_suffix('%');
        let percent = percent.and_then(|it| it.trim().parse::<f64>().ok());
        let share = percent.filter(|it| (0.1..=10_000.0).contains(it));
        let share = share.ok_or("expected 0.1% to 10000%, such as 10% or converged=10%")? / 100.0;
        Ok(Self { words, share })
    }

    fn names(&self, statistic: &str) -> bool {
        self.words
            .as_ref()
            .is_some_and(|it| is_named(statistic, it))
    }
}

impl Tolerances {
    pub(crate) fn are_given(&self) -> bool {
        !self.all.is_empty()
    }

    /// Refuses words that select none of the statistics.
    pub(super) fn check<'a>(
        &self,
        statistics: impl Iterator<Item = &'a String> + Clone,
    ) -> Result<(), BadInput> {
        let mut unknown = self.all.iter();
        let unknown = unknown.find_map(|it| {
            let is_known = statistics.clone().any(|name| it.names(name));
            it.words.as_ref().filter(|_| !is_known)
        });
        unknown.map_or(Ok(()), |words| {
            let all = Vec::from_iter(statistics.map(|it| heading(it))).join("; ");
            Err(BadInput(format!(
                "--tolerance names {words:?}, which matches none of: {all}"
            )))
        })
    }

    /// Returns how a statistic is judged, if it is.
    pub(super) fn rule(&self, statistic: &str, before: &Entry) -> Option<Rule> {
        let judging = Judging::of(statistic);
        // A time that most seeds lack is a rare event.
        let needs_proof = judging.needs_proof && before.seeds >= before.missing;
        let named = self.all.iter().rfind(|it| it.names(statistic));
        let general = self.all.iter().rfind(|it| it.words.is_none());
        // Words such as `event` also select percentiles, which no number of seeds may decide.
        let (tolerance, strict) = match (named, general) {
            (Some(named), _) => (
                named.share,
                !statistic.contains("[s], ") && !is_of_sides(statistic),
            ),
            (None, Some(general)) => (general.share, needs_proof),
            (None, None) if self.are_given() => return None,
            (None, None) => (DEFAULT, false),
        };
        Some(Rule {
            tolerance,
            floor: judging.floor,
            strict,
        })
    }
}
