//! `--fault`: ready faults for what operators ask about most, as overrides of a scenario.

use std::fmt;

use serf_sim::scenario::{Span, Trial};

/// The time from the end of the previous fault, or from the start, until a ready fault begins.
const BEFORE: std::time::Duration = std::time::Duration::from_secs(10);

const ACCEPTED: &str = "expected lost-zone:NODES, rolling-restart[:NODES] or scale-down[:NODES], \
                        with nodes such as zone=b, web-* or 'last 25%'";

/// A ready fault and its nodes.
#[derive(Debug, Clone)]
pub(crate) struct ReadyFault {
    kind: Kind,
    nodes: String,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    /// The nodes are cut off from the rest for two minutes.
    LostZone,
    /// A twentieth of the cluster at a time leaves, and is back after ten seconds.
    RollingRestart,
    /// The nodes leave together, for good.
    ScaleDown,
}

impl Kind {
    const ALL: [Self; 3] = [Self::LostZone, Self::RollingRestart, Self::ScaleDown];

    fn name(self) -> &'static str {
        match self {
            Self::LostZone => "lost-zone",
            Self::RollingRestart => "rolling-restart",
            Self::ScaleDown => "scale-down",
        }
    }

    fn default_nodes(self) -> Option<&'static str> {
        match self {
            Self::LostZone => None,
            Self::RollingRestart => Some("all"),
            Self::ScaleDown => Some("last 25%"),
        }
    }
}

impl ReadyFault {
    /// Parses `KIND` or `KIND:NODES`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (name, nodes) = match text.split_once(':') {
            Some((name, nodes)) => (name, Some(nodes)),
            None => (text, None),
        };
        let kind = Kind::ALL.into_iter().find(|it| it.name() == name);
        let kind = kind.ok_or(ACCEPTED)?;
        let nodes = nodes.or(kind.default_nodes()).ok_or(ACCEPTED)?.to_owned();
        Ok(Self { kind, nodes })
    }

    /// Returns the overrides that append this fault to a scenario, after its last one.
    pub(crate) fn overrides(&self, trial: &Trial) -> Vec<(String, String)> {
        let ends = trial.faults.iter();
        let ends = ends.map(|it| it.end(trial.cluster.nodes).unwrap_or(it.at.0));
        let at = Span(ends.max().unwrap_or_default() + BEFORE);
        let at_once = (trial.cluster.nodes / 20).max(1);
        let (entry, nodes) = match self.kind {
            Kind::LostZone => (r#"for = "2m""#.to_owned(), "partition.side"),
            Kind::RollingRestart => (
                format!(
                    r#"restart = {{ at_once = {at_once}, leave = true, down = "10s", every = "15s" }}"#
                ),
                "restart.nodes",
            ),
            Kind::ScaleDown => ("leave = {}".to_owned(), "leave.nodes"),
        };
        let key = format!("fault.{}", trial.faults.len() + trial.host_faults.len());
        vec![
            (key.clone(), format!(r#"{{ at = "{at}", {entry} }}"#)),
            (format!("{key}.{nodes}"), self.nodes.clone()),
        ]
    }
}

impl fmt::Display for ReadyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind.name(), self.nodes)
    }
}
