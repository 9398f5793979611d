//! `--fault`: ready faults for what operators ask about most, as overrides of a scenario.

use std::fmt;
use std::time::Duration;

use serf_sim::scenario::{Span, Trial};

use crate::shapes::{self, Named, SHAPES, Sides};

/// The time from the end of the previous fault, or from the start, until a ready fault begins.
const BEFORE: Duration = Duration::from_secs(10);

/// How long a network fault lasts, unless its name implies that.
const LASTS: Duration = Duration::from_secs(120);

/// A shape whose nodes are selected keeps only its kind of damage: that of a cluster of this size.
const NOMINAL_NODES: usize = 100;

/// A ready fault and its nodes.
#[derive(Debug, Clone)]
pub(crate) struct ReadyFault {
    name: String,
    kind: Kind,
    selections: Vec<String>,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    Network(&'static Named),
    RollingRestart,
    ScaleDown,
}

/// Returns the help of the option, which also explains a mistake.
pub(crate) fn help() -> String {
    let shapes = Vec::from_iter(SHAPES.iter().map(|shape| shape.name)).join(", ");
    format!(
        "Add a ready fault: lost-zone:NODES, rolling-restart[:NODES], scale-down[:NODES], or a shape of network \
         fault: {shapes}. Nodes are selections such as zone=b, web-* or 'last 25%'"
    )
}

/// Returns when the last fault ends that a ready one waits for. Recurring faults and those of hosts go on meanwhile.
pub(crate) fn last_end(trial: &Trial) -> Duration {
    let nodes = trial.cluster.nodes;
    let common = trial
        .faults
        .iter()
        .map(|it| it.end(nodes).unwrap_or(it.at.0));
    let firewalls = trial
        .model()
        .faults
        .into_iter()
        .filter(|it| it.firewall.is_some());
    let firewalls = firewalls.map(|it| it.end(nodes).unwrap_or(it.at.0));
    common.chain(firewalls).max().unwrap_or_default()
}

impl ReadyFault {
    /// Parses `KIND`, `KIND:NODES` or `KIND:NODES:NODES`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (name, nodes) = match text.split_once(':') {
            Some((name, nodes)) => (name, Some(nodes)),
            None => (text, None),
        };
        let shape = |name| {
            shapes::find(name).ok_or_else(|| help().replace("Add a ready fault:", "expected"))
        };
        let one = |default| Sides { count: 1, default };
        let (kind, sides) = match name {
            "rolling-restart" => (Kind::RollingRestart, one(Some("all"))),
            "scale-down" => (Kind::ScaleDown, one(Some("last 25%"))),
            "lost-zone" if nodes.is_some() => (Kind::Network(shape("third")?), one(None)),
            _ => shape(name).map(|shape| (Kind::Network(shape), shape.sides))?,
        };
        let selections = nodes.or(sides.default).into_iter();
        let selections = selections.flat_map(|nodes| nodes.splitn(sides.count.max(1), ':'));
        let selections = Vec::from_iter(selections.map(str::to_owned));
        if nodes.is_some() && selections.len() != sides.count {
            return Err(format!("expected {name}{}", ":NODES".repeat(sides.count)));
        }
        Ok(Self {
            name: name.to_owned(),
            kind,
            selections,
        })
    }

    /// Returns the overrides that append this fault to a scenario, after its last one.
    pub(crate) fn overrides(&self, trial: &Trial) -> Vec<(String, String)> {
        let model = trial.model();
        let nodes = model.cluster.nodes;
        let at = Span(last_end(trial) + BEFORE);
        let mut overrides = Vec::new();
        for (keys, nth) in self.entries(nodes).into_iter().zip(model.faults.len()..) {
            let keys = [("at".to_owned(), at.to_string())].into_iter().chain(keys);
            overrides.extend(keys.map(|(key, value)| (format!("fault.{nth}.{key}"), value)));
        }
        overrides
    }

    /// Returns the keys of each `[[fault]]`, other than its start.
    fn entries(&self, nodes: usize) -> Vec<Vec<(String, String)>> {
        let key = |key: &str, value: &dyn fmt::Display| (key.to_owned(), value.to_string());
        match self.kind {
            Kind::RollingRestart => vec![vec![
                key(
                    "restart",
                    &r#"{ leave = true, down = "10s", every = "15s" }"#,
                ),
                key("restart.nodes", &self.selections[0]),
                key("restart.at_once", &(nodes / 20).max(1)),
            ]],
            Kind::ScaleDown => vec![vec![key("leave.nodes", &self.selections[0])]],
            Kind::Network(shape) => {
                let is_selected = !self.selections.is_empty();
                let own = shape
                    .is_timed()
                    .then_some(Duration::from_secs(shape.seconds));
                let faults = shape.faults(if is_selected { NOMINAL_NODES } else { nodes });
                let entries = faults.into_iter().map(|fault| {
                    let kind = fault.kind();
                    let mut all =
                        toml::Value::try_from(fault).expect("a fault is representable in TOML");
                    if let Some(keys) = all[kind].as_table_mut().filter(|_| is_selected) {
                        keys.remove("other");
                    }
                    let mut keys = vec![
                        key("for", &Span(own.unwrap_or(LASTS))),
                        key(kind, &all[kind]),
                    ];
                    let sides = ["side", "other"].into_iter().zip(&self.selections);
                    keys.extend(sides.map(|(side, nodes)| key(&format!("{kind}.{side}"), nodes)));
                    keys
                });
                entries.collect()
            }
        }
    }
}

impl fmt::Display for ReadyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.selections
            .iter()
            .try_for_each(|nodes| write!(f, ":{nodes}"))
    }
}
