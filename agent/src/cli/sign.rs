//! The flags with which `serf event`, `serf query` and `serf rollout` sign.

use std::path::PathBuf;

use super::command::Failure;
use super::remote::failed;
use crate::rpc::{Client, ClientError};
use crate::security::signing::{self, Message, TRAILER_LEN};

#[derive(Debug, clap::Args)]
pub(super) struct Sign {
    /// Sign with this Ed25519 SSH key: a private key file, or the .pub file of a key in ssh-agent
    #[arg(long, value_name = "FILE")]
    sign: Option<PathBuf>,
    /// Cluster in which the signature is valid [default: the agent's signature_cluster]
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
}

impl Sign {
    /// Returns whether a key was given.
    pub(super) const fn has_key(&self) -> bool {
        self.sign.is_some()
    }

    /// Returns the flags as they were given, if there is a key.
    pub(super) fn flags(&self) -> Option<Vec<String>> {
        let mut flags = vec![
            "-sign".to_owned(),
            self.sign.as_ref()?.display().to_string(),
        ];
        if let Some(cluster) = &self.cluster {
            flags.extend(["-cluster".to_owned(), cluster.clone()]);
        }
        Some(flags)
    }

    /// Returns the payload to send, signed if a key was given.
    pub(super) async fn payload(
        &self,
        client: &Client,
        message: &Message<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let Some(key) = &self.sign else {
            if self.cluster.is_some() {
                return Err(Failure::Usage("-cluster requires -sign".to_owned()));
            }
            return Ok(message.payload.to_vec());
        };
        let cluster = match &self.cluster {
            Some(cluster) => cluster.clone(),
            None => cluster_of(client).await?,
        };
        signing::sign(key, &cluster, message)
            .map_err(|error| format!("Error signing: {error}").into())
    }

    /// Like [`failed`], but explains a size limit that the payload alone may not exceed.
    pub(super) fn failed(&self, what: &'static str) -> impl Fn(ClientError) -> Failure {
        move |error| match &error {
            ClientError::Server(text) if self.sign.is_some() && text.contains("limit") => {
                format!("{what}: {error}\nThe signature takes {TRAILER_LEN} bytes").into()
            }
            _ => failed(what)(error),
        }
    }
}

async fn cluster_of(client: &Client) -> Result<String, Failure> {
    let stats = client.stats().await.map_err(failed("Error signing"))?;
    let cluster = stats
        .get("agent")
        .and_then(|agent| agent.get("signature_cluster"));
    cluster.cloned().ok_or_else(|| {
        let text =
            "Error signing: this agent has no allowed_signers; name the cluster with -cluster";
        text.to_owned().into()
    })
}
