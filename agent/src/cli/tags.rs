//! `serf tags`

use std::process::ExitCode;

use super::command::{Failure, Run};
use super::output::say;
use super::remote::{Remote, failed, tags};

/// Changes the tags of a running agent. Deletions are applied first.
#[derive(Debug, clap::Parser)]
#[command(name = "serf tags")]
pub(super) struct Tags {
    /// Tag to set; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Tag to delete; repeatable
    #[arg(long, value_name = "KEY")]
    delete: Vec<String>,
    #[command(flatten)]
    remote: Remote,
    /// Ignored
    #[arg(hide = true)]
    rest: Vec<String>,
}

impl Run for Tags {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        if self.set.is_empty() && self.delete.is_empty() {
            return Err(Failure::Usage(String::new()));
        }
        let client = self.remote.connect().await?;
        let set = tags(&self.set)?;
        client
            .update_tags(set, self.delete)
            .await
            .map_err(failed("Error setting tags"))?;
        say("Successfully updated agent tags");
        Ok(ExitCode::SUCCESS)
    }
}
