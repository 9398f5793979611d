//! Why a network probe failed, and what an operator can do about it.

use std::borrow::Cow;
use std::io;
use std::time::Duration;

use tokio::time::timeout;
use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

use crate::system::secrets;

pub(super) const UNTRUSTED: Failure = Failure::new(
    "the certificate is not trusted",
    "add it or its issuer to tls_ca_file",
);
pub(super) const WRONG_NAME: Failure =
    Failure::new("the certificate is for another name", "set tls_server_name");
pub(super) const EXPIRED: Failure = Failure::new(
    "the certificate has expired or is not valid yet",
    "renew it or set tls_skip_verify",
);
pub(super) const WEAK: Failure = Failure::new(
    "the certificate is weak, or not for a server",
    "reissue it or set tls_skip_verify",
);
pub(super) const REFUSED: Failure = Failure::new(
    "the server needs a client certificate or an old cipher",
    "use a command check",
);

/// Why a network probe failed.
#[derive(Debug)]
pub(super) struct Failure {
    cause: Cow<'static, str>,
    /// Names the setting that would change the result; may be empty.
    remedy: &'static str,
}

impl Failure {
    pub(super) const fn new(cause: &'static str, remedy: &'static str) -> Self {
        let cause = Cow::Borrowed(cause);
        Self { cause, remedy }
    }

    pub(super) fn formatted(cause: &str, remedy: &'static str) -> Self {
        let cause = cause.to_owned().into();
        Self { cause, remedy }
    }

    /// Returns the reason. A long `target` is shortened, so that the remedy is not cut off.
    pub(super) fn at(&self, target: &str) -> String {
        let Self { cause, remedy } = self;
        let separator = if remedy.is_empty() { "" } else { "; " };
        let target = secrets::redact(target);
        format!("{cause} at {target:.68}{separator}{remedy}")
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|it| it.downcast_ref()) {
            Some(error) => explain(error),
            None if error.kind() == io::ErrorKind::UnexpectedEof => {
                Self::new("the connection closed without a response", "")
            }
            None => Self::formatted(
                error.to_string().split(" (os error").next().unwrap_or(""),
                "",
            ),
        }
    }
}

/// Runs a network probe for at most `limit`.
pub(super) async fn within<T>(
    limit: Duration,
    probe: impl Future<Output = Result<T, impl Into<Failure>>>,
) -> Result<T, Failure> {
    let late = |_| Failure::formatted(&format!("no answer within {limit:?}"), "raise timeout");
    timeout(limit, probe)
        .await
        .map_err(late)?
        .map_err(Into::into)
}

/// Returns whether the only known fault of a certificate is that no trusted authority issued it.
pub(super) fn is_untrusted(error: &Error) -> bool {
    match error {
        Error::InvalidCertificate(CertificateError::Other(other)) => {
            other.0.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity)
        }
        error => *error == CertificateError::UnknownIssuer.into(),
    }
}

/// Describes an error of TLS.
fn explain(error: &Error) -> Failure {
    use CertificateError::{ExpiredContext, NotValidForNameContext, NotValidYetContext};
    match error {
        _ if is_untrusted(error) => UNTRUSTED,
        Error::InvalidCertificate(NotValidForNameContext { .. }) => WRONG_NAME,
        Error::InvalidCertificate(ExpiredContext { .. } | NotValidYetContext { .. }) => EXPIRED,
        Error::InvalidCertificate(_) => Failure::new(
            "the certificate is unusual or not X.509 v3",
            "install curl or set tls_skip_verify",
        ),
        Error::AlertReceived(AlertDescription::CertificateRequired) => REFUSED,
        Error::InvalidMessage(_) => Failure::new("the server does not speak TLS", "use http://"),
        _ => Failure::new(
            "no TLS version or cipher in common",
            "install curl, or enable ECDHE with AES-GCM",
        ),
    }
}
