//! The scenarios of `bench faults`. Hosts have realistic costs, and send all kinds of work during the fault.

use std::time::Duration;

use serf_sim::scenario::model::{Fault, Firewall, Message, Model, Shape, Work, Writes};
use serf_sim::scenario::{Event, Flap, Links, Nodes, Query, Share, Span, Times, Traffic};

pub(in crate::bench) const NAMES: [&str; 24] = [
    "calm",
    "one-pair",
    "two-racks",
    "three-zones",
    "ring",
    "bridge",
    "one-peer",
    "one-way",
    "no-udp",
    "no-tcp",
    "firewall",
    "firewall-udp",
    "thin-link",
    "flapping",
    "congested",
    "flip-flop",
    "lossy",
    "minority-1",
    "minority-3",
    "tenth",
    "third",
    "third-10s",
    "third-20s",
    "backlog",
];

pub(super) const DEFAULT: [&str; 8] = [
    "calm",
    "three-zones",
    "bridge",
    "no-udp",
    "flip-flop",
    "minority-3",
    "tenth",
    "backlog",
];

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

pub(super) struct Case {
    faults: Vec<Fault>,
    seconds: u64,
    /// The size of the smaller side of a split, or zero. These are the first nodes, and only they send.
    pub(super) minority: usize,
    /// Whether both sides send many events, and catch up over uplinks of 1 Mbit/s.
    has_backlog: bool,
}

impl Case {
    /// Returns one of [`NAMES`].
    pub(super) fn named(name: &str, nodes: usize) -> Self {
        let lasting = |faults, seconds| Self {
            faults,
            seconds,
            minority: 0,
            has_backlog: false,
        };
        let cut =
            |shape: Shape, seconds| lasting(shape.faults(&Vec::from_iter(0..nodes), 0), seconds);
        let split = |shape, minority, seconds| Self {
            minority,
            ..cut(shape, seconds)
        };
        let damaged = |side, loss, seconds, change: fn(&mut Links)| {
            let mut links = Links::new(side);
            links.loss = Some(Share(loss));
            change(&mut links);
            lasting(
                vec![Fault {
                    link: Some(links),
                    ..Fault::default()
                }],
                seconds,
            )
        };
        let third = nodes / 3;
        let firewall = |traffic| Fault {
            firewall: Some(Firewall {
                side: Nodes::range(0, third),
                other: None,
                traffic,
                refuse: false,
            }),
            ..Fault::default()
        };
        let few = (nodes / 100).max(1);
        match name {
            "calm" => lasting(Vec::new(), 60),
            "one-pair" => cut(Shape::OnePair, 60),
            "two-racks" => cut(Shape::TwoRacks, 60),
            "three-zones" => cut(Shape::ThreeZones, 60),
            "ring" => cut(Shape::Ring, 60),
            "bridge" => cut(Shape::Bridge, 120),
            "one-peer" => cut(Shape::OnePeer, 120),
            "one-way" => split(Shape::OneWay, third, 120),
            "no-udp" => cut(Shape::NoUdp, 120),
            "no-tcp" => cut(Shape::NoTcp, 60),
            "firewall" => lasting(vec![firewall(Traffic::All)], 120),
            "firewall-udp" => lasting(vec![firewall(Traffic::Streams)], 60),
            "thin-link" => cut(Shape::ThinLink, 60),
            "flapping" => damaged(Nodes::range(0, third), 1.0, 100, flap),
            "congested" => damaged(Nodes::range(0, third), 0.2, 60, |links| {
                links.latency = Some(Times::Constant(millis(400)));
            }),
            // These two are from the Rapid paper (USENIX ATC 2018).
            "flip-flop" => damaged(Nodes::range(few, nodes), 1.0, 100, |links| {
                links.one_way = true;
                flap(links);
            }),
            "lossy" => damaged(Nodes::range(0, few), 0.8, 60, |links| links.one_way = true),
            "minority-1" => split(Shape::Minority1, 1, 120),
            "minority-3" => split(Shape::Minority3, 3, 120),
            "tenth" => split(Shape::Tenth, nodes / 10, 120),
            "third" => split(Shape::Third, third, 120),
            "third-10s" => split(Shape::Third, third, 10),
            "third-20s" => split(Shape::Third, third, 20),
            "backlog" => Self {
                has_backlog: true,
                ..cut(Shape::Third, 600)
            },
            _ => unreachable!("the command line accepts only the listed names"),
        }
    }

    pub(super) fn model(&self, nodes: usize) -> Model {
        let hosts = if self.has_backlog { THIN_UPLINKS } else { &[] };
        let mut model = Model::parse_with(BASE, hosts).expect("the base is valid");
        model.cluster.nodes = nodes;
        model.lasts = seconds(START + self.seconds + AFTERMATH);
        model.work = self.work(nodes);
        model.faults.clone_from(&self.faults);
        for fault in &mut model.faults {
            fault.at = seconds(START);
            fault.lasts = Some(seconds(self.seconds));
        }
        model
    }

    fn work(&self, nodes: usize) -> Vec<Work> {
        let is_split = self.minority > 0;
        let senders = || Nodes::range(0, if is_split { self.minority } else { nodes });
        let every = |every| Work {
            from: seconds(START + 1),
            until: Some(seconds(START + self.seconds * 3 / 4)),
            every,
            ..Work::default()
        };
        let (interval, payload) = if self.has_backlog {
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
}

fn flap(links: &mut Links) {
    links.flap = Some(Flap {
        down: seconds(20),
        up: seconds(20),
    });
}

fn seconds(count: u64) -> Span {
    Span(Duration::from_secs(count))
}

fn millis(count: u64) -> Span {
    Span(Duration::from_millis(count))
}
