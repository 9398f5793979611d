//! The requests of a coordinator and the replies of a host, in JSON. Later releases may add fields.

use std::collections::BTreeMap;
use std::time::Duration;

use regex::Regex;
use serde::{Deserialize, Serialize};
use serf_core::Tags;
use serf_tokio::Handle;

/// Starts the payload of each request, after the prefix of all requests between agents.
pub(in crate::agent) const REQUEST_PREFIX: &[u8] = b"rollout\n";

/// The least number of usable instances, by service.
pub(super) type Minimums = BTreeMap<String, usize>;

/// What runs, and where. A signature covers all of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) id: String,
    /// The handlers with the filter `user:NAME` run.
    pub(crate) name: String,
    pub(crate) payload: String,
    /// The names of the members; empty selects all.
    pub(crate) nodes: Vec<String>,
    /// A pattern for the whole value of each tag.
    pub(crate) tags: BTreeMap<String, String>,
}

impl Step {
    /// Returns what a signature covers besides the name and the payload.
    pub(crate) fn scope(&self) -> String {
        serde_json::to_string(&(&self.id, &self.nodes, &self.tags))
            .expect("plain data has a JSON form")
    }

    /// Returns the test of a member's name and tags. Fails if a pattern is invalid.
    pub(super) fn selector(&self) -> Result<impl Fn(&str, &Tags) -> bool + '_, String> {
        let mut patterns = Vec::new();
        for (key, pattern) in &self.tags {
            let whole = format!("^(?:{})$", serf_core::pattern::rewrite(pattern));
            let regex = Regex::new(&whole)
                .map_err(|error| format!("invalid pattern for the tag '{key}': {error}"))?;
            patterns.push((key, regex));
        }
        Ok(move |name: &str, tags: &Tags| {
            let value = |key: &String| tags.get(key).map_or("", String::as_str);
            (self.nodes.is_empty() || self.nodes.iter().any(|node| node == name))
                && patterns
                    .iter()
                    .all(|(key, regex)| regex.is_match(value(key)))
        })
    }
}

/// How a host takes its turn.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TurnOptions {
    pub(super) drain: bool,
    /// The time between a drain that all members have applied and the step.
    pub(super) grace: Duration,
    /// The limit of the step. Without one, the host's `handler_timeout` applies.
    pub(super) timeout: Option<Duration>,
    /// The limit of each wait: for a drain, for health, for a minimum and for a silent host.
    pub(super) wait: Duration,
    pub(super) minimums: Minimums,
}

/// Why a host is enrolled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Purpose {
    /// It only says whether it could take part.
    Check,
    Start,
    Resume,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Call {
    /// Lets the coordinator's `attempt` start the step, and no earlier attempt.
    Enrol {
        step: Step,
        /// The trailer of a signed payload; empty for none.
        signature: String,
        attempt: u64,
        purpose: Purpose,
    },
    /// Starts the host's turn unless it has had it. The reply waits a moment for another stage than `seen`.
    Start {
        id: String,
        attempt: u64,
        options: TurnOptions,
        seen: Stage,
    },
    /// Takes the right to start away from `attempt`. The reply waits as that to `Start` does.
    Release {
        id: String,
        attempt: u64,
        seen: Stage,
    },
    Status {
        id: String,
    },
    /// Asks a coordinator whether it is still at work.
    Coordinates {
        id: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Reply {
    Status(Status),
    Refused(String),
    /// The host has no record of the roll-out.
    Forgotten,
    /// A later attempt has enrolled the host.
    Superseded,
    Coordinates(bool),
}

/// How far a host has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stage {
    #[default]
    Waiting,
    /// It checks the minimums, and drains itself if it is to.
    Preparing,
    Running,
    /// The step has succeeded, and the host waits for its checks.
    Checking,
    Succeeded,
    Failed,
    /// The step has succeeded, but the host's services are not healthy.
    Unhealthy,
    /// Its agent has restarted, so the result is not known.
    Restarted,
    /// Its turn has ended before the step. A resumed roll-out tries again.
    Skipped,
    /// It does not answer the coordinator, or refuses a resumed roll-out.
    Unreachable,
    /// It cannot take part.
    Excluded,
}

impl Stage {
    pub(super) const fn is_active(self) -> bool {
        matches!(self, Self::Preparing | Self::Running | Self::Checking)
    }

    pub(super) const fn is_failure(self) -> bool {
        matches!(
            self,
            Self::Failed | Self::Unhealthy | Self::Restarted | Self::Skipped | Self::Unreachable
        )
    }

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Preparing => "preparing",
            Self::Running => "running",
            Self::Checking => "checking",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Unhealthy => "unhealthy",
            Self::Restarted => "restarted",
            Self::Skipped => "skipped",
            Self::Unreachable => "unreachable",
            Self::Excluded => "excluded",
        }
    }
}

/// What is known about one host's turn.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub(super) stage: Stage,
    /// The cause of the stage, or a warning.
    pub(super) detail: String,
    pub(super) exit_status: Option<i32>,
    /// The end of what the step has printed.
    pub(super) output: String,
    /// How long the step has taken, once it has ended.
    pub(super) millis: u64,
    /// Whether a roll-out has the host drained.
    pub(super) drained: bool,
    /// Whether an operator's drain has excused its checks, so that its success proves nothing.
    pub(super) excused: bool,
}

impl Status {
    pub(super) fn new(stage: Stage, detail: impl Into<String>) -> Self {
        Self {
            stage,
            detail: detail.into(),
            ..Self::default()
        }
    }

    /// Returns the status of a host that has answered [`Reply::Forgotten`].
    pub(super) fn forgotten() -> Self {
        Self::new(
            Stage::Restarted,
            "it has no record of this roll-out, as after a restart without a snapshot, and will not run the step",
        )
    }
}

impl Call {
    /// Sends the request to a member, which may be this one. The error says why there is no reply.
    pub(super) async fn send(
        &self,
        node: &Handle,
        member: &str,
        timeout: Duration,
    ) -> Result<Reply, String> {
        let mut payload = [Handle::AGENT_REQUEST_PREFIX, REQUEST_PREFIX].concat();
        serde_json::to_writer(&mut payload, self).expect("plain data has a JSON form");
        let reply = node.request(member, &payload, timeout).await;
        let reply = reply.map_err(|error| error.to_string())?;
        serde_json::from_slice(&reply).map_err(|_| "its reply is not that of an agent".to_owned())
    }
}
