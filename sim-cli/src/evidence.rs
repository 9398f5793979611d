//! What explains one run: the recordings of its world, and further runs that find its cause.

use serf_sim::World;
use serf_sim::check::Check;
use serf_sim::chronicle::{Chain, Chronicle, Volume, Volumes};
use serf_sim::scenario::model::{Impact, Needs, Side};
use serf_sim::scenario::{Report, Trial};
use serf_sim_report::withheld::Withheld;
use serf_sim_report::{Page, sides};

use crate::failure::Failed;
use crate::interrupt;

/// What is kept of a world, so that only one is in memory at a time.
pub(crate) struct Evidence {
    chronicle: Option<Chronicle>,
    volumes: Option<Volumes>,
    pub(crate) sides: Vec<Side>,
    chain: Option<Chain>,
    needs: Option<Needs>,
    /// The traffic behind a failure that is about too much of it.
    excess: Vec<Volume>,
}

impl Evidence {
    /// Returns the checks that a run needs for the charts of its page.
    pub(crate) fn checks(scenario: &Trial, seed: u64) -> Vec<Box<dyn Check>> {
        let model = scenario.model();
        vec![
            Box::new(Chronicle::by_zone(&model.zones())),
            Box::new(model.volumes(seed)),
        ]
    }

    pub(crate) fn of(scenario: &Trial, report: &Report, mut world: World) -> Self {
        let model = scenario.model();
        let goes_on = &mut || !interrupt::requested();
        let chronicle = world.take_check();
        let volumes = world.take_check();
        let sides = Impact::sides(&world);
        let chain = model.explain(report, world, goes_on);
        Self {
            chronicle,
            volumes,
            sides,
            needs: model.needs(report, goes_on),
            excess: model.excess_traffic(report, chain.as_ref(), goes_on),
            chain,
        }
    }

    /// Explains the run, if it failed. `arguments` select its scenario.
    pub(crate) fn failed(&self, trial: &Trial, report: &Report, arguments: &str) -> Option<Failed> {
        let failed = Failed::of(trial, report, arguments)?;
        let failed = failed
            .with_chain(trial, report, self.chain.as_ref())
            .with_traffic(&self.excess);
        Some(match &self.needs {
            Some(needs) => failed.with_needs(trial, report, needs),
            None => failed,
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
        page.needs = self.needs.as_ref();
        page.volumes = self.volumes.as_ref();
        let withheld = Withheld::of(&scenario.model());
        page.sections
            .push(sides::html_without(&self.sides, &withheld));
        let touching = self.chain.as_ref().map(|chain| chain.faults.clone());
        let needed = self.needs.as_ref().map(|needs| needs.faults.clone());
        if let Some(faults) = needed.or(touching.filter(|faults| !faults.is_empty())) {
            page.blamed = faults;
        }
        page
    }
}
