//! `serf force-leave`

use std::process::ExitCode;

use serf_core::Name;

use super::command::{Failure, Run};
use super::output::complain;
use super::remote::{Remote, failed};
use crate::rpc::Client;
use crate::rpc::protocol::MembersFilteredRequest;

/// Marks a failed member as left, so that the others stop trying to reach it. A member that is still
/// running comes back; `serf ban` keeps it out.
#[derive(Debug, clap::Parser)]
#[command(name = "serf force-leave")]
pub(super) struct ForceLeave {
    /// Also remove the member from the member list
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    remote: Remote,
    /// Name of the member
    #[arg(value_name = "NAME")]
    names: Vec<String>,
}

impl Run for ForceLeave {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        let [name] = self.names.as_slice() else {
            let text = "A node name must be specified to force leave.";
            return Err(Failure::Usage(text.to_owned()));
        };
        let client = self.remote.connect().await?;
        // Looked up first, as the command changes the status.
        let warning = warning(&client, name).await;
        client
            .force_leave(name, self.prune)
            .await
            .map_err(failed("Error force leaving"))?;
        if let Some(warning) = warning {
            complain(warning);
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns why the command will have no lasting effect, if the member list shows that.
async fn warning(client: &Client, name: &str) -> Option<String> {
    // An overlong name need not make a usable pattern.
    Name::new(name).ok()?;
    let request = MembersFilteredRequest {
        name: regex::escape(name),
        ..MembersFilteredRequest::default()
    };
    let members = client.members_filtered(&request).await.ok()?;
    let Some(member) = members.first() else {
        return Some(format!("There is no member '{name}'"));
    };
    matches!(member.status.as_str(), "alive" | "leaving").then(|| {
        format!(
            "Warning: '{name}' appears to be still running and will come back. Stop it, or use `serf ban`"
        )
    })
}
