//! Log lines from `tracing` events.

use std::fmt::{self, Write as _};

use tracing::field::{Field, Visit};
use tracing::span;

use super::{Log, StoredField};

/// Takes `tracing` events.
pub(super) struct Collector(pub(super) Log);

/// Returns the component of a module, or `None` for a dependency.
fn component(target: &str) -> Option<&str> {
    match target {
        "agent" | "agent.ipc" | "agent.mdns" | "serf" | "memberlist" => Some(target),
        target if target.starts_with("serf_core::swim") => Some("memberlist"),
        target if target.starts_with("serf_agent") => Some("agent"),
        target if target.starts_with("serf_") => Some("serf"),
        _ => None,
    }
}

impl tracing::Subscriber for Collector {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        // The agent logs the node's events itself, in HashiCorp's wording.
        let reported = metadata.target() == "serf_runtime::driver"
            && [tracing::Level::INFO, tracing::Level::ERROR].contains(metadata.level());
        // `enabled!` passes metadata that is neither an event nor a span.
        !metadata.is_span() && !reported && component(metadata.target()).is_some()
    }

    fn event(&self, event: &tracing::Event<'_>) {
        let metadata = event.metadata();
        let Some(component) = component(metadata.target()) else {
            return;
        };
        let mut text = Text::default();
        event.record(&mut text);
        let Text { message, fields } = text;
        self.0
            .record_with(metadata.level().into(), component, &message, &fields);
    }

    // Spans are not shown.
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

/// The message of an event and its fields.
#[derive(Default)]
struct Text {
    message: String,
    fields: Vec<StoredField>,
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        match field.name() {
            // Writing to a string cannot fail.
            "message" => drop(write!(self.message, "{value:?}")),
            name => self.fields.push((name, format!("{value:?}"))),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.message.push_str(value),
            name => self.fields.push((name, value.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitoring::log::{Format, Level};

    #[test]
    fn lines_guarded_by_enabled_reach_the_log() {
        let log = Log::new(Level::Info, Format::Text, None);
        let _here = log.install_here();
        if tracing::enabled!(target: "serf_runtime::driver", tracing::Level::DEBUG) {
            tracing::debug!(target: "serf_runtime::driver", "worked out");
        }
        let (lines, _) = log.subscribe();
        assert!(lines.iter().any(|line| line.text.ends_with("worked out")));
    }

    #[test]
    fn targets_become_components_and_foreign_ones_are_left_out() {
        assert_eq!(component("serf_core::swim::probe"), Some("memberlist"));
        assert_eq!(component("serf_tokio"), Some("serf"));
        assert_eq!(component("agent.ipc"), Some("agent.ipc"));
        assert_eq!(component("mio::poll"), None);
    }
}
