//! A test's own subscriber gets each line with its node and the simulated time.

use std::fmt::Debug;
use std::sync::mpsc::{Sender, channel};

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Instrument as _, Metadata, Subscriber, debug, info_span};

use super::{SECOND, scenario, stateless};

/// Sends the fields of this module's events.
struct Fields(Sender<String>);

impl Subscriber for Fields {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == module_path!()
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |field: &Field, value: &dyn Debug| {
            self.0.send(format!("{field}={value:?}")).unwrap();
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[test]
fn a_line_in_an_older_span_has_its_own_time() {
    let service = stateless(async |node| {
        let handle = node.clone();
        let task = async move {
            handle.sleep(3 * SECOND).await.unwrap();
            debug!(job = 7, "done");
        };
        node.spawn(task.instrument(info_span!("worker")));
        Ok(())
    });
    let (sender, fields) = channel();
    tracing::subscriber::with_default(Fields(sender), || service.run(&scenario(1, ""), 1)).unwrap();
    let expected = [
        "message=done",
        "job=7",
        "sim.node=node-0",
        "sim.time=3.000000s",
    ];
    assert_eq!(Vec::from_iter(fields.try_iter()), expected);
}
