//! `serf queue`

use std::process::ExitCode;

use super::command::{Failure, Run};
use super::output::{Format, complain, say, say_json, say_table};
use super::remote::{Remote, failed_unless_known};
use crate::rpc::protocol::{QueueRequest, QueuedRun};
use crate::text;

/// Lists the events that wait for this agent's handlers, or purges user events among them. Runs that
/// have started are not affected.
#[derive(Debug, clap::Parser)]
#[command(name = "serf queue")]
pub(super) struct Queue {
    /// Remove the selected user events, also from the store
    #[arg(long)]
    purge: bool,
    /// Only events with this name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Only events that this member sent
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
    /// Only events that this signer signed
    #[arg(long, value_name = "NAME")]
    signer: Option<String>,
    /// Only handlers whose command contains this text
    #[arg(long, value_name = "TEXT")]
    handler: Option<String>,
    /// Output format: text or json
    #[arg(long, default_value = "text")]
    format: String,
    #[command(flatten)]
    remote: Remote,
}

impl Run for Queue {
    async fn run(self) -> Result<ExitCode, Failure> {
        let format = Format::parse(&self.format)?;
        let filters = [&self.name, &self.from, &self.signer, &self.handler];
        if filters.into_iter().flatten().any(String::is_empty) {
            // An unset shell variable must not purge everything.
            return Err(Failure::Usage("A filter cannot be empty.".to_owned()));
        }
        let request = QueueRequest {
            purge: self.purge,
            handler: self.handler.unwrap_or_default(),
            name: self.name.unwrap_or_default(),
            from: self.from.unwrap_or_default(),
            signer: self.signer.unwrap_or_default(),
        };
        let client = self.remote.connect().await?;
        let response = client.queue(&request).await;
        let response = response.map_err(failed_unless_known("Error"))?;
        let total = response.total;
        let listed = response.runs.len() as u64;
        match format {
            Format::Json => say_json(&response),
            Format::Text if self.purge => say(format_args!("Purged {total} waiting run(s)")),
            Format::Text => {
                say_table(&response.runs.iter().map(row).collect::<Vec<_>>());
                if total > listed {
                    complain(format_args!("Showing the first {listed} of {total} runs"));
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn row(run: &QueuedRun) -> Vec<String> {
    let event = match run.name.as_str() {
        "" => run.event.clone(),
        name => format!("{}:{name}", run.event),
    };
    let waited = format!("{}s", run.waited_ms / 1000);
    let cell = |text: &String| match text.as_str() {
        "" => "-".to_owned(),
        text => text::line(text).into_owned(),
    };
    let cells = [&event, &run.from, &run.signer, &waited, &run.handler];
    cells.into_iter().map(cell).collect()
}
