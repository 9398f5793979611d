//! What a run tells about itself: its faults and last lines as text, and its HTML report.

use std::time::Duration;

use serf_runtime::Name;
use serf_sim::scenario::{Report, Trial};

use crate::log::timeline::Timeline;

/// The number of lines that the text of a failure shows.
const LAST_LINES: usize = 12;

fn faults(scenario: &Trial, report: &Report) -> Vec<String> {
    let origin = Duration::from_secs_f64(report.began_at);
    scenario.model().list_faults(report.seed, origin)
}

/// Returns the paragraphs that follow the reason of a failure.
pub(crate) fn details(scenario: &Trial, report: &Report, timeline: &Timeline) -> String {
    let faults = faults(scenario, report);
    let mut text = if faults.is_empty() {
        "The scenario has no faults.".to_owned()
    } else {
        format!("Faults:\n  {}", faults.join("\n  "))
    };
    if !timeline.lines.is_empty() {
        text += "\nLast messages and log lines:";
        for line in timeline.lines.iter().rev().take(LAST_LINES).rev() {
            text += &format!("\n{line}");
        }
    }
    for (title, lines) in calls_behind(report, timeline) {
        text += &format!("\n{title}:\n{}", lines.join("\n"));
    }
    text
}

/// Returns the titles and lines of the traffic and the file calls behind a failure. The traffic is that of the first
/// node that it names and that has any.
fn calls_behind(report: &Report, timeline: &Timeline) -> Vec<(String, Vec<String>)> {
    let words = report
        .failure
        .iter()
        .flat_map(|it| it.found.split_whitespace());
    let words = words.map(|word| word.trim_matches(|letter: char| letter.is_ascii_punctuation()));
    let names = Vec::from_iter(words.filter_map(|word| Name::new(word).ok()));
    let mut traffic = names.iter().map(|name| timeline.traffic.behind(name));
    let mut lists = traffic.find(|it| !it.is_empty()).unwrap_or_default();
    lists.extend(timeline.files.behind(&names));
    lists
}

#[cfg(feature = "report")]
pub(crate) fn write_report(
    path: &std::path::Path,
    repeat: &str,
    scenario: &Trial,
    report: &Report,
    timeline: &Timeline,
    world: &serf_sim::World,
) -> Result<(), serf_sim::Failure> {
    use std::sync::Mutex;

    use serf_sim_report::{Page, html};

    /// The threads of a sweep all have the same path.
    static WRITING: Mutex<()> = Mutex::new(());

    let mut page = Page::new("service", scenario, report, world.find_check(), repeat);
    page.sections.push(html::list(
        "Faults and their nodes",
        &faults(scenario, report),
    ));
    for (title, lines) in calls_behind(report, timeline) {
        page.sections.push(html::list(&title, &lines));
    }
    let note = format!(
        "The last {} of {} lines, newest first. SERF_LOG_NODE selects nodes, and SERF_LOG=debug adds lines.",
        timeline.lines.len(),
        timeline.total
    );
    let lines = timeline.lines.iter().rev();
    let rows = lines.map(|line| {
        vec![
            line.place.time(),
            line.place.name().to_owned(),
            line.text.clone(),
        ]
    });
    let table = html::grid(["Time", "Node", "What"], rows);
    let table = format!("<div class=\"service-log\">{table}</div>\n<style>{TABLE_STYLE}</style>\n");
    page.sections.push(html::figure(
        "The service's messages and log",
        &note,
        &table,
    ));
    let page = page.html();

    let _writing = WRITING.lock();
    std::fs::write(path, page).map_err(|error| {
        world.failure(
            "the report is written",
            format!("{}: {error}", path.display()),
        )
    })
}

#[cfg(feature = "report")]
const TABLE_STYLE: &str = ".service-log { max-height: 32rem; overflow-y: auto } \
                           .service-log :is(td, th) { text-align: left !important; width: auto !important }";
