//! The report of `serf-sim tune`: false failures and margins against the detection time.

use std::fmt::Write;

use serf_sim::scenario::Trial;
use serf_sim::scenario::tune::Basis;
use serf_sim_report::chart::scale::{TIMES, label};
use serf_sim_report::chart::{Axis, Chart, Marker};
use serf_sim_report::html::{escaped, figure, grid, shell};

use super::advice::{
    Advice, CAUSE_HEADS, METHOD, NEGLIGIBLE, SETTING_HEADS, Safety, Setting, rate,
};

/// Renders the page. `repeat` is the command that reproduces it.
pub(super) fn html(advice: &Advice, trial: &Trial, repeat: &str) -> String {
    let title = "Which setting detects fastest?";
    let mut body = format!("<header>\n<h1>{title}</h1>\n");
    for sentence in &advice.conclusions {
        let _ = writeln!(body, "<p class=\"about\">{}</p>", escaped(sentence));
    }
    if let Some(configuration) = &advice.agent_configuration {
        let json = escaped(&format!("{configuration:#}"));
        let _ = writeln!(body, "<p>Add this to the configuration of every agent:</p>");
        let _ = writeln!(body, "<pre>{json}</pre><br>");
    }
    let _ = writeln!(
        body,
        "<p class=\"fine\">{}</p>\n<p class=\"fine\"><code>{}</code></p>\n</header>",
        escaped(&trial.about),
        escaped(repeat)
    );
    body += &risks(advice);
    body += &margins(advice);
    let rows = advice.settings.iter().map(Setting::cells);
    body += &figure(
        "All settings",
        &METHOD.join(" "),
        &grid(SETTING_HEADS, rows),
    );
    for (nth, setting) in advice.settings.iter().enumerate() {
        let _ = writeln!(
            body,
            "<details{}><summary>What was simulated for {}: {:.0} s with pauses</summary>\n{}</details>",
            if advice.recommended == Some(nth) {
                " open"
            } else {
                ""
            },
            escaped(setting.name()),
            setting.found.simulated,
            grid(CAUSE_HEADS, setting.cause_rows())
        );
    }
    let scenario = escaped(&trial.to_toml());
    let _ = writeln!(
        body,
        "<details><summary>The scenario</summary>\n<pre>{scenario}</pre></details>"
    );
    shell(title, &body)
}

/// Returns an empty chart whose horizontal axis is the measured detection time.
fn chart<'a>(advice: &Advice, title: &'a str, note: &str) -> Chart<'a> {
    let times = advice.settings.iter().map(|setting| setting.detects_in);
    Chart {
        title,
        note: note.to_owned(),
        x: Axis {
            label: "seconds until all nodes know of a silent host",
            high: times.fold(1.0, f64::max) * 1.08,
            steps: TIMES,
            ..Axis::default()
        },
        wide: true,
        ..Chart::default()
    }
}

fn marker(setting: &Setting, value: Option<f64>) -> Marker {
    Marker {
        x: setting.detects_in,
        value,
        class: match setting.verdict {
            Safety::Safe => "safe",
            Safety::Unsafe => "unsafe",
            Safety::Unknown => "unknown",
        },
        label: setting.name().to_owned(),
        tooltip: setting.summary(),
        ..Marker::default()
    }
}

fn risks(advice: &Advice) -> String {
    let highs = advice
        .settings
        .iter()
        .map(|setting| setting.found.failures_per_week.high);
    let top = (highs.fold(advice.limit, f64::max).log10() + 0.6).ceil() as i32;
    let bottom = NEGLIGIBLE.min(advice.limit / 10.0).log10().floor() as i32;
    let ticks = Vec::from_iter((bottom..=top).map(|decade| {
        let value = 10_f64.powi(decade);
        let name = match decade {
            _ if decade == bottom => format!("\u{2264} {value}"),
            ..0 => format!("{value:.*}", -decade as usize),
            _ => label(value),
        };
        (value, name)
    }));
    let mut chart = chart(
        advice,
        "False failures against detection time",
        "Each point is a value of detection_time, with its 95 % bounds. A filled point is counted, and a \
         hollow one extrapolated. A bar without a point has only bounds.",
    );
    chart.y = Axis {
        label: "false failures per week",
        low: 10_f64.powi(bottom),
        high: 10_f64.powi(top),
        ticks: &ticks,
        logarithmic: true,
        ..Axis::default()
    };
    chart.goal = Some((advice.limit, format!("goal: {}", rate(advice.limit))));
    for setting in &advice.settings {
        let bounds = setting.found.failures_per_week;
        let estimate = (setting.basis != Basis::Bounded).then_some(bounds.estimate);
        chart.markers.push(Marker {
            bounds: Some((bounds.low, bounds.high)),
            hollow: setting.basis == Basis::Extrapolated,
            ..marker(setting, estimate)
        });
    }
    chart.html()
}

fn margins(advice: &Advice) -> String {
    let mut chart = chart(
        advice,
        "The smallest margin",
        "The least time that was left until a failure when a refutation arrived. Settings under which \
         no suspicion was refuted are not drawn.",
    );
    let mut largest: f64 = 1.0;
    for setting in &advice.settings {
        if let Some(margin) = setting.found.smallest_margin {
            largest = largest.max(margin);
            chart.markers.push(marker(setting, Some(margin)));
        }
    }
    chart.y = Axis {
        label: "seconds left",
        high: largest * 1.3,
        steps: TIMES,
        ..Axis::default()
    };
    chart.html()
}
