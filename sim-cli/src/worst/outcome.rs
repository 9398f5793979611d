//! The result of a search: its verdict, its table, its scenario file and its report.

use serde::Serialize;
use serf_sim::scenario::model::Model;
use serf_sim::scenario::worst::{Among, Figure, Goal, Reading, Search};
use serf_sim::scenario::{Trial, Wrong};
use serf_sim_report::beside::Beside;
use serf_sim_report::chart::{Axis, Chart, Line};
use serf_sim_report::html::{figure, grid, list};
use serf_sim_report::table::{number, table};

use super::Args;
use crate::evidence::Evidence;
use crate::failure::{Failed, describe};
use crate::output::print_json;
use crate::run::watched;
use crate::source::{quoted, write};
use crate::{BadInput, Verdict, interrupt};

const HEADS: [&str; 3] = ["", "calm", "with the faults"];

/// A figure of one scenario.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct Readings {
    own_seed: Option<Reading>,
    median_of_other_seeds: Option<Reading>,
    most_of_other_seeds: Option<Reading>,
}

impl Readings {
    pub(super) fn new(own_seed: Option<Reading>, others: impl Iterator<Item = Reading>) -> Self {
        let mut others = Vec::from_iter(others);
        others.sort_by(Reading::compare);
        Self {
            own_seed,
            median_of_other_seeds: others.get(others.len() / 2).copied(),
            most_of_other_seeds: others.last().copied(),
        }
    }

    fn all(&self) -> [Option<Reading>; 3] {
        [
            self.own_seed,
            self.median_of_other_seeds,
            self.most_of_other_seeds,
        ]
    }
}

/// What a search has found.
pub(super) struct Outcome<'a> {
    args: &'a Args,
    goal: Goal,
    search: &'a Search,
    calm: Model,
    worst: Model,
    /// Those of the calm scenario, and of the worst. They are empty after an interruption.
    readings: (Readings, Readings),
}

/// The JSON output.
#[derive(Serialize)]
struct Stored<'a> {
    version: &'static str,
    verdict: &'static str,
    figure: String,
    tried: usize,
    limit: Option<f64>,
    /// The worst reading of any run.
    most: Reading,
    calm: Readings,
    worst: Readings,
    /// Each reading that was the worst until then, after its number of tries.
    records: &'a [(usize, Reading)],
    /// The check or the expectation that the worst scenario fails.
    failure: Option<&'a Failed>,
    scenario: String,
}

/// Formats a reading with its unit.
pub(super) fn shown(figure: Figure, reading: Reading) -> String {
    let value = number(reading.value) + unit(figure);
    if reading.is_open {
        format!("over {value}")
    } else {
        value
    }
}

fn unit(figure: Figure) -> &'static str {
    match figure {
        Figure::FalseFailures => "",
        Figure::Traffic => " B/s",
        _ => " s",
    }
}

impl<'a> Outcome<'a> {
    pub(super) fn new(
        args: &'a Args,
        goal: Goal,
        search: &'a Search,
        (calm, worst): (Model, Model),
        readings: Option<(Readings, Readings)>,
    ) -> Self {
        Self {
            args,
            goal,
            search,
            calm,
            worst,
            readings: readings.unwrap_or_default(),
        }
    }

    /// Writes the files, runs the worst scenario with its checks and expectations, and prints the result.
    pub(super) fn conclude(mut self) -> Result<Verdict, BadInput> {
        let Some(most) = self.most() else {
            return self.nothing_measured();
        };
        let own = self.readings.1.own_seed.unwrap_or(most);
        self.worst.about = format!(
            "{}: {}, from `serf-sim worst{}`",
            self.title(),
            shown(self.goal.figure, own),
            self.args.source.arguments()
        );
        if let Some(path) = self.args.out() {
            write(path, &self.worst.to_toml())?;
        }
        let trial = Trial::from(self.worst.clone());
        let checks = self
            .args
            .report
            .iter()
            .flat_map(|_| Evidence::checks(&trial, trial.seed))
            .collect();
        let (report, world) = watched(&trial, trial.seed, checks);
        let evidence = Evidence::of(&trial, &report, world);
        let arguments = match self.args.out() {
            Some(path) => format!(" {}", quoted(path)),
            None => self.args.source.arguments(),
        };
        let failed = evidence.failed(&trial, &report, &arguments);

        let is_short = self.search.tried() < self.args.tries && !interrupt::requested();
        let verdict = Verdict::of(failed.is_none() && self.unmet_limit(most, is_short).is_none());
        let added = self.worst.faults.iter();
        let faults = Vec::from_iter(added.map(|fault| describe(fault, &self.worst, &report)));
        if self.args.json {
            print_json(&self.stored(verdict, most, failed.as_ref()));
        } else {
            self.print(most, &faults);
        }
        self.remark(most, is_short);
        if let Some(failed) = &failed {
            errln!("the worst scenario also FAILED {failed}");
        }
        if let Some(path) = &self.args.report {
            let scenario = Trial::from(self.calm.clone());
            let beside = Beside {
                label: "the calm run".to_owned(),
                arguments: String::new(),
                report: watched(&scenario, scenario.seed, Vec::new()).0,
                scenario,
            };
            let repeat = format!("serf-sim run{arguments}");
            // The page has the verdict of the command.
            let mut report = report;
            report.stopped |= interrupt::requested();
            let at = report.simulated;
            if let Some(wrong) = self.unmet_limit(most, is_short) {
                report.overrule(Wrong { at, ..wrong });
            }
            let mut page = evidence.page("The worst case", &trial, &report, &repeat);
            page.beside = Some(&beside);
            page.lead = self.html(most, &faults);
            write(path, &page.html())?;
        }
        Ok(verdict)
    }

    /// Returns the worst reading of any run. A search without one has shown nothing, whatever the calm run had.
    fn most(&self) -> Option<Reading> {
        let record = self.search.records().last().map(|(_, reading)| *reading);
        if record.is_none() && self.args.tries > 0 {
            return None;
        }
        let (calm, worst) = self.readings;
        let all = [record].into_iter().chain(calm.all()).chain(worst.all());
        all.flatten().max_by(Reading::compare)
    }

    fn nothing_measured(&self) -> Result<Verdict, BadInput> {
        if interrupt::requested() {
            return Ok(Verdict::Passed);
        }
        if self.search.tried() == 0 && self.args.tries > 0 {
            errln!("the time ran out before the first tries had ended: raise --budget");
            return Ok(Verdict::Failed);
        }
        Err(BadInput(format!(
            "no run had anything to measure for {}. The nodes must join, and with `--among untouched` \
             the faults must leave some alone: a link touches all nodes of both its zones",
            self.title().to_lowercase()
        )))
    }

    fn title(&self) -> String {
        let figure = match self.goal.figure {
            Figure::Convergence => "Convergence",
            Figure::Detection => "Detection",
            Figure::EventLatency => "Event latency",
            Figure::FalseFailures => "False failures",
            Figure::Traffic => "Traffic",
        };
        match self.goal.among {
            Among::All => format!("{figure} among all nodes"),
            Among::Untouched => format!("{figure} among untouched nodes"),
        }
    }

    fn summary(&self, most: Reading) -> String {
        let most = shown(self.goal.figure, most);
        match self.search.tried() {
            0 => format!("{most} at worst, without added faults"),
            tried => format!(
                "{most} at worst, in {tried} tries with faults on {}",
                self.goal.budget
            ),
        }
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let names = [
            format!("seed {}", self.worst.seed),
            format!("median of {} other seeds", super::OTHER_SEEDS),
            "worst of those".to_owned(),
        ];
        let cell = |reading: Option<Reading>| {
            reading.map_or_else(|| "-".to_owned(), |it| shown(self.goal.figure, it))
        };
        let columns = self.readings.0.all().into_iter().zip(self.readings.1.all());
        let rows = names.into_iter().zip(columns);
        Vec::from_iter(rows.map(|(name, (calm, worst))| vec![name, cell(calm), cell(worst)]))
    }

    fn print(&self, most: Reading, faults: &[String]) {
        outln!("{}: {}\n", self.title(), self.summary(most));
        if self.search.tried() == 0 {
            let rows = self.rows().into_iter().map(|row| row[..2].to_vec());
            return out!("{}", table(["", "as it is"], rows));
        }
        outln!("{}", table(HEADS, self.rows()));
        outln!("{} has these faults:", self.args.out().unwrap_or_default());
        for fault in faults {
            outln!("  {fault}");
        }
    }

    /// Says on standard error what limits the result, and why it fails.
    fn remark(&self, most: Reading, is_short: bool) {
        let tried = self.search.tried();
        if tried < self.args.tries {
            errln!(
                "stopped early: {tried} of {} tries; `--tries {tried}` repeats them",
                self.args.tries
            );
        }
        if most.is_open {
            errln!(
                "a run ended before the figure was known, or refused an event: raise `lasts`, or send less"
            );
        }
        if let Some(wrong) = self.unmet_limit(most, is_short) {
            errln!("FAILED: {}: {}", wrong.expected, wrong.found);
        }
    }

    /// Returns why the search has not shown that the figure stays within its limit.
    fn unmet_limit(&self, most: Reading, is_short: bool) -> Option<Wrong> {
        let found = if most.exceeds(self.goal.limit?) {
            format!("a run had {}", shown(self.goal.figure, most))
        } else if is_short {
            "undecided, because a limit needs all tries: raise --budget, or lower --tries"
                .to_owned()
        } else {
            return None;
        };
        Some(Wrong {
            expected: format!("the figure stays within {}", self.args.limit.as_ref()?),
            found,
            at: 0.0,
        })
    }

    fn stored<'b>(
        &'b self,
        verdict: Verdict,
        most: Reading,
        failure: Option<&'b Failed>,
    ) -> Stored<'b> {
        Stored {
            version: serf_core::BUILD,
            verdict: verdict.label(),
            figure: self.title(),
            tried: self.search.tried(),
            limit: self.goal.limit,
            most,
            calm: self.readings.0,
            worst: self.readings.1,
            records: self.search.records(),
            failure,
            scenario: self.worst.to_toml(),
        }
    }

    /// Renders the figure, the faults, and the course of the search.
    fn html(&self, most: Reading, faults: &[String]) -> String {
        let mut note = self.summary(most) + ".";
        if let Some(limit) = &self.args.limit {
            note += &format!(" The limit is {limit}.");
        }
        let html =
            figure(&self.title(), &note, &grid(HEADS, self.rows())) + &list("Its faults", faults);
        let records = self.search.records();
        let Some((_, last)) = records.last() else {
            return html;
        };
        let end = self.search.tried() as f64;
        let points = records.iter().map(|(tried, it)| (*tried as f64, it.value));
        let mut worst = Line::new("worst so far", "b", points.chain([(end, last.value)]));
        worst.steps = true;
        let calm = self.readings.0.own_seed.into_iter();
        let calm = calm.flat_map(|it| [(0.0, it.value), (end, it.value)]);
        let chart = Chart {
            title: "The search",
            note: "A curve that still rises at its end calls for more tries.".to_owned(),
            x: Axis {
                label: "tries",
                high: end,
                ..Axis::default()
            },
            y: Axis {
                label: unit(self.goal.figure).trim(),
                unit: unit(self.goal.figure),
                ..Axis::default()
            },
            lines: vec![Line::new("calm", "faint solid", calm), worst],
            wide: true,
            ..Chart::default()
        };
        html + &chart.html()
    }
}
