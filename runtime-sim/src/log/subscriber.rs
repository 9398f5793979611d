//! Receives the log lines of a run: prints them, keeps them, and passes them on to the test's own subscriber.

use std::env;
use std::fmt::{self, Write as _};
use std::sync::OnceLock;

use tracing::dispatcher::{self, DefaultGuard};
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};
use tracing_core::span::Current;

use super::stamp;
use super::timeline::{self, Line, NODE_FILTER, Place};

/// The environment variable with the level from which lines are printed.
const LEVEL: &str = "SERF_LOG";

/// Becomes this thread's subscriber until the guard is dropped. If `is_quiet`, lines are only kept.
///
/// A sweep passes its `seed`, with which each printed line begins, since its threads print at the same time.
pub(crate) fn install(is_quiet: bool, seed: Option<u64>) -> Result<DefaultGuard, String> {
    // While a process has one subscriber, tracing asks only the thread that first reaches a log statement whether
    // it is wanted. Another test could then disable it for this one.
    static SECOND: OnceLock<Dispatch> = OnceLock::new();
    SECOND.get_or_init(|| Dispatch::new(Logger::off()));

    let mut logger = Logger::off();
    let outer = dispatcher::get_default(Dispatch::clone);
    let level = match env::var(LEVEL) {
        Ok(text) => text.parse().map_err(|_| {
            format!("{LEVEL} is '{text}', expected off, error, warn, info, debug or trace")
        })?,
        Err(_)
            if env::var_os(NODE_FILTER).is_some()
                && outer.is::<tracing::subscriber::NoSubscriber>() =>
        {
            LevelFilter::INFO
        }
        Err(_) => LevelFilter::OFF,
    };
    if timeline::is_kept() {
        logger.kept = level.max(LevelFilter::INFO);
    }
    logger.printed = level;
    logger.prefix = seed.map_or(String::new(), |seed| format!("seed {seed}:"));
    logger.outer = outer;
    logger.is_quiet = is_quiet;
    Ok(dispatcher::set_default(&Dispatch::new(logger)))
}

struct Logger {
    printed: LevelFilter,
    prefix: String,
    kept: LevelFilter,
    /// The subscriber that the test had. It manages all spans.
    outer: Dispatch,
    /// A quiet run enables the same statements, since their arguments may draw random numbers.
    is_quiet: bool,
}

impl Logger {
    fn off() -> Self {
        Self {
            printed: LevelFilter::OFF,
            prefix: String::new(),
            kept: LevelFilter::OFF,
            outer: Dispatch::none(),
            is_quiet: true,
        }
    }

    fn prints(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= self.printed
    }

    /// Each node logs each change of the membership, which would displace the service's lines.
    fn keeps(&self, metadata: &Metadata<'_>) -> bool {
        let is_library = matches!(
            metadata.target().split("::").next(),
            Some("serf" | "serf_runtime")
        );
        *metadata.level() <= self.kept && (!is_library || *metadata.level() <= Level::WARN)
    }

    fn wants(&self, metadata: &Metadata<'_>) -> bool {
        self.prints(metadata) || self.keeps(metadata)
    }
}

fn text_of(event: &Event<'_>) -> String {
    let mut text = event.metadata().level().to_string();
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        // Only the value's own `fmt` can fail.
        let _ = match field.name() {
            "message" => write!(text, " {value:?}"),
            name => write!(text, " {name}={value:?}"),
        };
    });
    text
}

impl Subscriber for Logger {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    /// tracing also asks the outer subscriber, and takes the higher level.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.printed.max(self.kept))
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        if metadata.is_span() {
            return self.outer.enabled(metadata);
        }
        timeline::is_selected() && (self.wants(metadata) || self.outer.enabled(metadata))
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        if self.keeps(metadata) {
            timeline::add(text_of(event));
        }
        if self.is_quiet {
            return;
        }
        if self.prints(metadata) {
            let line = Line {
                place: Place::current(),
                text: text_of(event),
            };
            println!("{}{line}", self.prefix);
        }
        // The outer subscriber expects to be asked once for each event.
        if !self.wants(metadata) || self.outer.enabled(metadata) {
            stamp::forward(event, &Place::current(), &self.outer);
        }
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        self.outer.new_span(span)
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.outer.record(span, values);
    }

    fn record_follows_from(&self, span: &Id, follows: &Id) {
        self.outer.record_follows_from(span, follows);
    }

    fn enter(&self, span: &Id) {
        self.outer.enter(span);
    }

    fn exit(&self, span: &Id) {
        self.outer.exit(span);
    }

    fn clone_span(&self, span: &Id) -> Id {
        self.outer.clone_span(span)
    }

    fn try_close(&self, span: Id) -> bool {
        self.outer.try_close(span)
    }

    fn current_span(&self) -> Current {
        self.outer.current_span()
    }
}
