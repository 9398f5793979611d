//! The report of `serf-sim tune`: false failures and margins against the detection time.

use std::fmt::Write;

use serf_sim::scenario::Trial;
use serf_sim::scenario::tune::Basis;

use super::advice::{
    Advice, CAUSE_HEADS, METHOD, NEGLIGIBLE, SETTING_HEADS, Safety, Setting, rate,
};
use crate::page::scale::{Scale, TIMES, label};
use crate::page::svg::{line, text};
use crate::page::{escaped, grid, shell};

const WIDTH: f64 = 760.0;
const LEFT: f64 = 70.0;
const RIGHT: f64 = 30.0;
const TOP: f64 = 26.0;
const BOTTOM: f64 = 44.0;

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
    body += &figure(
        "False failures against detection time",
        "Each point is a value of detection_time, with its 95 % bounds. A filled point is counted, and a \
         hollow one extrapolated. A bar without a point is only an upper bound.",
        &risks(advice),
    );
    body += &figure(
        "The smallest margin",
        "The least time that was left until a failure when a refutation arrived. Settings under which \
         no suspicion was refuted are not drawn.",
        &margins(advice),
    );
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

fn figure(title: &str, note: &str, content: &str) -> String {
    let note = escaped(note);
    format!(
        "<figure class=\"wide\"><h2>{title}</h2>\n<p class=\"note\">{note}</p>\n{content}</figure>\n"
    )
}

/// A chart whose horizontal axis is the measured detection time.
struct Frame {
    x: Scale,
    y: Scale,
    svg: String,
}

impl Frame {
    fn new(advice: &Advice, name: &str, range: (f64, f64), height: f64) -> Self {
        let times = advice.settings.iter().map(|it| it.detects_in);
        let x = Scale::new(
            (0.0, times.fold(1.0, f64::max) * 1.08),
            (LEFT, WIDTH - RIGHT),
        );
        let y = Scale::new(range, (height - BOTTOM, TOP));
        let mut svg = format!(
            "<div class=\"scrolls\"><svg class=\"points\" viewBox=\"0 0 {WIDTH} {height}\" role=\"img\" \
             aria-label=\"{name}\">\n"
        );
        for value in x.marks(10, TIMES) {
            svg += &text(
                "tick",
                x.place(value),
                y.from + 20.0,
                "middle",
                &label(value),
            );
        }
        let seconds = "seconds until all nodes know of a silent host";
        svg += &text(
            "name",
            (x.from + x.to) / 2.0,
            y.from + 38.0,
            "middle",
            seconds,
        );
        svg += &text("name", 0.0, 11.0, "start", name);
        Self { x, y, svg }
    }

    fn rule(&mut self, class: &str, value: f64, name: &str) {
        let at = self.y.place(value);
        self.svg += &line(class, (self.x.from, self.x.to), (at, at));
        self.svg += &text("tick", self.x.from - 8.0, at + 4.0, "end", name);
    }

    fn point(&mut self, setting: &Setting, value: f64, is_hollow: bool) {
        let _ = writeln!(
            self.svg,
            "<circle class=\"point {}{}\" cx=\"{:.1}\" cy=\"{:.1}\" r=\"4\"><title>{}</title></circle>",
            class(setting),
            if is_hollow { " hollow" } else { "" },
            self.x.place(setting.detects_in),
            self.y.place(value),
            escaped(&setting.summary())
        );
    }

    /// Writes a setting's name above a value. That of the current settings goes higher, because
    /// they can equal another setting.
    fn name(&mut self, setting: &Setting, value: f64) {
        let above = if setting.detection_time.is_some() {
            9.0
        } else {
            22.0
        };
        let (x, y) = (
            self.x.place(setting.detects_in),
            self.y.place(value) - above,
        );
        self.svg += &text("bar", x, y, "middle", setting.name());
    }

    fn finish(self) -> String {
        self.svg + "</svg></div>\n"
    }
}

fn class(setting: &Setting) -> &'static str {
    match setting.verdict {
        Safety::Safe => "safe",
        Safety::Unsafe => "unsafe",
        Safety::Unknown => "unknown",
    }
}

fn risks(advice: &Advice) -> String {
    let least = NEGLIGIBLE.min(advice.limit / 10.0);
    let decades = |value: f64| value.max(least).log10();
    let highs = advice
        .settings
        .iter()
        .map(|it| it.found.failures_per_week.high);
    let top = (decades(highs.fold(advice.limit, f64::max)) + 0.6).ceil();
    let bottom = decades(0.0).floor();
    let mut frame = Frame::new(advice, "false failures per week", (bottom, top), 360.0);
    for decade in bottom as i32..=top as i32 {
        let name = match decade {
            _ if decade == bottom as i32 => format!("\u{2264} {}", 10_f64.powi(decade)),
            ..0 => format!("{:.*}", -decade as usize, 10_f64.powi(decade)),
            _ => label(10_f64.powi(decade)),
        };
        frame.rule("grid", decade.into(), &name);
    }
    frame.rule("edge", decades(advice.limit), "");
    let goal = format!("goal: {}", rate(advice.limit));
    let above_goal = frame.y.place(decades(advice.limit)) - 5.0;
    frame.svg += &text("shaded", frame.x.to, above_goal, "end", &goal);
    for setting in &advice.settings {
        let bounds = setting.found.failures_per_week;
        let x = frame.x.place(setting.detects_in);
        let low = frame.y.place(decades(bounds.low));
        let high = frame.y.place(decades(bounds.high));
        let class = format!("bounds {}", class(setting));
        frame.svg += &line(&class, (x, x), (low, high));
        frame.svg += &line(&class, (x - 5.0, x + 5.0), (high, high));
        if setting.basis != Basis::Bounded {
            let is_hollow = setting.basis == Basis::Extrapolated;
            frame.point(setting, decades(bounds.estimate), is_hollow);
        }
        frame.name(setting, decades(bounds.high));
    }
    frame.finish()
}

fn margins(advice: &Advice) -> String {
    let all = advice.settings.iter();
    let all = Vec::from_iter(all.filter_map(|it| Some((it, it.found.smallest_margin?))));
    let top = all.iter().map(|it| it.1).fold(1.0, f64::max) * 1.3;
    let mut frame = Frame::new(advice, "seconds left", (0.0, top), 220.0);
    for value in frame.y.marks(4, TIMES) {
        frame.rule("grid", value, &label(value));
    }
    for (setting, margin) in all {
        frame.point(setting, margin, false);
        frame.name(setting, margin);
    }
    frame.finish()
}
