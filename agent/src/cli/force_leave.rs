//! `serf force-leave`

use std::process::ExitCode;

use serf_core::Name;

use super::output::complain;
use super::remote::{Remote, failed};
use super::{Failure, Run};
use crate::rpc::client::ClientError;
use crate::rpc::protocol::MembersFilteredRequest;
use crate::rpc::protocol::error::AUTH_REQUIRED;

/// Marks a failed member as left, so that the cluster stops trying to reconnect to it. A member
/// that is still alive rejoins.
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
        // Before it is forgotten. What cannot be a name need not make a pattern that can be used.
        let unknown = Name::new(name).is_ok() && {
            let named = MembersFilteredRequest {
                name: regex::escape(name),
                ..MembersFilteredRequest::default()
            };
            match client.members_filtered(&named).await {
                Ok(found) => found.is_empty(),
                // The agent ends the connection after that.
                Err(error) if error == ClientError::Server(AUTH_REQUIRED.to_owned()) => {
                    return Err(failed("Error force leaving")(error));
                }
                Err(_) => false,
            }
        };
        client
            .force_leave(name, self.prune)
            .await
            .map_err(failed("Error force leaving"))?;
        if unknown {
            complain(format_args!("There is no member '{name}'"));
        }
        Ok(ExitCode::SUCCESS)
    }
}
