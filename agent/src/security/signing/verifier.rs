//! Decides which events and queries the agent acts on.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serf_core::Event;
use serf_tokio::files::Store;
use ssh_key::{Algorithm, HashAlg, Signature, SshSig};
use tokio::sync::{Mutex, watch};

use super::message::{HASH, Kind, Message, Stamp, TRAILER_LEN, Trailer, key_hint};
use super::replay::ReplayGuard;
use super::signers::{self, Patterns, Signer};

/// The origin of a verified message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Signed {
    /// The first field of the signer's line in `allowed_signers`.
    pub(crate) signer: String,
    /// Microseconds since 1970, by the signer's clock.
    pub(crate) time: i64,
    /// The SHA-256 fingerprint of the key. Events that version 0.1.3 saved have none.
    #[serde(default)]
    pub(crate) key: Option<String>,
}

/// Why a message is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("it is not signed (use -sign KEY)")]
    Unsigned,
    #[error("its key is not in allowed_signers")]
    UnknownKey,
    #[error("allowed_signers does not allow its key for namespace '{0}' at this time")]
    NotAllowed(String),
    #[error("it was altered, or signed for another cluster than '{0}'")]
    Invalid(String),
    #[error("its signature has expired: it is {0:.0?} old (see signature_max_age)")]
    Expired(Duration),
    #[error("it is dated {0:.1?} in the future: synchronize the clocks")]
    Future(Duration),
    #[error("it is a replay")]
    Replayed,
    #[error("it may be a replay: it was signed before the period that this agent remembers")]
    Untracked,
    #[error("{0}")]
    Unavailable(String),
}

/// Which messages need a signature, and whose.
#[derive(Debug)]
pub(crate) struct Policy {
    pub(crate) cluster: String,
    /// Lines of the signers file that were ignored.
    pub(crate) warnings: Vec<String>,
    protected: Patterns,
    max_age: Duration,
    signers: Result<Vec<Signer>, String>,
}

impl Policy {
    /// Reads the signers file. If it is unreadable, the policy trusts no key.
    ///
    /// # Errors
    /// A pattern in `protected` is too long.
    pub(crate) fn load(
        file: &Path,
        protected: &[&str],
        cluster: &str,
        max_age: Duration,
    ) -> Result<Self, String> {
        let mut warnings = Vec::new();
        let signers = super::file::read("allowed_signers", file).map(|text| {
            let (signers, skipped) = signers::parse(&text);
            let warning = |reason| format!("Warning: {}: {reason}", file.display());
            warnings.extend(skipped.iter().map(warning));
            signers
        });
        Ok(Self {
            cluster: cluster.to_owned(),
            warnings,
            protected: Patterns::new(protected.iter().copied())?,
            max_age,
            signers: signers.map_err(|error| error.to_string()),
        })
    }

    /// Returns why the signers file could not be read.
    pub(crate) fn error(&self) -> Option<&String> {
        self.signers.as_ref().err()
    }

    /// Checks that a message which passed an earlier policy would pass this one. Its age does not matter.
    pub(crate) fn check_again(
        &self,
        message: &Message<'_>,
        signed: Option<&Signed>,
    ) -> Result<(), Refusal> {
        let Some(signed) = signed else {
            return match self.protected.matches(&message.subject()) {
                true => Err(Refusal::Unsigned),
                false => Ok(()),
            };
        };
        let signers = self.signers.as_ref();
        let signers = signers.map_err(|error| Refusal::Unavailable(error.clone()))?;
        let has_signed = |signer: &&Signer| match &signed.key {
            Some(key) => *key == fingerprint(signer),
            None => signer.name == signed.signer,
        };
        let mut lines = signers.iter().filter(has_signed).peekable();
        lines.peek().ok_or(Refusal::UnknownKey)?;
        let namespace = message.namespace();
        let now = Timestamp::now();
        match lines.any(|signer| signer.allows(&namespace, now)) {
            true => Ok(()),
            false => Err(Refusal::NotAllowed(namespace)),
        }
    }

    fn authenticate(
        &self,
        message: &Message<'_>,
        trailer: &Trailer,
        now: Timestamp,
    ) -> Result<&Signer, Refusal> {
        let signers = self.signers.as_ref();
        let signers = signers.map_err(|error| Refusal::Unavailable(error.clone()))?;
        let namespace = message.namespace();
        let bytes = message.signed_bytes(&self.cluster, trailer.stamp);
        let verify = |signer: &Signer| {
            let signature = Signature::new(Algorithm::Ed25519, trailer.signature)?;
            let signature =
                SshSig::new(signer.key.key_data().clone(), &namespace, HASH, signature)?;
            signer.key.verify(&namespace, &bytes, &signature)
        };
        // A key may be listed on several lines, with different options.
        let mut refusal = Refusal::UnknownKey;
        for signer in signers {
            if signer.key.key_data().ed25519().map(key_hint) != Some(trailer.key_hint) {
                continue;
            }
            refusal = match verify(signer) {
                Ok(()) if signer.allows(&namespace, now) => return Ok(signer),
                Ok(()) => Refusal::NotAllowed(namespace.clone()),
                Err(_) => Refusal::Invalid(self.cluster.clone()),
            };
        }
        Err(refusal)
    }
}

fn fingerprint(signer: &Signer) -> String {
    signer.key.fingerprint(HashAlg::Sha256).to_string()
}

/// Applies the current [`Policy`]. Without one, all messages pass unchanged.
#[derive(Debug)]
pub(crate) struct Verifier {
    policy: watch::Sender<Option<Arc<Policy>>>,
    store: Option<Store>,
    /// Opened with the first policy and kept across reloads.
    replays: Mutex<Option<ReplayGuard>>,
    /// The stamps of admitted events that the node has not delivered yet.
    admitted: Mutex<BTreeSet<Stamp>>,
}

impl Verifier {
    pub(crate) fn new(store: Option<Store>) -> Self {
        Self {
            policy: watch::Sender::new(None),
            store,
            replays: Mutex::new(None),
            admitted: Mutex::default(),
        }
    }

    pub(crate) fn policy(&self) -> Option<Arc<Policy>> {
        self.policy.borrow().clone()
    }

    pub(crate) async fn set_policy(&self, policy: Option<Arc<Policy>>) {
        let mut replays = self.replays.lock().await;
        if policy.is_some() && replays.is_none() {
            let now = Timestamp::now().as_microsecond();
            *replays = Some(ReplayGuard::open(self.store.clone(), now).await);
        }
        self.policy.send_replace(policy);
        if let Some(warning) = self.health_warning() {
            tracing::error!(target: "agent", "{warning}");
        }
    }

    pub(crate) fn health_warning(&self) -> Option<String> {
        let policy = self.policy()?;
        let error = policy.error()?;
        Some(format!(
            "no-signers: refusing all protected events and queries: {error}"
        ))
    }

    /// Verifies an event that this agent is about to send, and uses up its signature.
    /// [`verify`](Self::verify) then accepts the event once.
    pub(crate) async fn admit(&self, mut message: Message<'_>) -> Result<(), Refusal> {
        if let Some((_, stamp)) = self.check(&mut message, false).await? {
            self.admitted.lock().await.insert(stamp);
        }
        Ok(())
    }

    /// Verifies a user event or query and strips the signature from its payload. Returns `None` for
    /// an event that neither has nor needs a signature.
    pub(crate) async fn verify(&self, event: &mut Event) -> Result<Option<Signed>, Refusal> {
        let (kind, name, payload) = match event {
            Event::User(event) => {
                let coalesce = event.coalesce;
                (Kind::Event { coalesce }, &event.name, &mut event.payload)
            }
            Event::Query(query) => (
                Kind::of_filters(&query.filters),
                &query.name,
                &mut query.payload,
            ),
            // This event needs no check, because it only reorders events that have been verified.
            Event::UserEventDated(copy) => {
                if let Some((plain, _)) = self.policy().and(Trailer::split(&copy.payload)) {
                    copy.payload = plain.into();
                }
                return Ok(None);
            }
            _ => return Ok(None),
        };
        let mut message = Message {
            kind,
            name,
            payload,
        };
        let Some((signed, _)) = self.check(&mut message, true).await? else {
            return Ok(None);
        };
        *payload = message.payload.into();
        Ok(Some(signed))
    }

    /// Verifies a message whose trailer travels beside its payload, and uses up its signature.
    pub(crate) async fn verify_detached(
        &self,
        message: &Message<'_>,
        trailer: &str,
    ) -> Result<Option<Signed>, Refusal> {
        // A payload that ends in a trailer must not pass for the signed one.
        if trailer.len() != TRAILER_LEN {
            let unsigned = |policy: Arc<Policy>| policy.check_again(message, None);
            return self.policy().map_or(Ok(()), unsigned).map(|()| None);
        }
        let payload = [message.payload, trailer.as_bytes()].concat();
        let mut whole = Message {
            payload: &payload,
            ..message.clone()
        };
        let checked = self.check(&mut whole, false).await?;
        Ok(checked.map(|(signed, _)| signed))
    }

    /// Strips and verifies a signature, and returns its signer and stamp.
    async fn check(
        &self,
        message: &mut Message<'_>,
        delivered: bool,
    ) -> Result<Option<(Signed, Stamp)>, Refusal> {
        let Some(policy) = self.policy() else {
            return Ok(None);
        };
        let Some((plain, trailer)) = Trailer::split(message.payload) else {
            if policy.protected.matches(&message.subject()) {
                return Err(Refusal::Unsigned);
            }
            return Ok(None);
        };
        message.payload = plain;
        let now = Timestamp::now();
        let signer = policy.authenticate(message, &trailer, now)?;
        let signed = Signed {
            signer: signer.name.clone(),
            time: trailer.stamp.time,
            key: Some(fingerprint(signer)),
        };
        let stamp = trailer.stamp;
        let now = now.as_microsecond();
        let mut admitted = self.admitted.lock().await;
        // An event that the node refused to send is never delivered.
        admitted.retain(|it| Duration::from_micros(it.time.abs_diff(now)) <= policy.max_age);
        let was_admitted = delivered && admitted.remove(&stamp);
        drop(admitted);
        if !was_admitted {
            let mut replays = self.replays.lock().await;
            let replays = replays.as_mut().expect("opened before a policy is set");
            replays.accept(stamp, now, policy.max_age).await?;
        }
        Ok(Some((signed, stamp)))
    }
}
