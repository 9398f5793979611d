//! `--fault`: ready faults for what operators ask about most, as overrides of a scenario.

use std::fmt;

use serf_sim::scenario::{Span, Trial};

/// The time from the end of the previous fault, or from the start, until a ready fault begins.
const BEFORE: std::time::Duration = std::time::Duration::from_secs(10);

const ACCEPTED: &str = "expected lost-zone:NODES, three-zones[:NODES:NODES], bridge, one-peer, or with \
                        optional :NODES rolling-restart, scale-down, one-way, no-udp, no-tcp, flapping or \
                        thin-link, with nodes such as zone=b, web-* or 'last 25%'";

/// A ready fault and its nodes.
#[derive(Debug, Clone)]
pub(crate) struct ReadyFault {
    kind: &'static Kind,
    selections: Vec<String>,
}

#[derive(Debug)]
struct Kind {
    name: &'static str,
    /// The keys of its `[[fault]]` with their values, other than the start and the nodes.
    keys: &'static [(&'static str, &'static str)],
    /// The keys that select nodes.
    selects: &'static [&'static str],
    /// The default selections, as on the command line.
    default: Option<&'static str>,
}

const LASTING: (&str, &str) = ("for", "2m");
const BOTH_SIDES: &[&str] = &["partition.side", "partition.other"];
const A_THIRD: Option<&str> = Some("0..33%");
const ROLLING_RESTART: &str = "rolling-restart";

const KINDS: &[Kind] = &[
    Kind {
        name: "lost-zone",
        keys: &[LASTING],
        selects: &["partition.side"],
        default: None,
    },
    Kind {
        name: ROLLING_RESTART,
        keys: &[(
            "restart",
            r#"{ leave = true, down = "10s", every = "15s" }"#,
        )],
        selects: &["restart.nodes"],
        default: Some("all"),
    },
    Kind {
        name: "scale-down",
        keys: &[],
        selects: &["leave.nodes"],
        default: Some("last 25%"),
    },
    Kind {
        name: "three-zones",
        keys: &[LASTING],
        selects: BOTH_SIDES,
        default: Some("0..33%:33%..67%"),
    },
    Kind {
        name: "bridge",
        keys: &[LASTING],
        selects: BOTH_SIDES,
        default: Some("0..50%:50%..-1"),
    },
    Kind {
        name: "one-peer",
        keys: &[LASTING],
        selects: BOTH_SIDES,
        default: Some("0:1..-1"),
    },
    Kind {
        name: "one-way",
        keys: &[LASTING, ("partition.one_way", "true")],
        selects: &["partition.side"],
        default: A_THIRD,
    },
    Kind {
        name: "no-udp",
        keys: &[LASTING, ("partition.traffic", "datagrams")],
        selects: &["partition.side"],
        default: A_THIRD,
    },
    Kind {
        name: "no-tcp",
        keys: &[LASTING, ("partition.traffic", "streams")],
        selects: &["partition.side"],
        default: A_THIRD,
    },
    Kind {
        name: "flapping",
        keys: &[
            LASTING,
            ("link.loss", "1"),
            ("link.flap", r#"{ down = "20s", up = "20s" }"#),
        ],
        selects: &["link.side"],
        default: A_THIRD,
    },
    Kind {
        name: "thin-link",
        keys: &[LASTING, ("link.bytes_per_second", "125000")],
        selects: &["link.side"],
        default: A_THIRD,
    },
];

impl ReadyFault {
    /// Parses `KIND`, `KIND:NODES` or `KIND:NODES:NODES`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (name, nodes) = match text.split_once(':') {
            Some((name, nodes)) => (name, Some(nodes)),
            None => (text, None),
        };
        let kind = KINDS
            .iter()
            .find(|kind| kind.name == name)
            .ok_or(ACCEPTED)?;
        let nodes = nodes.or(kind.default).ok_or(ACCEPTED)?;
        let selections = Vec::from_iter(nodes.splitn(kind.selects.len(), ':').map(str::to_owned));
        if selections.len() < kind.selects.len() {
            return Err(ACCEPTED.to_owned());
        }
        Ok(Self { kind, selections })
    }

    /// Returns the overrides that append this fault to a scenario, after its last one.
    pub(crate) fn overrides(&self, trial: &Trial) -> Vec<(String, String)> {
        let model = trial.model();
        let nodes = model.cluster.nodes;
        let single = trial.faults.iter();
        let ends = single.map(|fault| fault.end(nodes).unwrap_or(fault.at.0));
        let at = Span(ends.max().unwrap_or_default() + BEFORE);
        let mut overrides = Vec::new();
        let mut set = |key: &str, value: &dyn fmt::Display| {
            overrides.push((
                format!("fault.{}.{key}", model.faults.len()),
                value.to_string(),
            ));
        };
        set("at", &at);
        for (key, value) in self.kind.keys {
            set(key, value);
        }
        for (key, selection) in self.kind.selects.iter().zip(&self.selections) {
            set(key, selection);
        }
        if self.kind.name == ROLLING_RESTART {
            set("restart.at_once", &(nodes / 20).max(1));
        }
        overrides
    }
}

impl fmt::Display for ReadyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind.name, self.selections.join(":"))
    }
}
