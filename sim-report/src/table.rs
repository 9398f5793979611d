//! Plain-text tables.

use std::fmt::Display;

use serf_sim::scenario::quantile;

/// Formats a count with its noun, such as `1 crash` or `2 crashes`.
pub fn counted(count: impl Display, what: &str) -> String {
    let count = count.to_string();
    let plural = match count.as_str() {
        "1" => "",
        _ if what.ends_with("sh") => "es",
        _ => "s",
    };
    format!("{count} {what}{plural}")
}

/// Formats rows with the first column left-aligned and the others right-aligned.
pub fn columns(rows: &[Vec<String>]) -> String {
    let count = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..count).map(width).collect();
    let mut out = String::new();
    for row in rows {
        let cells = row.iter().zip(&widths).enumerate();
        let line = cells.map(|(column, (cell, width))| match column {
            0 => format!("{cell:<width$}"),
            _ => format!("  {cell:>width$}"),
        });
        out.push_str(String::from_iter(line).trim_end());
        out.push('\n');
    }
    out
}

/// Formats rows below their headings.
pub fn table<'a>(
    heads: impl IntoIterator<Item = &'a str>,
    rows: impl IntoIterator<Item = Vec<String>>,
) -> String {
    let heads = heads.into_iter().map(str::to_owned).collect();
    columns(&Vec::from_iter([heads].into_iter().chain(rows)))
}

/// Formats a number, or a dash if there is none.
pub fn optional(value: Option<f64>) -> String {
    value.map_or_else(|| "-".to_owned(), number)
}

/// Formats a number of seconds with its unit, or a dash.
pub fn seconds(value: Option<f64>) -> String {
    optional(value) + value.map_or("", |_| " s")
}

/// Returns the heading of a statistic, a check or a requirement. It can differ from the JSON key,
/// which never changes.
pub fn heading(key: &str) -> String {
    key.replace("taken for failed", "marked as failed")
        .replace(
            "false failures",
            "healthy, reachable nodes marked as failed",
        )
        .replace("nodes forgotten", "nodes forgotten by a peer")
        .replace("everybody", "all nodes")
        .replace("that they said they missed", "reported as missed")
        .replace("told to those who returned", "caught up on")
        .replace("times they were", "detections")
        .replace("a newer word of their own", "a higher incarnation")
        .replace("news at nodes that know of refutations", "comparisons")
}

/// Returns `true` if the key or the heading of a statistic contains these words.
pub fn is_named(key: &str, words: &str) -> bool {
    key.contains(words) || heading(key).contains(words)
}

/// The statistics that count what users suffer, the gravest first.
pub const HARMS: [&str; 15] = [
    "running nodes taken for failed",
    "false failures",
    "running nodes forgotten",
    "wrong views at the end",
    "operator interventions",
    "events that did not reach everybody",
    "events that they said they missed",
    "events refused",
    "responses that did not arrive",
    "queries refused",
    "writes that did not reach everybody",
    "writes refused",
    "messages that were not acknowledged",
    "messages refused",
    "seconds in which views were wrong again",
];

/// Returns `true` if a statistic sums up the table of sides, which a single run shows instead.
pub fn is_of_sides(key: &str) -> bool {
    key.starts_with("worst side: ")
}

/// Returns the position of a statistic in a table: harms come first.
pub fn rank(key: &str) -> usize {
    let harm = HARMS.iter().position(|it| *it == key);
    harm.unwrap_or(HARMS.len())
}

/// Explains "passed" in a table of runs.
pub const PASSED: &str = "A run has passed if it met the scenario's expectations and the checks. No other figure is judged.";

/// Explains the dash in a table of percentiles.
pub const TOO_FEW: &str = "A dash marks a percentile for which there are too few samples.";

/// Formats a number with a precision that suits its magnitude.
pub fn number(value: f64) -> String {
    if value == value.trunc() && value.abs() < 1e15 {
        return format!("{value:.0}");
    }
    match value.abs() {
        big if big >= 1_000.0 => format!("{value:.0}"),
        middle if middle >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.3}"),
    }
}

/// Returns `true` if so many samples say anything about a quantile: the 99th percentile of fewer than
/// 100 is just their maximum.
pub fn resolves(samples: u64, share: f64) -> bool {
    share <= 0.5 || share >= 1.0 || samples >= (1.0 / (1.0 - share)).round() as u64
}

/// Returns a quantile of the values, if they resolve it.
pub fn percentile(values: &[f64], share: f64) -> Option<f64> {
    quantile(values, share).filter(|_| resolves(values.len() as u64, share))
}
