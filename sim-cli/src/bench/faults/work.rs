//! The scenarios of `bench faults`. Hosts have realistic costs, and send all kinds of work during the fault.

use std::time::Duration;

use serf_sim::scenario::model::{Message, Model, Work, Writes};
use serf_sim::scenario::{Event, Nodes, Query, Span};

use crate::shapes::Named;

/// In this shape, both sides send many events, and catch up over uplinks of 1 Mbit/s.
const BACKLOG: &str = "backlog";

/// The seconds before and after the fault.
const START: u64 = 5;
const AFTERMATH: u64 = 40;

const BASE: &str = r#"
lasts = "1m"
cluster = { nodes = 1, joined = true }
hosts = { bytes_per_second = 12500000, per_input = "100us", per_kilobyte = "100us" }
"#;

/// These belong to the hosts, because the time to heal counts from the end of the last fault.
const THIN_UPLINKS: &[(&str, &str)] = &[
    ("hosts.bytes_per_second", "125000"),
    ("hosts.send_buffer", "64000"),
];

pub(super) fn model(shape: &Named, nodes: usize) -> Model {
    let hosts = if shape.name == BACKLOG {
        THIN_UPLINKS
    } else {
        &[]
    };
    let mut model = Model::parse_with(BASE, hosts).expect("the base is valid");
    model.cluster.nodes = nodes;
    model.lasts = seconds(START + shape.seconds + AFTERMATH);
    model.work = work(shape, nodes);
    model.faults = shape.faults(nodes);
    for fault in &mut model.faults {
        fault.at = seconds(START);
        fault.lasts = Some(seconds(shape.seconds));
    }
    model
}

/// In a split, only the smaller side sends.
fn work(shape: &Named, nodes: usize) -> Vec<Work> {
    let minority = shape.minority(nodes);
    let is_split = minority > 0;
    let senders = || Nodes::range(0, if is_split { minority } else { nodes });
    let every = |every| Work {
        from: seconds(START + 1),
        until: Some(seconds(START + shape.seconds * 3 / 4)),
        every,
        ..Work::default()
    };
    let (interval, payload) = if shape.name == BACKLOG {
        (millis(150), 400)
    } else {
        (seconds(2), 0)
    };
    let mut work = vec![
        Work {
            event: Some(Event {
                nodes: senders(),
                payload,
            }),
            ..every(interval)
        },
        Work {
            query: Some(Query {
                nodes: senders(),
                payload: 0,
                timeout: None,
                relays: 0,
            }),
            ..every(seconds(5))
        },
        Work {
            state: Some(Writes {
                nodes: senders(),
                ..Writes::default()
            }),
            ..every(seconds(5))
        },
    ];
    if !is_split {
        work.push(Work {
            message: Some(Message {
                nodes: senders(),
                payload: 0,
            }),
            ..every(millis(500))
        });
    }
    work
}

fn seconds(count: u64) -> Span {
    Span(Duration::from_secs(count))
}

fn millis(count: u64) -> Span {
    Span(Duration::from_millis(count))
}
