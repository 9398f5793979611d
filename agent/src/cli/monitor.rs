//! `serf monitor`

use std::process::ExitCode;

use rmpv::Value;

use super::command::{Failure, Run, interrupts};
use super::go_syntax::Alone;
use super::output::say;
use super::remote::{Remote, failed};
use crate::rpc::ClientError;
use crate::rpc::codec::Decode;
use crate::rpc::protocol::{LogRecord, error};

/// Shows an agent's recent log, then streams its log and events. The level may be more verbose than
/// the agent's own.
#[derive(Debug, clap::Parser)]
#[command(name = "serf monitor")]
pub(super) struct Monitor {
    /// Lowest level to show: trace, debug, info, warn, err
    #[arg(long, default_value = "INFO")]
    log_level: String,
    #[command(flatten)]
    remote: Remote,
    /// Ignored
    #[arg(hide = true)]
    rest: Vec<String>,
}

impl Run for Monitor {
    async fn run(self) -> Result<ExitCode, Failure> {
        let client = self.remote.connect().await?;
        // Without `passive`, queries would wait for an answer from here. Earlier agents do not know it.
        let events = match client.stream("*,passive").await {
            Err(ClientError::Server(text)) if text == error::INVALID_FILTER => {
                client.stream("*").await
            }
            started => started,
        };
        let mut events = events.map_err(failed("Error starting stream"))?;
        let mut log = client
            .monitor(&self.log_level)
            .await
            .map_err(failed("Error starting monitor"))?;
        let mut interrupts = interrupts()?;
        loop {
            let more = tokio::select! {
                record = log.next() => record.map(print_line),
                record = events.next() => record.map(|record| print_event(&record)),
                _ = interrupts.recv() => {
                    // The agent notices the closed connection in any case.
                    let _ = client.stop(log.handle()).await;
                    let _ = client.stop(events.handle()).await;
                    return Ok(ExitCode::SUCCESS);
                }
            };
            if more.is_none() {
                let text = "\nRemote side ended the monitor! This usually means that the\n\
                            remote side has exited or crashed.";
                return Err(Failure::Message(text.to_owned()));
            }
        }
    }
}

fn print_line(record: Value) {
    if let Ok(LogRecord { log }) = LogRecord::decode(record) {
        say(log);
    }
}

fn print_event(record: &Value) {
    say("Event Info:");
    let Value::Map(pairs) = record else { return };
    let mut lines: Vec<String> = pairs
        .iter()
        .map(|(key, value)| format!("\t{}: {}", key.as_str().unwrap_or("?"), Alone(value)))
        .collect();
    lines.sort();
    for line in lines {
        say(line);
    }
}
