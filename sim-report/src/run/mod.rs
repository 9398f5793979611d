//! `run --report`: a self-contained HTML report with inline SVG, in the reader's colour scheme.

mod diagram;
mod heat;
mod incidents;
mod panels;
mod story;
mod timeline;
mod volumes;
mod zoom;

use std::sync::LazyLock;

use serf_sim::chronicle::{Chain, Chronicle, Volumes};
use serf_sim::scenario::model::{Model, Needs};
use serf_sim::scenario::{Report, TAIL, Trial};

use crate::beside::{Beside, caveats};
use crate::harm;
use crate::html::{escaped, grid, grouped, list, row, shell};
use crate::table::{TOO_FEW, heading, is_of_sides, number, percentile, rank, seconds};
use crate::withheld::{WITHHELD, Withheld, required};

pub use panels::Variation;
pub use zoom::Zoom;

/// The report of one run.
pub struct Page<'a> {
    name: &'a str,
    scenario: Model,
    withheld: Withheld,
    report: &'a Report,
    chronicle: &'a Chronicle,
    repeat: &'a str,
    /// A second run to compare it with.
    pub beside: Option<&'a Beside>,
    /// The messages behind the failure.
    pub chain: Option<&'a Chain>,
    /// What the failure needs.
    pub needs: Option<&'a Needs>,
    /// The traffic by kind.
    pub volumes: Option<&'a Volumes>,
    /// Further figures in HTML, which follow the charts.
    pub sections: Vec<String>,
    /// Figures in HTML that come before the statistics.
    pub lead: String,
    /// The indices of the faults behind the failure, which the timeline always shows. By default they are
    /// [the suspects](Model::suspects).
    pub blamed: Vec<usize>,
    /// A part of the run to show in more detail.
    pub zoom: Option<&'a Zoom>,
    /// The times to show, if not the whole run.
    period: Option<(f64, f64)>,
}

impl<'a> Page<'a> {
    /// Creates the report of the scenario `name`. `repeat` is the command that reproduces the run.
    /// Without a chronicle, it has no charts.
    pub fn new(
        name: &'a str,
        scenario: &'a Trial,
        report: &'a Report,
        chronicle: Option<&'a Chronicle>,
        repeat: &'a str,
    ) -> Self {
        static EMPTY: LazyLock<Chronicle> = LazyLock::new(Chronicle::default);
        let scenario = scenario.model();
        Self {
            name,
            blamed: scenario.suspects(report),
            withheld: Withheld::of(&scenario),
            scenario,
            report,
            chronicle: chronicle.unwrap_or(&EMPTY),
            repeat,
            beside: None,
            chain: None,
            needs: None,
            volumes: None,
            sections: Vec::new(),
            lead: String::new(),
            zoom: None,
            period: None,
        }
    }

    /// Renders the whole document.
    pub fn html(&self) -> String {
        let body = [
            self.head(),
            story::needs(self),
            self.chain
                .map_or_else(String::new, |chain| diagram::messages(self, chain)),
            self.lead.clone(),
            zoom::section(self),
            self.harms(),
            self.required(),
            self.numbers(),
            self.beside(),
            self.times(),
            timeline::faults(self),
            panels::all(self),
            volumes::all(self),
            heat::maps(self),
            self.sections.concat(),
            incidents::all(self),
            self.faults(),
            self.checks(),
            self.source(),
        ]
        .concat();
        shell(&format!("{}, seed {}", self.name, self.report.seed), &body)
    }

    /// Converts a time to seconds on the scenario's clock.
    fn time(&self, at: f64) -> f64 {
        at - self.report.began_at
    }

    /// Returns the moment of the failure on the scenario's clock.
    fn failed_at(&self) -> Option<f64> {
        let at = self.time(self.report.failure.as_ref()?.at);
        let is_shown = self
            .period
            .is_none_or(|(from, until)| (from..=until).contains(&at));
        is_shown.then_some(at)
    }

    /// Returns the time range to show.
    fn span(&self) -> (f64, f64) {
        let end = self.time(self.report.simulated);
        self.period.unwrap_or((self.time(0.0), end.max(1.0)))
    }

    fn head(&self) -> String {
        let report = self.report;
        let (class, verdict) = match (&report.failure, report.stopped) {
            (Some(_), _) => ("failed", "failed"),
            (None, true) => ("stopped", "stopped early"),
            (None, false) => ("held", "passed"),
        };
        let wrong = report.failure.as_ref().map_or_else(String::new, |wrong| {
            let here = match report.began_at > 0.0 {
                true => format!(", {:.3} s after all had joined", self.time(wrong.at)),
                false => String::new(),
            };
            format!(
                "<p class=\"wrong\"><b>{}</b> did not hold at {:.3} s{here}: {}</p>\n",
                escaped(&heading(&wrong.expected)),
                wrong.at,
                escaped(&wrong.found)
            )
        });
        format!(
            "<header>\n<h1>{} <span class=\"verdict {class}\">{verdict}</span></h1>\n\
             <p class=\"about\">{}</p>\n{wrong}\
             <p class=\"fine\">{} nodes · seed {} · {} simulated seconds · trace {}</p>\n\
             <p class=\"fine\"><code>{}</code></p>\n</header>\n",
            escaped(self.name),
            escaped(&report.about),
            report.nodes,
            report.seed,
            number(report.simulated.round()),
            escaped(&report.trace),
            escaped(self.repeat),
        )
    }

    /// Renders what users would have suffered, and what the run did otherwise than its scenario says.
    fn harms(&self) -> String {
        let mut missed = self.scenario.missed(self.report);
        missed.retain(|_| self.report.held());
        let missed = missed.iter().map(|it| format!("{it} did not happen"));
        let mut remarks = Vec::from_iter(self.scenario.warnings().into_iter().chain(missed));
        remarks.extend(caveats(&self.scenario, self.report, self.beside));
        if self.withheld.any() {
            remarks
                .push("The charts of agreement and of failed nodes are withheld too.".to_owned());
        }
        list(
            "Users would have noticed",
            &harm::of_run_without(self.report, &self.withheld),
        ) + &list("What happened", &story::sentences(self))
            + &list("Remarks", &remarks)
            + &list(
                "Not carried over from the real cluster",
                &self.scenario.wording.not_carried_over,
            )
    }

    /// Renders the requirements of a run, each with its verdict.
    fn required(&self) -> String {
        if self.report.stopped {
            return String::new();
        }
        let all = required(&self.scenario, self.report).into_iter();
        let rows = all.map(|it| row(&heading(&it.what), &escaped(&it.found)));
        let rows: String = rows.collect();
        format!(
            "<figure class=\"wide\"><h2>Requirements and results</h2>\n<table \
             class=\"required\">\n{rows}</table></figure>\n"
        )
    }

    /// Renders the same statistics as the terminal.
    fn numbers(&self) -> String {
        let mut totals = self.report.totals();
        totals.retain(|(name, _)| !is_of_sides(name));
        totals.sort_by_key(|it| rank(it.0));
        let tiles: String = totals
            .into_iter()
            .map(|(name, value)| {
                let is_withheld = self.withheld.has(name);
                let name = &*heading(name);
                let (name, unit) = match name.strip_suffix(" [s]") {
                    Some(name) => (name, " s"),
                    None => (name, ""),
                };
                let value = match is_withheld {
                    true => format!("<small>{WITHHELD}</small>"),
                    false => format!("{}<small>{unit}</small>", number(value)),
                };
                format!("<div><dt>{}</dt><dd>{value}</dd></div>\n", escaped(name))
            })
            .collect();
        format!("<dl class=\"tiles\">\n{tiles}</dl>\n")
    }

    /// Renders the statistics of both runs, if there is a second one.
    fn beside(&self) -> String {
        let Some(beside) = self.beside else {
            return String::new();
        };
        format!(
            "<figure class=\"wide\"><h2>Beside {}</h2>\n<p class=\"note\">The same scenario and \
             seed, also simulated. The rest of this page shows only the first run.</p>\n{}</figure>\n",
            escaped(&beside.label),
            grid(
                ["", "this run", &beside.label],
                beside.rows_without(self.report, &self.withheld)
            )
        )
    }

    /// Renders the latency percentiles.
    fn times(&self) -> String {
        let times = self.report.times().into_iter();
        let rows: String = times
            .filter(|(_, times)| !times.is_empty())
            .map(|(name, times)| {
                let tail = TAIL.iter().map(|(_, share)| percentile(times, *share));
                let cells: String = tail.map(|it| format!("<td>{}</td>", seconds(it))).collect();
                let count = grouped(times.len() as u64);
                format!("<tr><td>{name}</td><td>{count}</td>{cells}</tr>\n")
            })
            .collect();
        if rows.is_empty() {
            return rows;
        }
        let heads: String = TAIL
            .iter()
            .map(|(name, _)| format!("<th>{name}</th>"))
            .collect();
        format!(
            "<figure class=\"wide\"><h2>Latencies</h2>\n<p class=\"note\">Only of the crashes that \
             were noticed, the events that reached all nodes, and the queries that were answered. \
             {TOO_FEW}</p>\n<table \
             class=\"times\">\n<tr><th></th><th>samples</th>{heads}</tr>\n{rows}</table></figure>\n"
        )
    }

    fn faults(&self) -> String {
        if self.report.faults.is_empty() {
            return String::new();
        }
        let faults = self.report.faults.iter();
        let faults = faults.map(|(name, n)| row(&name.replace('_', " "), &grouped(*n)));
        let faults: String = faults.collect();
        format!(
            "<figure class=\"wide\"><h2>Injected \
             faults</h2>\n<table>\n{faults}</table></figure>\n"
        )
    }

    /// Renders the counters of the checks.
    fn checks(&self) -> String {
        let checks = self.report.checks.iter();
        let rows: String = checks
            .map(|(check, tally)| {
                let tally = tally.iter();
                let tally = tally.map(|(what, n)| {
                    let count = self.withheld.cell(what, grouped(*n));
                    format!("{count} {}", escaped(what))
                });
                let counts = tally.collect::<Vec<_>>().join("<br>");
                row(&heading(check), &heading(&counts))
            })
            .collect();
        format!("<details><summary>Check counters</summary>\n<table>\n{rows}</table></details>\n")
    }

    fn source(&self) -> String {
        format!(
            "<details><summary>The scenario</summary>\n<pre>{}</pre></details>\n",
            escaped(&self.scenario.to_toml())
        )
    }
}

/// Samples by name.
pub type Samples<'a> = Vec<(String, &'a [f64])>;

/// Renders a page of latency distributions, one per title, with one line per name.
pub fn distributions(title: &str, charts: &[(&str, Samples<'_>)]) -> String {
    distributions_with_remarks(title, charts, &[])
}

/// Like [`distributions`], with a list of remarks below the charts.
pub fn distributions_with_remarks(
    title: &str,
    charts: &[(&str, Samples<'_>)],
    remarks: &[String],
) -> String {
    let charts: String = charts
        .iter()
        .map(|(title, lines)| panels::distributions(title, lines))
        .collect();
    let remarks = list("Remarks", remarks);
    let body = format!(
        "<header><h1>{}</h1></header>\n{charts}{remarks}",
        escaped(title)
    );
    shell(title, &body)
}

/// Renders a page with one chart per variation.
pub fn variations(title: &str, all: &[Variation]) -> String {
    let charts: String = all.iter().map(panels::variation).collect();
    let title = escaped(title);
    let body = format!(
        "<header><h1>{title}</h1></header>\n<section class=\"pair\">\n{charts}</section>\n"
    );
    shell("sweep", &body)
}
