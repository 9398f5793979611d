//! What explains one run: the recordings of its world, and further runs that find its cause.

use serf_sim::World;
use serf_sim::check::Check;
use serf_sim::chronicle::{Chain, Chronicle};
use serf_sim::scenario::model::{Impact, Side};
use serf_sim::scenario::{Report, Trial};
use serf_sim_report::withheld::Withheld;
use serf_sim_report::{Page, sides};

use crate::failure::Failed;
use crate::interrupt;

/// What is kept of a world, so that only one is in memory at a time.
pub(crate) struct Evidence {
    chronicle: Option<Chronicle>,
    pub(crate) sides: Vec<Side>,
    chain: Option<Chain>,
    /// The faults that a failure without a chain needs, if they were found.
    causes: Option<Vec<usize>>,
}

impl Evidence {
    /// Returns the check that a run needs for the charts of its page.
    pub(crate) fn check(scenario: &Trial) -> Box<dyn Check> {
        Box::new(Chronicle::by_zone(&scenario.model().zones()))
    }

    pub(crate) fn of(scenario: &Trial, report: &Report, mut world: World) -> Self {
        let model = scenario.model();
        let goes_on = &mut || !interrupt::requested();
        let chronicle = world.take_check();
        let sides = Impact::sides(&world);
        let chain = model.explain(report, world, goes_on);
        let is_unexplained = report.failure.is_some() && chain.is_none();
        Self {
            chronicle,
            sides,
            chain,
            causes: is_unexplained
                .then(|| model.causes(report, goes_on))
                .flatten(),
        }
    }

    /// Explains the run, if it failed. `arguments` select its scenario.
    pub(crate) fn failed(&self, trial: &Trial, report: &Report, arguments: &str) -> Option<Failed> {
        let failed = Failed::of(trial, report, arguments)?;
        Some(match &self.causes {
            Some(causes) => failed.with_causes(trial, report, causes),
            None => failed.with_chain(trial, report, self.chain.as_ref()),
        })
    }

    /// Returns the report of the run. `repeat` is the command that reproduces it.
    pub(crate) fn page<'a>(
        &'a self,
        name: &'a str,
        scenario: &'a Trial,
        report: &'a Report,
        repeat: &'a str,
    ) -> Page<'a> {
        let mut page = Page::new(name, scenario, report, self.chronicle.as_ref(), repeat);
        page.chain = self.chain.as_ref();
        let withheld = Withheld::of(&scenario.model());
        page.sections
            .push(sides::html_without(&self.sides, &withheld));
        let touching = self.chain.as_ref().map(|chain| chain.faults.clone());
        if let Some(faults) = self.causes.clone().or(touching) {
            page.blamed = faults;
        }
        page
    }
}
