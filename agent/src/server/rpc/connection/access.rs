//! Who a client is, and what its token allows.

use super::{Closed, Connection, Replied, in_time, refused};
use crate::agent::reports::audit::Client;
use crate::rpc::protocol::{self as msg, command, error};
use crate::security::tokens::Rights;

/// Returns whether the read-only token allows a command. One that is not listed here needs `rpc_auth`.
/// `queue` checks its request itself.
pub(super) fn only_reads(name: &str) -> bool {
    [
        command::HANDSHAKE,
        command::AUTH,
        command::MEMBERS,
        command::MEMBERS_FILTERED,
        command::BANS,
        command::STREAM,
        command::MONITOR,
        command::STOP,
        command::STATS,
        command::GET_COORDINATE,
        command::WHY,
        command::SERVICES,
        command::STATE,
        command::CLUSTER_STATE,
        command::WATCH_STATE,
        command::WATCH_CLUSTER_STATE,
        command::QUEUE,
        command::SCENARIO,
        command::REACHABILITY,
        command::ROLLOUTS,
    ]
    .contains(&name)
}

impl Connection {
    pub(super) fn client(&self) -> Client {
        self.client.clone()
    }

    pub(super) async fn auth(&mut self) -> Replied {
        let request: msg::AuthRequest = self.body().await?;
        let rights = self.secrets.borrow().tokens.rpc_rights(&request.auth_key);
        let Some(rights) = rights else {
            self.client.shows_wrong_token();
            return Err(refused(error::INVALID_AUTH));
        };
        self.token = request.auth_key.into();
        self.grant(rights);
        if !self.authenticated {
            self.authenticated = true;
            self.trust();
        }
        self.reply().await
    }

    /// Applies the current tokens to a client that has authenticated. Fails if its own is not among them.
    pub(super) fn review_token(&mut self) -> Result<(), Closed> {
        let tokens = self.secrets.borrow().tokens.clone();
        if self.authenticated {
            let is_open = tokens.rpc.is_empty();
            let rights = is_open
                .then_some(Rights::All)
                .or(tokens.rpc_rights(&self.token));
            self.grant(rights.ok_or(Closed::Revoked)?);
        }
        Ok(())
    }

    fn grant(&mut self, rights: Rights) {
        self.read_only = rights == Rights::Read;
        self.output.hide_secrets(self.read_only);
        if self.read_only {
            // A read-only client cannot respond, so queries must stop waiting for its existing streams.
            self.responder = self.agent.responders.add();
        }
    }

    /// Logs the first write of a client that has not authenticated. Its body would count as a second one.
    pub(super) fn audit_refusal(&mut self, name: &str) {
        if !only_reads(name) && !self.is_refusal_logged {
            self.is_refusal_logged = true;
            self.client.is_refused(name, "it has not shown a token");
        }
    }

    /// Refuses a command that the read-only token does not allow, and leaves the connection usable.
    pub(super) async fn deny(&mut self, name: &str) -> Replied {
        self.client().asks_to(format_args!(
            "run {name:?}, which its read-only token does not allow"
        ));
        let has_body = !matches!(
            name,
            command::LEAVE
                | command::RELOAD
                | command::LIST_KEYS
                | command::ROTATE_KEY
                | command::SAVE_STATE
        );
        if has_body {
            self.deadline.get_or_insert_with(in_time);
            self.next_value().await?;
        }
        // Clients read a body after these commands, also if they fail.
        match name {
            command::JOIN => {
                self.reply_with(error::READ_ONLY, &msg::JoinResponse::default())
                    .await
            }
            command::LIST_KEYS | command::INSTALL_KEY | command::USE_KEY | command::REMOVE_KEY => {
                self.reply_with(error::READ_ONLY, &msg::KeyResponse::default())
                    .await
            }
            _ => Err(refused(error::READ_ONLY)),
        }
    }
}
