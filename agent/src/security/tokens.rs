//! The tokens of RPC and HTTP clients, and what each allows.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::{fmt, io};

use tokio::sync::watch;

use crate::system::secrets::RUN_TOKEN_PREFIX;

/// What a client may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rights {
    Read,
    All,
}

/// The configured tokens. One that is not set is empty.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Tokens {
    pub(crate) rpc: String,
    pub(crate) rpc_read: String,
    pub(crate) http: String,
    pub(crate) http_read: String,
}

/// The tokens of the handlers that are running.
static RUN_TOKENS: LazyLock<watch::Sender<BTreeSet<String>>> =
    LazyLock::new(watch::Sender::default);

/// The RPC token of one run of a handler, which is valid until it is dropped. It is in no file and on no
/// command line, and a reload does not affect it.
pub(crate) struct RunToken(String);

impl RunToken {
    pub(crate) fn new() -> io::Result<Self> {
        let mut random = [0; 16];
        getrandom::fill(&mut random)
            .map_err(|error| io::Error::other(format!("cannot make its RPC token: {error}")))?;
        let token = format!("{RUN_TOKEN_PREFIX}{:032x}", u128::from_ne_bytes(random));
        RUN_TOKENS.send_if_modified(|tokens| tokens.insert(token.clone()));
        Ok(Self(token))
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Completes once `shown` is the token of a run that has ended, and never for another kind of token.
    pub(crate) async fn expired(shown: &str) {
        if !shown.starts_with(RUN_TOKEN_PREFIX) {
            return std::future::pending().await;
        }
        let mut tokens = RUN_TOKENS.subscribe();
        // The sender is never dropped.
        let _ = tokens.wait_for(|tokens| !tokens.contains(shown)).await;
    }
}

impl Drop for RunToken {
    fn drop(&mut self) {
        RUN_TOKENS.send_if_modified(|tokens| tokens.remove(&self.0));
    }
}

impl Tokens {
    /// Returns what an RPC client may do that has shown this token. If none is configured, only the empty
    /// token is right.
    pub(crate) fn rpc_rights(&self, shown: &str) -> Option<Rights> {
        let shown = shown.as_bytes();
        let is_of_run = RUN_TOKENS.borrow().iter().any(|token| is(shown, token));
        if same(shown, self.rpc.as_bytes()) || is_of_run {
            return Some(Rights::All);
        }
        is(shown, &self.rpc_read).then_some(Rights::Read)
    }

    /// Returns what an HTTP client may do that has shown this token.
    pub(crate) fn http_rights(&self, shown: &[u8]) -> Option<Rights> {
        if is(shown, &self.http) {
            return Some(Rights::All);
        }
        is(shown, &self.http_read).then_some(Rights::Read)
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").finish_non_exhaustive()
    }
}

/// Returns whether a token is set, and is the one that was shown.
fn is(shown: &[u8], token: &str) -> bool {
    !token.is_empty() && same(shown, token.as_bytes())
}

/// Compares in constant time, which does not reveal the position of a difference.
fn same(a: &[u8], b: &[u8]) -> bool {
    let differing = a.iter().zip(b).fold(0, |bits, (a, b)| bits | (a ^ b));
    a.len() == b.len() && differing == 0
}
