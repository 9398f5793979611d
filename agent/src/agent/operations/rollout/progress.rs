//! Reports a roll-out's progress to the client that has asked for it.

use std::collections::BTreeMap;

use tokio::sync::mpsc;

use super::messages::{Stage, Status};
use super::schedule::Host;
use crate::rpc::protocol::{RolloutHost, RolloutRecord, rollout};
use crate::text::list;

/// The hosts in one record.
const HOSTS_PER_RECORD: usize = 128;

/// Sending fails only if the client has gone, which [`is_gone`](Self::is_gone) reports.
pub(super) struct Progress {
    records: mpsc::Sender<RolloutRecord>,
    /// What the client knows about each host, by its index.
    reported: Vec<Option<Status>>,
    reason: Option<String>,
}

impl Progress {
    pub(super) const fn new(records: mpsc::Sender<RolloutRecord>) -> Self {
        Self {
            records,
            reported: Vec::new(),
            reason: None,
        }
    }

    pub(super) fn is_gone(&self) -> bool {
        self.records.is_closed()
    }

    /// Sends the hosts whose status has changed.
    pub(super) async fn hosts(&mut self, hosts: &[Host]) {
        self.reported.resize(hosts.len(), None);
        let mut changed = Vec::new();
        for (host, reported) in hosts.iter().zip(&mut self.reported) {
            if reported.as_ref() != Some(&host.status) {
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
            let _ = self.records.send(record).await;
        }
    }

    /// Sends a sentence.
    pub(super) async fn note(&self, text: String) {
        self.send(rollout::NOTE, "", text).await;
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
    pub(super) async fn end(&self, result: &str, summary: String) {
        self.send(rollout::DONE, result, summary).await;
    }

    async fn send(&self, kind: &str, result: &str, text: String) {
        let record = RolloutRecord {
            kind: kind.to_owned(),
            result: result.to_owned(),
            text,
            hosts: Vec::new(),
        };
        let _ = self.records.send(record).await;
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

/// Counts the hosts at each stage, and names those that need attention.
pub(super) fn tally(hosts: &[Host]) -> String {
    let mut by_stage: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    for host in hosts {
        let names = by_stage.entry(host.status.stage.as_str()).or_default();
        names.push(&host.name);
    }
    let mut count = |stage: Stage| by_stage.remove(stage.as_str()).map_or(0, |it| it.len());
    let succeeded = count(Stage::Succeeded);
    let waiting = count(Stage::Waiting);
    let mut parts = vec![format!("{succeeded} of {} succeeded", hosts.len())];
    for (stage, names) in by_stage {
        parts.push(format!("{} {stage} ({})", names.len(), list(&names)));
    }
    if waiting > 0 {
        parts.push(format!("{waiting} not started"));
    }
    parts.join(", ")
}
