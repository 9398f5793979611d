//! `serf render`

use std::process::ExitCode;

use super::command::{Failure, Run};
use super::output::say_document;
use super::remote::{Remote, failed_unless_known};
use crate::template;

/// Prints what a running agent would make of a template now. Nothing is written or run.
#[derive(Debug, clap::Parser)]
#[command(name = "serf render")]
pub(super) struct Render {
    #[command(flatten)]
    remote: Remote,
    /// The template
    file: Vec<String>,
}

impl Run for Render {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        let [file] = self.file.as_slice() else {
            return Err(Failure::Usage(
                "Exactly one template must be named".to_owned(),
            ));
        };
        let template = template::read(file.as_ref()).map_err(|why| format!("Error: {why}"))?;
        let client = self.remote.connect().await?;
        let rendered = client.render(file, &template).await;
        let text = rendered.map_err(failed_unless_known("Error rendering"))?;
        say_document(&text);
        Ok(ExitCode::SUCCESS)
    }
}
