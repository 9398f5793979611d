//! The JSON that the page and a session exchange.

use serde::{Deserialize, Serialize};
use serf_sim::scenario::Frame;

use super::action::Action;

/// A request from the page.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub(crate) enum Command {
    /// Starts the run of a link.
    Open(String),
    /// Advances by at most this many milliseconds.
    Run(f64),
    Crash(Vec<usize>),
    Start(Vec<usize>),
    Cut(Vec<usize>),
    Heal(()),
    Event(usize),
    /// Sets the latency in milliseconds and the loss rate. `None` keeps the current value.
    Network(Option<f64>, Option<f64>),
    /// Requests a node's history.
    Story(usize),
    /// Starts a new cluster with this size, gossip interval in milliseconds, and fan-out.
    Begin(usize, u64, u8),
    /// Restarts the same cluster.
    Again(()),
    /// Requests only the session's settings.
    About(()),
}

/// A response to the page.
#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Reply {
    Frame(Step),
    Story(Vec<(f64, String)>),
    About(Box<About>),
    Wrong(String),
}

/// What happened since the last step.
#[derive(Debug, Serialize)]
pub(crate) struct Step {
    #[serde(flatten)]
    pub(super) frame: Frame,
    /// The actions that were performed, with their times in seconds.
    pub(super) actions: Vec<(f64, Action)>,
    /// Set if the run has reached the end of its link with another trace.
    pub(super) differs: Option<String>,
}

/// A session's settings, and the ways to repeat it.
#[derive(Debug, Serialize)]
pub(crate) struct About {
    pub(crate) scenario: String,
    pub(super) description: String,
    /// The scenarios that a link can name.
    pub(super) scenarios: Vec<String>,
    pub(crate) nodes: usize,
    /// The name of each node.
    pub(super) names: Vec<String>,
    /// As text, because JavaScript would round it.
    pub(crate) seed: String,
    /// The time in seconds, and the trace hash so far.
    pub(crate) at: f64,
    pub(crate) trace: String,
    /// The end of the link that is being repeated, in seconds.
    pub(super) until: Option<f64>,
    pub(super) link: String,
    /// The command that repeats the link.
    pub(super) repeat: String,
    /// The command that runs the actions as a scenario, with its checks.
    pub(super) command: String,
    /// The typical latency, in milliseconds.
    pub(super) latency: f64,
    pub(super) loss: f64,
    pub(super) interval: f64,
    pub(super) fanout: u8,
}
