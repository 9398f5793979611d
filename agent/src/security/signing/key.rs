//! Signs a message with an SSH key.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serf_tokio::files::FileError;
use ssh_key::{Algorithm, PrivateKey, PublicKey, SshSig};
use zeroize::Zeroizing;

use super::file;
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
    #[error("cannot run ssh-keygen, which is needed for this key: {0}")]
    Spawn(#[from] io::Error),
    #[error("ssh-keygen failed (`ssh-add -l` lists the keys in ssh-agent): {0}")]
    Keygen(String),
    #[error(
        "expected an Ed25519 key in OpenSSH format (`ssh-keygen -t ed25519` creates one); ssh-keygen reports: {0}"
    )]
    Unrecognised(String),
    #[error("cannot get random bytes: {0}")]
    Entropy(getrandom::Error),
}

/// Returns the payload of `message` with a signature appended.
///
/// `key` is a private key file, or the public key file of a key in ssh-agent. Blocks while the user
/// is asked for a passphrase.
pub(crate) fn sign(key: &Path, cluster: &str, message: &Message<'_>) -> Result<Vec<u8>, SignError> {
    let text = file::read("signing key", key)?;
    let private = parse_private(&text);
    let public = match &private {
        Some(private) => Some(private.algorithm()),
        None => PublicKey::from_openssh(text.trim())
            .ok()
            .map(|it| it.algorithm()),
    };
    // Refuse an unsupported key before asking for its passphrase.
    if let Some(other) = public.clone().filter(|it| *it != Algorithm::Ed25519) {
        return Err(SignError::Algorithm(other));
    }
    let stamp = Stamp {
        time: Timestamp::now().as_microsecond(),
        nonce: getrandom::u64().map_err(SignError::Entropy)?.to_be_bytes(),
    };
    let namespace = message.namespace();
    let bytes = message.signed_bytes(cluster, stamp);
    let signature = match private.filter(|private| !private.is_encrypted()) {
        Some(private) => private.sign(&namespace, HASH, &bytes)?,
        None => sign_with_openssh(key, &namespace, &bytes).map_err(|error| match error {
            SignError::Keygen(text) if public.is_none() => SignError::Unrecognised(text),
            error => error,
        })?,
    };
    let wrong_type = || SignError::Algorithm(signature.public_key().algorithm());
    let raw = signature.signature_bytes().try_into();
    let trailer = Trailer {
        stamp,
        key_hint: key_hint(signature.public_key().ed25519().ok_or_else(wrong_type)?),
        signature: raw.map_err(|_| wrong_type())?,
    };
    Ok(trailer.append_to(message.payload))
}

/// Parses a private key in OpenSSH format. Tools differ in the length of its lines.
fn parse_private(text: &str) -> Option<PrivateKey> {
    let (_, rest) = text.split_once("-----BEGIN OPENSSH PRIVATE KEY-----")?;
    let mut encoded = Zeroizing::new(rest.split_once("-----")?.0.to_owned());
    encoded.retain(|c| !c.is_whitespace());
    PrivateKey::from_bytes(&Zeroizing::new(STANDARD.decode(&*encoded).ok()?)).ok()
}

/// Leaves ssh-agent, passphrase prompts and unusual key files to OpenSSH.
fn sign_with_openssh(key: &Path, namespace: &str, bytes: &[u8]) -> Result<SshSig, SignError> {
    let mut command = Command::new("ssh-keygen");
    // With piped input it would prefer a graphical prompt, whereas `ssh` prefers the terminal.
    if File::open("/dev/tty").is_ok() && std::env::var_os("SSH_ASKPASS_REQUIRE").is_none() {
        command.env_remove("DISPLAY").env_remove("WAYLAND_DISPLAY");
    }
    let mut child = command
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
