//! The requests of a coordinator and the replies of a host, in JSON. Later releases may add fields.
//!
//! Version 0.1.6 ignores the fields that have a default here, and gives an empty reply to a call that it lacks.

use std::collections::{BTreeMap, BTreeSet};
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

/// What the operator says about the step. Unlike the options, it is the same in every attempt.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Terms {
    /// The services that are drained and judged; empty selects all.
    pub(super) services: BTreeSet<String>,
    /// Whether the step restarts the agent, by itself or with its host.
    pub(super) restart: bool,
}

impl Terms {
    pub(super) fn covers(&self, service: &str) -> bool {
        self.services.is_empty() || self.services.contains(service)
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
    /// For how long the host must stay healthy once it is back in service.
    #[serde(default)]
    pub(super) watch: Duration,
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
        #[serde(default)]
        terms: Terms,
    },
    /// Starts the host's turn unless it has had it. The reply waits a moment for another stage than `seen`.
    Start {
        id: String,
        attempt: u64,
        options: TurnOptions,
        seen: Stage,
        /// For a host that was enrolled by an earlier release of its agent.
        #[serde(default)]
        terms: Terms,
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
    /// Ends the roll-out here: its coordination, its enrolment and its turn. The reply waits for the turn's end.
    Stop {
        id: String,
    },
    /// Gives a host that has succeeded the coordinator's verdict that it has not stayed healthy.
    Condemn {
        id: String,
        detail: String,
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
    /// The step runs, or the host waits for the restart that the step has asked for.
    Running,
    /// The step has succeeded, and the host waits for its checks.
    Checking,
    /// It is back in service. See [`Status::watching`].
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

    /// Returns whether it is a failure that no later attempt can change.
    pub(super) const fn is_verdict(self) -> bool {
        matches!(self, Self::Failed | Self::Unhealthy | Self::Restarted)
    }

    /// Returns whether a host's own record at this stage means that the step has started there.
    pub(super) const fn has_run(self) -> bool {
        matches!(self, Self::Running | Self::Checking | Self::Succeeded) || self.is_verdict()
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
    /// Whether its success proves nothing, because it gets no traffic or its checks have not passed.
    pub(super) excused: bool,
    /// The services that have a check here. Version 0.1.6 does not report them.
    pub(super) checked: Option<BTreeSet<String>>,
    /// Whether an earlier roll-out of the handler has failed here, so that this one has to repair the host.
    pub(super) repairs: bool,
    /// The ids of the instances that were down before the step, and are not judged.
    pub(super) ignored: BTreeSet<String>,
    /// The services that have passed their checks since the step, and get traffic.
    pub(super) proven: BTreeSet<String>,
    /// Whether it has succeeded, but still watches its checks and may yet become unhealthy.
    pub(super) watching: bool,
    /// The length of the watch that it has completed.
    pub(super) watched: Duration,
    /// Whether its step seems to hang.
    pub(super) stuck: bool,
}

impl Status {
    pub(super) fn new(stage: Stage, detail: impl Into<String>) -> Self {
        Self {
            stage,
            detail: detail.into(),
            ..Self::default()
        }
    }

    /// Returns whether the host still works on its turn or on its watch.
    pub(super) const fn is_open(&self) -> bool {
        self.stage.is_active() || self.watching
    }

    /// Ends the turn or the watch with a failure, and keeps what is known about the step.
    pub(super) fn fail(&mut self, stage: Stage, detail: impl Into<String>) {
        self.stage = stage;
        self.detail = detail.into();
        self.watching = false;
        self.stuck = false;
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
