//! `run --report`: a self-contained HTML report with inline SVG, in the reader's colour scheme.

mod chains;
pub(crate) mod chart;
mod heat;
mod panels;
pub(crate) mod scale;
mod story;
pub(crate) mod svg;
mod timeline;

use serf_sim::chronicle::Chronicle;
use serf_sim::scenario::{Report, TAIL, Trial};

use crate::beside::{Beside, caveat};
use crate::distribution::percentile;
use crate::harm;
use crate::table::{TOO_FEW, heading, number, rank, seconds};

pub(crate) use panels::Variation;

/// The inputs of a report.
pub(crate) struct Page<'a> {
    /// The name of the scenario or its file.
    pub(crate) name: &'a str,
    pub(crate) scenario: &'a Trial,
    pub(crate) report: &'a Report,
    pub(crate) chronicle: &'a Chronicle,
    /// The command that reproduces the run.
    pub(crate) repeat: &'a str,
    pub(crate) beside: Option<&'a Beside>,
}

pub(crate) const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = include_str!("hover.js");

impl Page<'_> {
    pub(crate) fn html(&self) -> String {
        let body = [
            self.head(),
            self.harms(),
            self.required(),
            self.numbers(),
            self.beside(),
            self.times(),
            timeline::faults(self),
            panels::all(self),
            heat::maps(self),
            chains::all(self),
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

    /// Returns the time range to show.
    fn span(&self) -> (f64, f64) {
        let end = self.time(self.report.simulated);
        (self.time(0.0), end.max(1.0))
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
        let mut remarks = Vec::from_iter(self.scenario.overrun().into_iter().chain(missed));
        remarks.extend(caveat(self.scenario, self.beside).map(str::to_owned));
        let list = |title: &str, lines: &[String]| {
            let items =
                String::from_iter(lines.iter().map(|it| format!("<li>{}</li>", escaped(it))));
            match lines.is_empty() {
                true => items,
                false => {
                    format!("<figure class=\"wide\"><h2>{title}</h2><ul>{items}</ul></figure>\n")
                }
            }
        };
        list("Users would have noticed", &harm::of_run(self.report))
            + &list("What happened", &story::sentences(self))
            + &list("Remarks", &remarks)
    }

    /// Renders the requirements of a successful run.
    fn required(&self) -> String {
        if !self.report.held() {
            return String::new();
        }
        let required = self.scenario.required(self.report).into_iter();
        let rows = required.map(|it| row(&heading(&it.what), &escaped(&it.found)));
        let rows: String = rows.collect();
        format!(
            "<figure class=\"wide\"><h2>Requirements and results</h2>\n<table \
             class=\"required\">\n{rows}</table></figure>\n"
        )
    }

    /// Renders the same statistics as the terminal.
    fn numbers(&self) -> String {
        let mut totals = self.report.totals();
        totals.sort_by_key(|it| rank(it.0));
        let tiles: String = totals
            .into_iter()
            .map(|(name, value)| {
                let name = &*heading(name);
                let (name, unit) = match name.strip_suffix(" [s]") {
                    Some(name) => (name, " s"),
                    None => (name, ""),
                };
                format!(
                    "<div><dt>{}</dt><dd>{}<small>{unit}</small></dd></div>\n",
                    escaped(name),
                    number(value)
                )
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
            grid(["", "this run", &beside.label], beside.rows(self.report))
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
                let tally = tally.map(|(what, n)| format!("{} {}", grouped(*n), escaped(what)));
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

/// Renders a table row. `value` is HTML.
fn row(name: &str, value: &str) -> String {
    format!("<tr><td>{}</td><td>{value}</td></tr>\n", escaped(name))
}

/// Renders a table of plain text.
pub(crate) fn grid<'a>(
    heads: impl IntoIterator<Item = &'a str>,
    rows: impl IntoIterator<Item = Vec<String>>,
) -> String {
    let cell = |tag: &str, text: &str| format!("<{tag}>{}</{tag}>", escaped(text));
    let heads = String::from_iter(heads.into_iter().map(|it| cell("th", it)));
    let rows = rows.into_iter().map(|row| {
        let cells = String::from_iter(row.iter().map(|it| cell("td", it)));
        format!("<tr>{cells}</tr>\n")
    });
    let rows = String::from_iter(rows);
    format!("<div class=\"scrolls\"><table>\n<tr>{heads}</tr>\n{rows}</table></div>\n")
}

/// Wraps `body` in an HTML document.
pub(crate) fn shell(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n\
         <title>{} – serf-sim</title>\n<style>\n{STYLE}</style>\n</head>\n\
         <body>\n<main>\n{body}</main>\n<div id=\"tip\" hidden></div>\n\
         <script>\n{SCRIPT}</script>\n</body>\n</html>\n",
        escaped(title)
    )
}

/// Samples by name.
pub(crate) type Samples<'a> = Vec<(String, &'a [f64])>;

/// Renders a page of latency distributions, one per title, with one line per name.
pub(crate) fn distributions(title: &str, charts: &[(&str, Samples<'_>)]) -> String {
    let charts: String = charts
        .iter()
        .map(|(title, lines)| panels::distributions(title, lines))
        .collect();
    let body = format!("<header><h1>{}</h1></header>\n{charts}", escaped(title));
    shell(title, &body)
}

/// Renders a page with one chart per variation.
pub(crate) fn variations(title: &str, all: &[Variation]) -> String {
    let charts: String = all.iter().map(panels::variation).collect();
    let title = escaped(title);
    let body = format!(
        "<header><h1>{title}</h1></header>\n<section class=\"pair\">\n{charts}</section>\n"
    );
    shell("sweep", &body)
}

/// Escapes text for HTML.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

/// Formats an integer with thin spaces between thousands.
fn grouped(n: u64) -> String {
    let digits = n.to_string();
    let mut out = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            out.push('\u{202f}');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_grouped_and_markup_is_escaped() {
        assert_eq!(grouped(7), "7");
        assert_eq!(grouped(1_234_567), "1\u{202f}234\u{202f}567");
        assert_eq!(escaped("<a b=\"c\">&"), "&lt;a b=&quot;c&quot;&gt;&amp;");
    }
}
