//! Signs a message with an SSH key.

use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

use jiff::Timestamp;
use serf_tokio::files::{FileError, load_text};
use ssh_key::{Algorithm, PrivateKey, PublicKey, SshSig};

use super::message::{HASH, Message, Stamp, Trailer, key_hint};

/// Why a message could not be signed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("expected an Ed25519 key in OpenSSH format (`ssh-keygen -t ed25519` creates one): {0}")]
    Key(#[from] ssh_key::Error),
    #[error("the key has type {0}, expected ssh-ed25519 (`ssh-keygen -t ed25519` creates one)")]
    Algorithm(Algorithm),
    #[error("cannot run ssh-keygen, which is needed for ssh-agent and passphrases: {0}")]
    Spawn(#[from] io::Error),
    #[error("ssh-keygen failed (`ssh-add -l` lists the keys in ssh-agent): {0}")]
    Keygen(String),
    #[error("cannot get random bytes: {0}")]
    Entropy(getrandom::Error),
}

/// Returns the payload of `message` with a signature appended.
///
/// `key` is a private key file, or the public key file of a key in ssh-agent. Blocks while the user
/// is asked for a passphrase.
pub(crate) fn sign(key: &Path, cluster: &str, message: &Message<'_>) -> Result<Vec<u8>, SignError> {
    let text = load_text("signing key", key)?;
    let text = text.trim();
    let (public, private) = if text.starts_with("-----") {
        let private = PrivateKey::from_openssh(text)?;
        (private.public_key().clone(), Some(private))
    } else {
        (PublicKey::from_openssh(text)?, None)
    };
    let Some(ed25519) = public.key_data().ed25519() else {
        return Err(SignError::Algorithm(public.algorithm()));
    };
    let stamp = Stamp {
        time: Timestamp::now().as_microsecond(),
        nonce: getrandom::u64().map_err(SignError::Entropy)?.to_be_bytes(),
    };
    let (namespace, bytes) = (message.namespace(), message.signed_bytes(cluster, stamp));
    let signature = match private.filter(|private| !private.is_encrypted()) {
        Some(private) => private.sign(&namespace, HASH, &bytes)?,
        None => sign_with_openssh(key, &namespace, &bytes)?,
    };
    let raw = signature.signature_bytes().try_into();
    let trailer = Trailer {
        stamp,
        key_hint: key_hint(ed25519),
        signature: raw.map_err(|_| SignError::Algorithm(signature.algorithm()))?,
    };
    Ok(trailer.append_to(message.payload))
}

/// Leaves ssh-agent and passphrase prompts to OpenSSH, so they behave as they do for `ssh`.
fn sign_with_openssh(key: &Path, namespace: &str, bytes: &[u8]) -> Result<SshSig, SignError> {
    let mut child = Command::new("ssh-keygen")
        .args(["-q", "-Y", "sign", "-n", namespace, "-f"])
        .arg(key)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let written = child.stdin.take().expect("stdin is piped").write_all(bytes);
    let output = child.wait_with_output()?;
    // Its own message explains more than the broken pipe that follows from it.
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr);
        return Err(SignError::Keygen(reason.trim().to_owned()));
    }
    written?;
    Ok(SshSig::from_pem(output.stdout)?)
}
