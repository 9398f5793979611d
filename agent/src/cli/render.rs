//! `serf render`

use std::process::ExitCode;

use super::command::{Failure, Run};
use super::output::say_document;
use super::remote::{Remote, failed_unless_known};
use crate::discovery::template;
use crate::rpc::codec::Encode;
use crate::rpc::frame::Limits;
use crate::rpc::protocol::RenderRequest;

/// Renders a template with a running agent's current data. Nothing is written or run.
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
                "Exactly one template must be specified".to_owned(),
            ));
        };
        let template = template::read(file.as_ref()).map_err(|why| format!("Error: {why}"))?;
        check_size(file, &template)?;
        let client = self.remote.connect().await?;
        let rendered = client.render(file, &template).await;
        let text = rendered.map_err(failed_unless_known("Error rendering"))?;
        super::remote::warn_of_lag(&client).await;
        say_document(&text);
        Ok(ExitCode::SUCCESS)
    }
}

/// The agent closes the connection on an oversized request, without saying why.
fn check_size(file: &str, template: &str) -> Result<(), String> {
    let request = RenderRequest {
        name: file.to_owned(),
        template: template.to_owned(),
    };
    let mut encoded = Vec::new();
    request.encode(&mut encoded);
    let size = encoded.len();
    let limit = Limits::REQUEST.bytes;
    if size > limit {
        return Err(format!(
            "Error: {file} needs a request of {size} bytes, which exceeds the limit of {limit}"
        ));
    }
    Ok(())
}
