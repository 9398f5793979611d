//! Reports a roll-out's progress to the client that has asked for it.

use std::time::Duration;

use tokio::sync::mpsc;

use super::messages::Status;
use super::schedule::Host;
use crate::rpc::protocol::{RolloutHost, RolloutRecord, rollout};

/// The hosts in one record.
const HOSTS_PER_RECORD: usize = 128;

/// How long a client may leave the records unread before it counts as gone.
const SEND_TIME: Duration = Duration::from_secs(60);

/// How a request has ended.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// One of the results of [`rollout`].
    pub(super) result: String,
    pub(super) summary: String,
    /// The members that match the filters and are not among the hosts.
    pub(super) missed: Vec<String>,
}

impl Outcome {
    pub(super) fn new(result: &str, summary: String) -> Self {
        Self {
            result: result.to_owned(),
            summary,
            missed: Vec::new(),
        }
    }
}

/// Sending fails only if the client has gone, which [`is_gone`](Self::is_gone) reports.
pub(super) struct Progress {
    /// `None` if no client has asked.
    records: Option<mpsc::Sender<RolloutRecord>>,
    is_stalled: bool,
    /// What the client knows about each host, by its index.
    reported: Vec<Option<Status>>,
    reason: Option<String>,
}

impl Progress {
    pub(super) const fn new(records: Option<mpsc::Sender<RolloutRecord>>) -> Self {
        Self {
            records,
            is_stalled: false,
            reported: Vec::new(),
            reason: None,
        }
    }

    pub(super) fn is_gone(&self) -> bool {
        self.is_stalled || self.records.as_ref().is_some_and(mpsc::Sender::is_closed)
    }

    /// Sends the hosts whose status has changed.
    pub(super) async fn hosts(&mut self, hosts: &[Host]) {
        self.hosts_except(hosts, &[]).await;
    }

    /// The same without the hosts at these indices, whose batch has yet to be announced.
    pub(super) async fn hosts_except(&mut self, hosts: &[Host], except: &[usize]) {
        self.reported.resize(hosts.len(), None);
        let mut changed = Vec::new();
        for (index, (host, reported)) in hosts.iter().zip(&mut self.reported).enumerate() {
            if reported.as_ref() != Some(&host.status) && !except.contains(&index) {
                *reported = Some(host.status.clone());
                changed.push(describe(host));
            }
        }
        for hosts in changed.chunks(HOSTS_PER_RECORD) {
            let record = RolloutRecord {
                kind: rollout::HOSTS.to_owned(),
                hosts: hosts.to_vec(),
                ..RolloutRecord::default()
            };
            self.send(record).await;
        }
    }

    /// Sends a sentence.
    pub(super) async fn note(&mut self, text: String) {
        self.say(rollout::NOTE, text).await;
    }

    /// Sends a record of this kind that has only a text.
    pub(super) async fn say(&mut self, kind: &str, text: String) {
        let record = RolloutRecord {
            kind: kind.to_owned(),
            text,
            ..RolloutRecord::default()
        };
        self.send(record).await;
    }

    /// Says what the roll-out waits for, if that has changed.
    pub(super) async fn waiting(&mut self, reason: Option<String>) {
        if reason != self.reason
            && let Some(reason) = &reason
        {
            self.note(format!("Waiting for {reason}")).await;
        }
        self.reason = reason;
    }

    /// Sends the last record.
    pub(super) async fn end(mut self, outcome: Outcome) {
        // A client that was only suspended still learns why the roll-out has ended.
        self.is_stalled = false;
        let record = RolloutRecord {
            kind: rollout::DONE.to_owned(),
            result: outcome.result,
            text: outcome.summary,
            missed: outcome.missed,
            hosts: Vec::new(),
        };
        self.send(record).await;
    }

    async fn send(&mut self, record: RolloutRecord) {
        if let Some(records) = &self.records
            && !self.is_stalled
        {
            self.is_stalled = records.send_timeout(record, SEND_TIME).await.is_err();
        }
    }
}

fn describe(host: &Host) -> RolloutHost {
    let status = host.status.clone();
    RolloutHost {
        name: host.name.clone(),
        zone: host.zone.clone(),
        state: status.stage.as_str().to_owned(),
        detail: status.detail,
        exit_status: status.exit_status,
        output: status.output,
        duration_ms: status.millis,
        drained: status.drained,
    }
}
