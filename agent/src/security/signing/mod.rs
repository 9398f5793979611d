//! Signed events and queries; `docs/guides/operating/signing.md` is the manual.
//!
//! The client appends an SSH signature to the payload, so the protocol and the agents that pass it on need
//! not know about it. Each receiving agent verifies it before the message is used for anything.
//!
//! - `message`: what is signed, and how the signature travels
//! - `key`: signing, in the client
//! - `signers`: the `allowed_signers` file; `file`: reading it and key files
//! - `replay`: which signatures are fresh and unused
//! - `verifier`: the decision to accept or refuse a message

mod file;
mod key;
mod message;
mod replay;
mod signers;
mod verifier;

pub(crate) use key::sign;
pub(crate) use message::{Kind, Message, TRAILER_LEN};
pub(crate) use verifier::{Policy, Refusal, Signed, Verifier};
