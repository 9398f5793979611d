//! Passes an event on to another subscriber, with the node and the simulated time as further fields.
//!
//! A span could not carry the time. A span of the service outlives the step that created it, and its events
//! would show the time of that step. A filter by target would also drop the span.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::{array, fmt, ptr};

use tracing::field::{Field, FieldSet, Value, Visit, display};
use tracing::metadata::Kind;
use tracing::{Dispatch, Event, Metadata};

use super::timeline::Place;

const NODE: &str = "sim.node";
const TIME: &str = "sim.time";

/// tracing takes the values as an array. An event with more is passed on as it is.
const MAX_FIELDS: usize = 64;

pub(super) fn forward(event: &Event<'_>, place: &Place, to: &Dispatch) {
    let metadata = with_stamp(event.metadata());
    if metadata.fields().len() > MAX_FIELDS {
        return to.event(event);
    }
    let field = |name| metadata.fields().field(name).expect("it was added");
    let mut values = Values::default();
    event.record(&mut values);
    values.push(&field(NODE), display(place.name().to_owned()));
    values.push(&field(TIME), display(place.time()));

    let padding = field(TIME);
    let values: [_; MAX_FIELDS] = array::from_fn(|index| match values.0.get(index) {
        Some((field, value)) => (field, Some(value.as_ref())),
        None => (&padding, None),
    });
    let values = metadata.fields().value_set(&values);
    if event.is_contextual() {
        to.event(&Event::new(metadata, &values));
    } else {
        to.event(&Event::new_child_of(
            event.parent().cloned(),
            metadata,
            &values,
        ));
    }
}

/// Returns a log statement's metadata with the two fields. It must be static, so it is leaked, once.
fn with_stamp(original: &'static Metadata<'static>) -> &'static Metadata<'static> {
    static BY_ADDRESS: Mutex<BTreeMap<usize, &Metadata<'_>>> = Mutex::new(BTreeMap::new());
    let mut known = BY_ADDRESS.lock().unwrap_or_else(PoisonError::into_inner);
    known
        .entry(ptr::from_ref(original).addr())
        .or_insert_with(|| {
            let names = original.fields().iter().map(|field| field.name());
            let names = Vec::from_iter(names.chain([NODE, TIME])).leak();
            Box::leak(Box::new(Metadata::new(
                original.name(),
                original.target(),
                *original.level(),
                original.file(),
                original.line(),
                original.module_path(),
                FieldSet::new(names, original.callsite()),
                Kind::EVENT,
            )))
        })
}

/// Copies of an event's values.
#[derive(Default)]
struct Values(Vec<(Field, Box<dyn Value>)>);

impl Values {
    fn push(&mut self, field: &Field, value: impl Value + 'static) {
        self.0.push((field.clone(), Box::new(value)));
    }
}

impl Visit for Values {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.push(field, display(format!("{value:?}")));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.push(field, value.to_owned());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.push(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.push(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.push(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.push(field, value);
    }
}
