//! Who a client is, and what its token allows.

use super::{Connection, Replied, in_time, refused, same};
use crate::agent::reports::audit::Client;
use crate::rpc::protocol::{self as msg, command, error};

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
        let shows = |token: &str| same(request.auth_key.as_bytes(), token.as_bytes());
        let read_token = &self.agent.secrets.rpc_read_auth;
        let read_only = !read_token.is_empty() && shows(read_token);
        if !read_only && !shows(&self.agent.rpc_auth) {
            self.client.shows_wrong_token();
            return Err(refused(error::INVALID_AUTH));
        }
        self.read_only = read_only;
        if !self.authenticated {
            self.authenticated = true;
            self.trust();
        }
        self.reply().await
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
