//! `serf reload`

use std::process::ExitCode;

use super::command::{Failure, Run};
use super::output::say_lines;
use super::remote::{Remote, failed_unless_known};

/// Makes a running agent reload its configuration, as SIGHUP does, and prints what changed. Exits
/// with status 1 if any of it was refused.
#[derive(Debug, clap::Parser)]
#[command(name = "serf reload")]
pub(super) struct Reload {
    #[command(flatten)]
    remote: Remote,
}

impl Run for Reload {
    async fn run(self) -> Result<ExitCode, Failure> {
        let client = self.remote.connect().await?;
        let report = client.reload().await;
        let report = report.map_err(failed_unless_known("Error reloading"))?;
        report.messages.iter().for_each(say_lines);
        if !report.errors.is_empty() {
            let errors = report.errors.join("\n");
            return Err(
                format!("Error: the configuration was applied only in part:\n{errors}").into(),
            );
        }
        say_lines("Configuration reloaded");
        Ok(ExitCode::SUCCESS)
    }
}
