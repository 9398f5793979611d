//! `serf reachability -explain`

use std::process::ExitCode;

use crate::cli::command::Failure;
use crate::cli::output::{Format, say, say_json};
use crate::cli::remote::failed_unless_known;
use crate::rpc::Client;
use crate::rpc::protocol::{ReachabilityCell, ReachabilityGroup, path_state};

/// What the states other than `ok` mean.
const LEGEND: [(&str, &str); 5] = [
    (path_state::NO_UDP, "datagrams take a detour"),
    (path_state::NO_TCP, "connections do not open"),
    (path_state::NO_PATH, "neither UDP nor TCP passes directly"),
    (path_state::NO_ANSWER, "the column has failed or is silent"),
    (path_state::UNKNOWN, "the row has sent no report"),
];

pub(super) async fn run(client: &Client, format: Format) -> Result<ExitCode, Failure> {
    let asked = client.reachability().await;
    let diagnosis = asked.map_err(failed_unless_known("Error explaining reachability"))?;
    match format {
        Format::Json => say_json(&diagnosis),
        Format::Text => {
            say(&diagnosis.summary);
            diagnosis.problems.iter().skip(1).for_each(say);
            diagnosis.notes.iter().for_each(say);
            if diagnosis.groups.len() > 1 {
                say("");
                matrix(&diagnosis.groups).iter().for_each(say);
                legend(&diagnosis.groups).iter().for_each(say);
            }
        }
    }
    Ok(if diagnosis.problems.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Returns the lines of the matrix. Columns are numbered like the rows, because labels can be long.
fn matrix(groups: &[ReachabilityGroup]) -> Vec<String> {
    let mut header = Vec::from(["", "from \\ to", "members"].map(str::to_owned));
    header.extend((1..=groups.len()).map(|number| number.to_string()));
    let mut rows = vec![header];
    for (index, group) in groups.iter().enumerate() {
        let mut row = vec![
            (index + 1).to_string(),
            group.label.clone(),
            group.members.to_string(),
        ];
        row.extend(group.cells.iter().take(groups.len()).map(cell));
        rows.push(row);
    }
    let mut widths = vec![0; rows[0].len()];
    for row in &rows {
        for (width, text) in widths.iter_mut().zip(row) {
            *width = text.chars().count().max(*width);
        }
    }
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths);
        let padded: Vec<_> = cells
            .map(|(text, &width)| format!("{text:width$}"))
            .collect();
        padded.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

fn cell(cell: &ReachabilityCell) -> String {
    let mark = if cell.partial { "*" } else { "" };
    format!("{}{mark}", cell.state)
}

/// Explains the states that occur, after an empty line.
fn legend(groups: &[ReachabilityGroup]) -> Vec<String> {
    let cells = || groups.iter().flat_map(|group| &group.cells);
    let mut lines = Vec::new();
    for (state, meaning) in LEGEND {
        if cells().any(|cell| cell.state == state) {
            lines.push(format!("{state}: {meaning}"));
        }
    }
    if cells().any(|cell| cell.partial) {
        lines.push("*: only for some of the members".to_owned());
    }
    if !lines.is_empty() {
        lines.insert(0, String::new());
    }
    lines
}
