//! Messages that start, resume and list staged roll-outs.

use std::collections::BTreeMap;

use crate::rpc::codec::records;

/// The values of the fields of roll-outs.
pub mod rollout {
    /// Action: starts a new roll-out.
    pub const START: &str = "start";
    /// Action: only finds out which members can take part.
    pub const CHECK: &str = "check";
    /// Action: continues an earlier roll-out.
    pub const RESUME: &str = "resume";
    /// Action: asks each host how far it has come.
    pub const STATUS: &str = "status";
    /// Action: starts no further host, and ends the turns that are in progress.
    pub const STOP: &str = "stop";

    /// Record: hosts whose state has changed.
    pub const HOSTS: &str = "hosts";
    /// Record: a sentence about the progress.
    pub const NOTE: &str = "note";
    /// Record: a note that the step will now restart the agent which the client talks to. The client should then
    /// connect again and resume the roll-out.
    pub const RESTARTING: &str = "restarting";
    /// Record: the last one, with the result.
    pub const DONE: &str = "done";

    /// Result: the roll-out has not ended.
    pub const RUNNING: &str = "running";
    /// Result: every host that took part has succeeded.
    pub const SUCCEEDED: &str = "succeeded";
    /// Result: at least one host has not succeeded.
    pub const FAILED: &str = "failed";
    /// Result: a minimum allowed no further host.
    pub const BLOCKED: &str = "blocked";
    /// Result: its client or its coordinator has gone.
    pub const INTERRUPTED: &str = "interrupted";
    /// Result: an operator has stopped it.
    pub const STOPPED: &str = "stopped";
    /// Result: the request has started no step.
    pub const REFUSED: &str = "refused";
    /// Result: a check has found no obstacle.
    pub const CHECKED: &str = "checked";
}

records! {
    /// Body of `rollout`. An option that is nil has its default or, when a roll-out is resumed, its earlier value.
    #[non_exhaustive]
    pub struct RolloutRequest {
        /// One of the actions of [`rollout`].
        "Action" => action: String,
        /// Up to 32 letters and digits. The client chooses a new one for each roll-out.
        "ID" => id: String,
        /// The handlers with the filter `user:NAME` run.
        "Name" => name: String,
        /// Their standard input, of up to 8 KiB.
        "Payload" => payload: String,
        /// The names of the members; none means all.
        "Nodes" => nodes: Vec<String>,
        /// A pattern for the whole value of each tag.
        "Tags" => tags: BTreeMap<String, String>,
        /// The key of a tag whose values go one at a time; empty for none.
        "By" => by: String,
        /// What signing appends to the payload; empty for none.
        "Signature" => signature: String,
        /// The hosts that must succeed before batches grow.
        "Canary" => canary: Option<u64>,
        /// The size of a batch, such as `5` or `25%`.
        "Batch" => batch: Option<String>,
        /// The number of failures that stops the roll-out.
        "StopAfter" => stop_after: Option<u64>,
        /// The usable instances that must remain, each as `COUNT` or `SERVICE=COUNT`.
        "Minimums" => minimums: Vec<String>,
        /// Whether each host is drained for its step.
        "Drain" => drain: bool,
        /// Milliseconds between a drain and the step.
        "GraceMillis" => grace_ms: Option<u64>,
        /// Milliseconds after which a step is killed.
        "TimeoutMillis" => timeout_ms: Option<u64>,
        /// Milliseconds to wait for a drain, for health, for a minimum and for a silent host.
        "WaitMillis" => wait_ms: Option<u64>,
        /// Milliseconds for which each batch is watched.
        "PauseMillis" => pause_ms: Option<u64>,
        /// Whether to go on without the members that cannot take part.
        "SkipUnable" => skip_unable: bool,
        /// The services that are drained and judged; none means all. Agents before 0.1.7 ignore it.
        "Services" => services: Vec<String>,
        /// Whether the step restarts the agent or reboots the host. Agents before 0.1.7 ignore it.
        "Restart" => restart: bool,
    }

    /// Record of `rollout`.
    #[non_exhaustive]
    pub struct RolloutRecord {
        /// One of the records of [`rollout`].
        "Type" => kind: String,
        /// The hosts whose state has changed. The first records have all hosts.
        "Hosts" => hosts: Vec<RolloutHost>,
        /// A note, or the summary of the last record.
        "Text" => text: String,
        /// In the last record, one of the results of [`rollout`].
        "Result" => result: String,
        /// In the last record, the members that match the filters and are not among the hosts.
        "Missed" => missed: Vec<String>,
    }

    /// One host of a roll-out.
    #[non_exhaustive]
    #[derive(serde::Serialize)]
    pub struct RolloutHost {
        /// The member's name.
        "Name" => name: String,
        /// The tag by which the roll-out proceeds, such as `zone=a`; empty for none.
        "Zone" => zone: String,
        /// `waiting`, `preparing`, `running`, `checking`, `succeeded`, `failed`, `unhealthy`, `restarted`,
        /// `skipped`, `unreachable` or `excluded`.
        "State" => state: String,
        /// The cause of the state, or a warning.
        "Detail" => detail: String,
        /// The step's exit status, if it has one.
        "ExitStatus" => exit_status: Option<i32>,
        /// The last 2 KiB of the step's output.
        "Output" => output: String,
        /// How long the step has taken, in milliseconds, once it has ended.
        "DurationMillis" => duration_ms: u64,
        /// Whether a roll-out had the host drained when it last answered.
        "Drained" => drained: bool,
    }

    /// Response to `rollouts`.
    #[non_exhaustive]
    pub struct RolloutsResponse {
        /// The latest roll-outs, newest first.
        "Rollouts" => rollouts: Vec<RolloutSummary>,
    }

    /// A roll-out, as the cluster's keys have it.
    #[non_exhaustive]
    #[derive(serde::Serialize)]
    pub struct RolloutSummary {
        /// Its id.
        "ID" => id: String,
        /// The name of its handler.
        "Name" => name: String,
        /// Its payload.
        "Payload" => payload: String,
        /// The names by which it selected members.
        "Nodes" => nodes: Vec<String>,
        /// The tags by which it selected members.
        "Tags" => tags: BTreeMap<String, String>,
        /// The number of its hosts.
        "Members" => members: u64,
        /// The member that started it, or last resumed it.
        "Coordinator" => coordinator: String,
        /// When that was, in milliseconds since 1970.
        "Time" => time: i64,
        /// One of the results of [`rollout`].
        "Result" => result: String,
        /// A sentence about the result.
        "Summary" => summary: String,
        /// Whether it was started with a signature. Agents before 0.1.7 do not record that.
        "Signed" => signed: bool,
    }
}
