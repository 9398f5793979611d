//! The tokens of RPC and HTTP clients, and what each allows.

use std::fmt;
use std::sync::OnceLock;

use crate::system::secrets;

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

/// The RPC token of this process's handlers. It is in no file and on no command line, and outlasts a reload.
static HANDLER_TOKEN: OnceLock<Option<String>> = OnceLock::new();

impl Tokens {
    /// Returns what an RPC client may do that has shown this token. If none is configured, only the empty
    /// token is right.
    pub(crate) fn rpc_rights(&self, shown: &str) -> Option<Rights> {
        let shown = shown.as_bytes();
        let of_handlers = HANDLER_TOKEN.get().and_then(Option::as_deref);
        if same(shown, self.rpc.as_bytes()) || is(shown, of_handlers.unwrap_or_default()) {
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

    /// Returns the RPC token of handlers, if they need one.
    pub(crate) fn for_handlers(&self) -> Option<&'static str> {
        if self.rpc.is_empty() {
            return None;
        }
        HANDLER_TOKEN.get_or_init(generate).as_deref()
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").finish_non_exhaustive()
    }
}

fn generate() -> Option<String> {
    let mut random = [0; 16];
    if let Err(error) = getrandom::fill(&mut random) {
        tracing::error!(target: "agent", "Handlers get no RPC token: cannot read random data: {error}");
        return None;
    }
    let token = format!("handler-{:032x}", u128::from_ne_bytes(random));
    secrets::hide([token.clone().into()]);
    Some(token)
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
