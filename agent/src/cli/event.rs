//! `serf event`

use std::process::ExitCode;

use clap::ArgAction;

use super::command::{Failure, Run};
use super::output::say;
use super::remote::{Remote, name_and_payload};
use super::sign::Sign;
use crate::security::signing::{Kind, Message};

/// Sends a user event to all members of the cluster.
#[derive(Debug, clap::Parser)]
#[command(name = "serf event")]
pub(super) struct Event {
    /// Let receivers deliver only the latest of several events with this name that arrive close
    /// together
    #[arg(
        long,
        value_name = "BOOL",
        action = ArgAction::Set,
        num_args = 0..=1,
        default_value_t = true,
        default_missing_value = "true"
    )]
    coalesce: bool,
    #[command(flatten)]
    sign: Sign,
    #[command(flatten)]
    remote: Remote,
    /// Event name and optional payload
    #[arg(value_names = ["NAME", "PAYLOAD"], num_args = 0..)]
    args: Vec<String>,
}

impl Run for Event {
    async fn run(self) -> Result<ExitCode, Failure> {
        let (name, payload) = name_and_payload("An event", &self.args)?;
        let client = self.remote.connect().await?;
        let message = Message {
            kind: Kind::Event {
                coalesce: self.coalesce,
            },
            name,
            payload: payload.as_bytes(),
        };
        let payload = self.sign.payload(&client, &message).await?;
        client
            .user_event(name, &payload, self.coalesce)
            .await
            .map_err(self.sign.failed("Error sending event"))?;
        say(format_args!(
            "Event '{name}' dispatched! Coalescing enabled: {}",
            self.coalesce
        ));
        Ok(ExitCode::SUCCESS)
    }
}
