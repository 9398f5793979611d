//! The report's line charts: events, crashes, convergence and traffic.

use serf_sim::chronicle::{Sample, Spread};
use serf_sim::scenario::quantile;

use super::Page;
use crate::chart::scale::TIMES;
use crate::chart::{Axis, Chart, Line, shown};
use crate::table::{counted, number, percentile, resolves};

/// Returns a percentage axis.
fn share(label: &str) -> Axis<'_> {
    Axis {
        label,
        unit: " %",
        low: 0.0,
        high: 100.0,
        steps: &[25.0],
        ..Axis::default()
    }
}

/// Returns an axis that starts at zero.
pub(super) fn values(label: &str) -> Axis<'_> {
    Axis {
        label,
        ..Axis::default()
    }
}

fn seconds(label: &str, high: f64) -> Axis<'_> {
    Axis {
        label,
        unit: " s",
        low: 0.0,
        high: if high > 0.0 { high * 1.02 } else { 1.0 },
        steps: TIMES,
        ..Axis::default()
    }
}

/// Renders the charts that have data, two per row.
pub(super) fn all(page: &Page<'_>) -> String {
    let samples = page.chronicle.samples();
    let bytes = |it: &Sample| (it.bytes, it.most_bytes);
    let datagrams = |it: &Sample| (it.datagrams, it.most_datagrams);
    let charts = [
        agreement(page, samples),
        infection(page),
        detection(page),
        traffic(page, "Bytes sent", "bytes per second", bytes),
        traffic(page, "Datagrams sent", "datagrams per second", datagrams),
    ];
    let mut charts: Vec<Chart<'_>> = charts.into_iter().flatten().collect();
    let halves = charts.iter().filter(|it| !it.wide).count();
    if halves % 2 == 1
        && let Some(first) = charts.iter_mut().find(|it| !it.wide)
    {
        first.wide = true;
    }
    let charts: String = charts.iter().map(Chart::html).collect();
    format!("<section class=\"pair\">\n{charts}</section>\n")
}

/// Renders the agreement and the traffic, which both have the run's time as their axis.
pub(super) fn over_time(page: &Page<'_>) -> String {
    let bytes = |it: &Sample| (it.bytes, it.most_bytes);
    let charts = [
        agreement(page, page.chronicle.samples()),
        traffic(page, "Bytes sent", "bytes per second", bytes),
    ];
    let wide = charts.into_iter().flatten().map(|chart| Chart {
        wide: true,
        ..chart
    });
    wide.map(|chart| chart.html()).collect()
}

pub(super) fn time_label(page: &Page<'_>) -> &'static str {
    match page.scenario.cluster.cold {
        true => "seconds since the start",
        false => "seconds since all had joined",
    }
}

pub(super) fn time_axis<'a>(page: &Page<'_>) -> Axis<'a> {
    let mut axis = seconds(time_label(page), 0.0);
    (axis.low, axis.high) = page.span();
    axis
}

/// Returns one value of each sample over time.
fn sampled(page: &Page<'_>, label: &str, class: &'static str, of: impl Fn(&Sample) -> f64) -> Line {
    let samples = page.chronicle.samples().iter();
    Line::new(label, class, samples.map(|it| (page.time(it.at), of(it))))
}

/// Returns a step function that starts at the origin.
fn steps(label: &str, class: &'static str, points: impl IntoIterator<Item = (f64, f64)>) -> Line {
    let mut line = Line::new(label, class, [(0.0, 0.0)].into_iter().chain(points));
    line.steps = true;
    line
}

pub(super) fn shades(page: &Page<'_>) -> Vec<(f64, f64)> {
    let end = page.report.simulated;
    let cuts = page.chronicle.cuts().iter();
    let (low, high) = page.span();
    cuts.map(|(from, to)| (page.time(*from), page.time(to.unwrap_or(end))))
        .filter(|(from, to)| *from <= high && *to >= low)
        .collect()
}

fn agreement<'a>(page: &Page<'_>, samples: &[Sample]) -> Option<Chart<'a>> {
    let of_all = |count: usize, all: usize| count as f64 / all.max(1) as f64 * 100.0;
    let nodes = page.report.nodes;
    let all_agree = |it: &Sample| it.running == nodes && it.agreeing == nodes;
    if page.withheld.any() || samples.iter().all(all_agree) {
        return None;
    }
    let outcome = match page.report.converged_after {
        Some(after) => format!("All nodes agreed {} s after the last fault.", number(after)),
        None => "They did not all agree between the last fault and the end.".to_owned(),
    };
    let note = format!(
        "A node agrees if it counts as many live members as it can reach, so both sides of a \
         partition can agree. Listed as alive: the running members that the average node has \
         neither marked as failed nor forgotten. {outcome}"
    );
    let listed = |it: &Sample| {
        let lacking: f32 = it.members.iter().map(|cell| cell.wrongly).sum();
        let lacking = f64::from(lacking) / it.members.len().max(1) as f64;
        (of_all(it.running, nodes) - lacking * 100.0).max(0.0)
    };
    Some(Chart {
        title: "Agreement",
        note,
        x: time_axis(page),
        y: share("share of nodes, in per cent"),
        lines: vec![
            sampled(page, "running", "faint solid", |it| {
                of_all(it.running, nodes)
            }),
            sampled(page, "agreeing", "a", |it| of_all(it.agreeing, nodes)),
            sampled(page, "listed as alive", "b", listed),
        ],
        shades: shades(page),
        failed_at: page.failed_at(),
        wide: true,
        ..Chart::default()
    })
}

fn infection<'a>(page: &Page<'_>) -> Option<Chart<'a>> {
    let spreads: Vec<&Spread> = page
        .chronicle
        .spreads()
        .iter()
        .filter(|spread| !spread.told.is_empty())
        .collect();
    if spreads.is_empty() {
        return None;
    }
    // Cap the axis at three times the median, because a partition delays some events until it
    // heals.
    let lasts = spreads.iter().filter_map(|it| it.told.last());
    let lasts: Vec<f64> = lasts.map(|after| f64::from(*after)).collect();
    let slowest = quantile(&lasts, 1.0).unwrap_or_default();
    let longest = slowest.min(quantile(&lasts, 0.5).unwrap_or_default() * 3.0);
    let curve = |spread: &&Spread| {
        let whole = spread.running.max(spread.told.len()).max(1) as f64;
        let told = spread.told.iter().zip(1_u32..);
        let points = told.map(|(after, nth)| (f64::from(*after), f64::from(nth) / whole * 100.0));
        steps("", "faint", points.take_while(|it| it.0 <= longest))
    };
    let mut lines: Vec<Line> = spreads.iter().map(curve).collect();
    // For each share of nodes, the given quantile of the time to reach it. Some events never do.
    let by_then = |events: f64| {
        Vec::from_iter((1..=100).filter_map(|percent| {
            let reached = lines.iter().map(|curve| {
                let mut points = curve.points.iter();
                let first = points.find(|it| it.1 >= f64::from(percent));
                first.map_or(f64::INFINITY, |it| it.0)
            });
            let at = quantile(&reached.collect::<Vec<_>>(), events);
            at.filter(|at| at.is_finite())
                .map(|at| (at, f64::from(percent)))
        }))
    };
    let most = by_then(0.9);
    let median = by_then(0.5);
    if resolves(spreads.len() as u64, 0.9) {
        lines.push(steps("90 %", "a dashed", most));
    }
    lines.push(steps("median", "a", median));
    let note = infection_note(page, spreads.len(), slowest > longest);
    Some(Chart {
        title: "How events spread",
        note,
        x: seconds("seconds since the event was sent", longest),
        y: share("nodes reached, in per cent"),
        lines,
        ..Chart::default()
    })
}

fn infection_note(page: &Page<'_>, drawn: usize, is_cut_off: bool) -> String {
    let count = |what| page.report.tally(what).unwrap_or_default();
    let mut note = match count("events") {
        sent if sent > drawn as u64 => format!("The first {drawn} of {sent} events"),
        _ => counted(drawn, "event"),
    };
    note += ", one thin line each.";
    if is_cut_off {
        note += " The slowest go on beyond the chart.";
    }
    let short = count("events that did not reach everybody");
    if short > 0 {
        note += &format!(" {short} never reached all nodes, and have no time below.");
    }
    let times = [("median", 0.5), ("p99", 0.99), ("maximum", 1.0)].into_iter();
    let times = Vec::from_iter(times.filter_map(|(label, share)| {
        let time = percentile(&page.report.delivered_after, share)?;
        Some(format!("{label} {} s", number(time)))
    }));
    if !times.is_empty() {
        note += &format!(" Time to the last node: {}.", times.join(", "));
    }
    note
}

/// Returns the cumulative distribution of `values`.
fn distribution(label: &str, class: &'static str, values: &[f64]) -> Line {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let count = sorted.len() as f64;
    let points = sorted.iter().zip(1_u32..);
    let points = points.map(|(value, nth)| (*value, f64::from(nth) / count * 100.0));
    steps(label, class, points)
}

/// Renders one distribution per name, cycling through the colours.
pub(super) fn distributions(title: &str, lines: &[(String, &[f64])]) -> String {
    let all = lines.iter().flat_map(|(_, values)| values.iter().copied());
    let most = shown(&all.collect::<Vec<_>>());
    let drawn = lines
        .iter()
        .zip(["a", "b", "c", "faint solid", "d"].into_iter().cycle());
    Chart {
        title,
        note: "Cumulative distribution of the samples.".to_owned(),
        x: seconds("simulated seconds", most),
        y: share("share of samples, in per cent"),
        lines: drawn
            .filter(|((_, values), _)| !values.is_empty())
            .map(|((name, values), class)| distribution(name, class, values))
            .collect(),
        wide: true,
        ..Chart::default()
    }
    .html()
}

fn detection<'a>(page: &Page<'_>) -> Option<Chart<'a>> {
    let (first, last) = (&page.report.noticed_first, &page.report.noticed_last);
    let each = page.chronicle.detection().into_iter();
    let lines = vec![
        distribution("first node", "a dashed", first),
        steps(
            "each node",
            "faint solid",
            each.map(|it| (it.0, it.1 * 100.0)),
        ),
        distribution("last node", "a", last),
    ];
    let note = format!(
        "{} that a node noticed. Median detection time: {} s at the first node, {} s at the last \
         that did.",
        counted(first.len(), "crash"),
        number(quantile(first, 0.5)?),
        number(quantile(last, 0.5)?),
    );
    Some(Chart {
        title: "Crash detection",
        note,
        x: seconds("seconds since the crash", shown(last)),
        y: share("share of noticed crashes, in per cent"),
        lines,
        ..Chart::default()
    })
}

fn traffic<'a>(
    page: &Page<'_>,
    title: &'a str,
    unit: &'a str,
    of: impl Fn(&Sample) -> (f64, f64),
) -> Option<Chart<'a>> {
    if page.chronicle.samples().is_empty() {
        return None;
    }
    let (average, what) = match title {
        "Bytes sent" => (
            page.report.bytes_per_node_per_second,
            "datagrams and streams",
        ),
        _ => (page.report.datagrams_per_node_per_second, "datagrams alone"),
    };
    Some(Chart {
        title,
        note: format!(
            "Per node, in {what}: a mean of {} {unit} after joining.",
            number(average)
        ),
        x: time_axis(page),
        y: values(unit),
        lines: vec![
            sampled(page, "busiest node", "faint solid", |it| of(it).1),
            sampled(page, "average", "a", |it| of(it).0),
        ],
        shades: shades(page),
        failed_at: page.failed_at(),
        ..Chart::default()
    })
}

/// A statistic as a function of a scenario key.
pub struct Variation {
    /// The name of the statistic.
    pub title: String,
    /// The settings that are held constant.
    pub note: String,
    /// The key that varies.
    pub key: String,
    /// Its values.
    pub values: Vec<String>,
    /// One line per percentile in ascending order, with one point per value of the key.
    pub lines: Vec<(&'static str, Vec<Option<f64>>)>,
}

pub(super) fn variation(of: &Variation) -> String {
    let classes = ["a", "a p90", "a p99", "a p999", "a most"];
    // With few seeds, the highest percentiles coincide.
    let next = of.lines.iter().skip(1).map(|it| Some(&it.1));
    let lines = of.lines.iter().zip(classes).zip(next.chain([None]));
    let lines = lines
        .filter(|((line, _), next)| Some(&line.1) != *next && line.1.iter().any(Option::is_some))
        .map(|(line, _)| line)
        .map(|((label, numbers), class)| {
            let points = numbers.iter().enumerate();
            let points = points.filter_map(|(nth, number)| Some((nth as f64, (*number)?)));
            Line::new(label, class, points)
        });
    Chart {
        title: &of.title,
        note: of.note.clone(),
        x: Axis {
            label: &of.key,
            high: (of.values.len() - 1) as f64,
            names: &of.values,
            ..Axis::default()
        },
        y: values(""),
        lines: lines.collect(),
        ..Chart::default()
    }
    .html()
}
