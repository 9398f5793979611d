//! The agent's log, which is printed and streamed to monitors.
//!
//! Lines have HashiCorp's format, `2026/01/31 12:00:00 [INFO] agent: text`. They arrive as `tracing`
//! events, whose target names the component. Remote text cannot break a line. The last [`KEPT`] lines of
//! all levels are retained for monitors, which may want more detail than is printed.

mod clock;
mod collector;

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::broadcast;

use clock::Clock;
use collector::Collector;

pub use crate::monitoring::level::{Level, UnknownLevel};
use crate::monitoring::printer::{self, STDOUT};
use crate::monitoring::syslog::Syslog;
use crate::system::secrets;
use crate::system::sync::lock;
use crate::text;

/// How many lines are kept, and how many a slow monitor may fall behind.
pub const KEPT: usize = 512;

/// Characters that a message may have; the rest is cut off. Clients and members choose some of them,
/// and [`KEPT`] lines stay in memory.
const MAX_MESSAGE: usize = 16 << 10;

/// How lines are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// As they always were.
    Text,
    /// One JSON object each, with `time`, `level`, `component`, `message` and the fields.
    Json,
}

/// One line, without its end.
#[derive(Debug, Clone)]
pub struct Line {
    /// Its level.
    pub level: Level,
    /// The whole line, including its time and level.
    pub text: Arc<str>,
    /// The printed form, if it differs from `text`.
    printed: Option<Arc<str>>,
}

impl Line {
    /// As it is printed, with its end.
    fn printed(&self) -> String {
        match &self.printed {
            Some(printed) => format!("{printed}\n"),
            None => format!("    {}\n", self.text),
        }
    }

    #[cfg(test)]
    pub(crate) fn plain(level: Level, text: &str) -> Self {
        let text = text.into();
        let printed = None;
        Self {
            level,
            text,
            printed,
        }
    }
}

/// The name of a field of an event, and its value as text.
type StoredField = (&'static str, String);

/// The log of one agent. Clones are the same log.
#[derive(Debug, Clone)]
pub struct Log {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    monitors: broadcast::Sender<Line>,
    format: Format,
    syslog: Option<Syslog>,
    clock: Clock,
}

#[derive(Debug)]
struct State {
    kept: VecDeque<Line>,
    printed_from: Level,
    /// The lines that are held back during startup, so that they do not interleave with the banner.
    held: Option<String>,
    /// The lines that were dropped because the output's queue was full, and have not been reported yet.
    unprinted: u64,
}

impl Log {
    /// Creates a log that prints lines at or above this level, once [`Log::release`] has been called, and
    /// passes them to the system's logger at once.
    #[must_use]
    pub fn new(printed_from: Level, format: Format, syslog: Option<Syslog>) -> Self {
        let state = State {
            kept: VecDeque::with_capacity(KEPT),
            printed_from,
            held: Some(String::new()),
            unprinted: 0,
        };
        Self {
            shared: Arc::new(Shared {
                state: Mutex::new(state),
                monitors: broadcast::Sender::new(KEPT),
                format,
                syslog,
                clock: Clock::default(),
            }),
        }
    }

    /// Makes this the log of the whole process. Later calls, on any log, do nothing.
    pub fn install(&self) {
        let log = self.clone();
        STDOUT.mark_gaps(move |count, why| {
            let text = format!(
                "Dropped {} after a write error: {why}",
                text::count(count, "log line")
            );
            log.line(Level::Warn, "agent", &text, &[]).printed()
        });
        let _ = tracing::subscriber::set_global_default(Collector(self.clone()));
    }

    /// Makes this the log of the current thread.
    #[cfg(test)]
    pub(crate) fn install_here(&self) -> tracing::subscriber::DefaultGuard {
        tracing::subscriber::set_default(Collector(self.clone()))
    }

    /// Prints the lines that were held back, and all later ones at once.
    pub fn release(&self) {
        if let Some(held) = self.state().held.take() {
            STDOUT.print(&held);
        }
    }

    /// Sets the lowest level that is printed.
    pub fn set_level(&self, level: Level) {
        self.state().printed_from = level;
    }

    /// The lines that are kept, and a receiver of all that come after them. A receiver that
    /// falls [`KEPT`] lines behind loses the oldest.
    #[must_use]
    pub fn subscribe(&self) -> (Vec<Line>, broadcast::Receiver<Line>) {
        // Subscribe under the lock, so that no line comes twice or is missed.
        let state = self.state();
        let receiver = self.shared.monitors.subscribe();
        (state.kept.iter().cloned().collect(), receiver)
    }

    /// Adds a line with the present time.
    pub fn record(&self, level: Level, component: &str, text: &str) {
        self.record_with(level, component, text, &[]);
    }

    fn record_with(&self, level: Level, component: &str, message: &str, fields: &[StoredField]) {
        let message = &*secrets::redact(message);
        let redact = |(name, value): &StoredField| (*name, secrets::redact(value).into_owned());
        let fields = &fields.iter().map(redact).collect::<Vec<_>>();
        let long = message.len() > MAX_MESSAGE;
        let end = long
            .then(|| message.char_indices().nth(MAX_MESSAGE))
            .flatten();
        let message = end.map_or(message, |(end, _)| &message[..end]);
        let line = self.line(level, component, message, fields);
        let mut state = self.state();
        if state.kept.len() == KEPT {
            state.kept.pop_front();
        }
        state.kept.push_back(line.clone());
        if level >= state.printed_from {
            if let Some(syslog) = &self.shared.syslog {
                syslog.send(level, component, &one_line(message, fields));
            }
            if state.unprinted > 0 {
                let lost = state.unprinted;
                let notice = format!(
                    "Dropped {} because the output was not read in time",
                    text::count(lost, "log line")
                );
                let notice = self.line(Level::Warn, "agent", &notice, &[]);
                if state.print(&notice) {
                    state.unprinted = 0;
                }
            }
            if !state.print(&line) {
                state.unprinted += 1;
            }
        }
        // Fails only if there is no monitor.
        let _ = self.shared.monitors.send(line);
    }

    /// A line with the present time.
    fn line(&self, level: Level, component: &str, message: &str, fields: &[StoredField]) -> Line {
        let now = jiff::Timestamp::now();
        let time = self.shared.clock.local_time(now);
        let text = one_line(message, fields);
        Line {
            level,
            text: format!("{time} [{level}] {component}: {text}").into(),
            printed: (self.shared.format == Format::Json)
                .then(|| json(now, level, component, message, fields).into()),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.shared.state)
    }
}

impl State {
    /// Prints a line, or holds it back during startup. Returns `false` if the queue is full.
    fn print(&mut self, line: &Line) -> bool {
        let printed = line.printed();
        match &mut self.held {
            None => STDOUT.print(&printed),
            Some(held) => {
                let room = held.len() < printer::WAITING;
                if room {
                    held.push_str(&printed);
                }
                room
            }
        }
    }
}

/// The message, followed by its fields.
fn one_line(message: &str, fields: &[StoredField]) -> String {
    let mut line = text::line(message.trim_end()).into_owned();
    for (name, value) in fields {
        // Writing to a string cannot fail.
        let _ = write!(line, " {name}={}", text::line(value));
    }
    line
}

fn json(
    now: jiff::Timestamp,
    level: Level,
    component: &str,
    message: &str,
    fields: &[StoredField],
) -> String {
    let mut object = serde_json::Map::new();
    // Fields come first, so that none can replace a standard key.
    for (name, value) in fields {
        object.insert((*name).to_owned(), value.as_str().into());
    }
    let time = format!("{now:.3}");
    for (name, value) in [
        ("time", time.as_str()),
        ("level", level.as_str()),
        ("component", component),
        ("message", message.trim_end()),
    ] {
        object.insert(name.to_owned(), value.into());
    }
    serde_json::Value::Object(object).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_ordered_and_read_in_any_case() {
        assert_eq!("warn".parse(), Ok(Level::Warn));
        assert!(Level::Trace < Level::Debug && Level::Warn < Level::Err);
        let unknown = "bogus".parse::<Level>();
        assert_eq!(unknown, Err(UnknownLevel("BOGUS".to_owned())));
    }

    #[test]
    fn the_newest_lines_are_kept_and_later_ones_reach_subscribers() {
        let log = Log::new(Level::Err, Format::Text, None);
        for n in 0..KEPT + 3 {
            log.record(Level::Debug, "agent", &n.to_string());
        }
        let (kept, mut receiver) = log.subscribe();
        assert_eq!(kept.len(), KEPT);
        assert!(kept[0].text.ends_with(" [DEBUG] agent: 3"), "{:?}", kept[0]);
        assert!(receiver.try_recv().is_err());
        log.record(Level::Warn, "serf", "more");
        let line = receiver.try_recv().unwrap();
        assert!(line.text.ends_with(" [WARN] serf: more"));
        log.record(Level::Debug, "agent", &"ö".repeat(1 << 20));
        assert!(receiver.try_recv().unwrap().text.len() < 3 * MAX_MESSAGE);
    }

    #[test]
    fn a_line_begins_with_the_time() {
        let log = Log::new(Level::Err, Format::Text, None);
        log.record(Level::Info, "agent", "x");
        let (kept, _) = log.subscribe();
        let shape: String = kept[0]
            .text
            .chars()
            .map(|c| if c.is_ascii_digit() { '0' } else { c })
            .collect();
        assert_eq!(shape, "0000/00/00 00:00:00 [INFO] agent: x");
    }

    #[test]
    fn a_line_stays_one_whatever_is_in_it() {
        let log = Log::new(Level::Err, Format::Json, None);
        let fields = [("peer", "\u{1b}[31m".to_owned())];
        log.record_with(Level::Info, "agent", "x\n2026/01/01 [ERR] y\n", &fields);
        let (kept, _) = log.subscribe();
        let end = r"[INFO] agent: x\n2026/01/01 [ERR] y peer=\u{1b}[31m";
        assert!(kept[0].text.ends_with(end), "{}", kept[0].text);
        let printed: serde_json::Value =
            serde_json::from_str(kept[0].printed.as_deref().unwrap()).unwrap();
        assert_eq!(printed["message"], "x\n2026/01/01 [ERR] y");
    }

    #[test]
    fn structured_lines_are_json_and_monitors_still_see_text() {
        let log = Log::new(Level::Err, Format::Json, None);
        let fields = [("peer", "b\"c".to_owned()), ("level", "x".to_owned())];
        log.record_with(Level::Warn, "agent", "look\n", &fields);
        let (kept, _) = log.subscribe();
        assert!(
            kept[0]
                .text
                .ends_with("[WARN] agent: look peer=b\"c level=x")
        );
        let printed = kept[0].printed.as_deref().unwrap();
        let value: serde_json::Value = serde_json::from_str(printed).unwrap();
        assert_eq!(value["level"], "WARN");
        assert_eq!(value["message"], "look");
        assert_eq!(value["peer"], "b\"c");
        assert!(value["time"].as_str().unwrap().ends_with('Z'), "{value}");
    }
}
