//! Follows a roll-out to its end, also across a restart of the agent that coordinates it.

use std::process::ExitCode;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Rollout;
use super::advice::has_failed;
use super::report::Report;
use crate::agent::operations::rollout::{RESTART_WAIT, Step};
use crate::cli::command::{Failure, interrupts};
use crate::cli::remote::failed_unless_known;
use crate::rpc::Client;
use crate::rpc::codec::Decode as _;
use crate::rpc::protocol::{RolloutRecord, RolloutRequest, rollout};

/// How often a roll-out in which nothing changes says which hosts it waits for.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// The pause between attempts to reach an agent that restarts.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// How one request has ended.
struct Attempt {
    last: RolloutRecord,
    /// Whether the agent has announced its own restart.
    is_restarting: bool,
}

impl Rollout {
    /// Sends the request, and reports its progress and result.
    pub(super) async fn follow(
        &self,
        client: Client,
        action: &str,
        step: &Step,
        mut report: Report,
    ) -> Result<ExitCode, Failure> {
        let mut request = self.request(action, step);
        if !matches!(action, rollout::STATUS | rollout::STOP) {
            request.signature = self.signature(&client, step).await?;
        }
        let mut interrupts = interrupts()?;
        let followed = async {
            let Attempt {
                last,
                is_restarting,
            } = attempt(&client, &request, &mut report).await?;
            match is_restarting && last.result == rollout::INTERRUPTED {
                true => Ok(self.resume_after_restart(step, &mut report).await),
                false => Ok::<_, Failure>(last),
            }
        };
        let last = tokio::select! {
            last = followed => last?,
            _ = interrupts.recv() => interruption("no further member starts"),
        };
        Ok(report.end(&last.result, &last.text, &last.missed))
    }

    /// Resumes the roll-out as soon as the agent accepts that, and returns the last record.
    async fn resume_after_restart(&self, step: &Step, report: &mut Report) -> RolloutRecord {
        let wait = self.wait.map_or(RESTART_WAIT, |it| it.0);
        let began = Instant::now();
        let mut request = self.request(rollout::RESUME, step);
        request.skip_unable = report.hosts().into_iter().any(has_failed);
        loop {
            sleep(RECONNECT_INTERVAL).await;
            let resumed = async {
                let client = self.remote.connect().await?;
                request.signature = self.signature(&client, step).await?;
                attempt(&client, &request, report).await
            };
            // An agent refuses while it stops, and until it has joined its cluster again.
            let why = match resumed.await.map(|attempt| attempt.last) {
                Ok(last) if matches!(&*last.result, rollout::REFUSED | rollout::INTERRUPTED) => {
                    last.text
                }
                Ok(last) => return last,
                Err(Failure::Message(why) | Failure::Usage(why)) => why,
            };
            if began.elapsed() >= wait {
                return interruption(&format!(
                    "its coordinator has not returned within {wait:?}: {why}"
                ));
            }
        }
    }
}

async fn attempt(
    client: &Client,
    request: &RolloutRequest,
    report: &mut Report,
) -> Result<Attempt, Failure> {
    let records = client.rollout(request).await;
    let mut records = records.map_err(failed_unless_known("Error starting the roll-out"))?;
    let mut is_restarting = false;
    let last = loop {
        let record = tokio::select! {
            record = records.next() => record,
            () = sleep(REMINDER_INTERVAL) => {
                report.remind();
                continue;
            }
        };
        let Some(record) = record else {
            break interruption("the connection to the agent is lost, so no further member starts");
        };
        let record = RolloutRecord::decode(record)
            .map_err(|error| format!("Error following the roll-out: {error}"))?;
        is_restarting |= record.kind == rollout::RESTARTING;
        match record.kind.as_str() {
            rollout::DONE => break record,
            rollout::NOTE | rollout::RESTARTING => report.note(&record.text),
            _ => record.hosts.into_iter().for_each(|it| report.update(it)),
        }
    };
    Ok(Attempt {
        last,
        is_restarting,
    })
}

fn interruption(why: &str) -> RolloutRecord {
    RolloutRecord {
        kind: rollout::DONE.to_owned(),
        result: rollout::INTERRUPTED.to_owned(),
        text: why.to_owned(),
        ..RolloutRecord::default()
    }
}
