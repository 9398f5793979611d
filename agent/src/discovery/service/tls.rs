//! TLS for HTTPS probes.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::failure::is_untrusted;

static SYSTEM_ROOTS: LazyLock<Arc<Roots>> =
    LazyLock::new(|| Roots::new(rustls_native_certs::load_native_certs().certs));

/// The DER encoding of the attribute type `commonName`.
const COMMON_NAME: [u8; 5] = [6, 3, 0x55, 4, 3];

/// How a server is authenticated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Tls {
    /// Replaces the host of the URL.
    pub(super) server_name: Option<ServerName<'static>>,
    /// Replaces the system's roots. It is read for each probe, so it can be rotated.
    pub(super) ca_file: Option<PathBuf>,
    pub(super) skip_verify: bool,
}

impl Tls {
    pub(super) async fn connect(
        &self,
        host: &str,
        stream: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let tls = self.clone();
        let host = host.to_owned().try_into();
        let name = self.server_name.clone().map_or(host, Ok);
        let config = spawn_blocking(move || tls.config()).await??;
        let connector = TlsConnector::from(Arc::new(config));
        connector
            .connect(name.map_err(io::Error::other)?, stream)
            .await
    }

    fn config(&self) -> io::Result<ClientConfig> {
        let roots = match &self.ca_file {
            _ if self.skip_verify => None,
            Some(path) => Some(read_roots(path)?),
            None => Some(Arc::clone(&SYSTEM_ROOTS)),
        };
        let algorithms = provider().signature_verification_algorithms;
        Ok(ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier { roots, algorithms }))
            .with_no_client_auth())
    }
}

#[allow(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but is far smaller than aws-lc"
)]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Trusted certificates: those of authorities, and those of servers.
#[derive(Debug)]
pub(super) struct Roots {
    store: RootCertStore,
    certificates: Vec<CertificateDer<'static>>,
}

impl Roots {
    fn new(certificates: Vec<CertificateDer<'static>>) -> Arc<Self> {
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(certificates.iter().cloned());
        Arc::new(Self {
            store,
            certificates,
        })
    }
}

/// Reads the certificates of a PEM file.
pub(super) fn read_roots(path: &Path) -> io::Result<Arc<Roots>> {
    let invalid = |why: &str| io::Error::other(format!("tls_ca_file '{}': {why}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| invalid(&error.to_string()))?;
    let pem = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let roots = Roots::new(
        CertificateDer::pem_slice_iter(pem)
            .map_while(Result::ok)
            .collect(),
    );
    if roots.store.is_empty() {
        return Err(invalid(
            "no certificate found (expected PEM in UTF-8, not DER or UTF-16)",
        ));
    }
    Ok(roots)
}

/// Verifies like rustls, with two rules of curl: a certificate is trusted if it is itself among the
/// roots, and its common name counts if it has no alternative names.
#[derive(Debug)]
struct Verifier {
    /// `None` accepts any server.
    roots: Option<Arc<Roots>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(roots) = &self.roots else {
            return Ok(ServerCertVerified::assertion());
        };
        let parsed = certificate.try_into()?;
        let algorithms = self.algorithms.all;
        // The period of validity is checked before the issuer.
        verify_server_cert_signed_by_trust_anchor(&parsed, &roots.store, chain, now, algorithms)
            .or_else(|error| {
                let trusted = is_untrusted(&error) && roots.certificates.contains(certificate);
                if trusted { Ok(()) } else { Err(error) }
            })?;
        match verify_server_name(&parsed, name) {
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented,
                ..
            })) if presented.is_empty() && has_common_name(certificate, &name.to_str()) => {}
            verified => verified?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.roots.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.roots.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn has_common_name(certificate: &CertificateDer<'_>, name: &str) -> bool {
    // The type of an attribute is followed by the tag, length and text of its value.
    let is_match = |attribute: &[u8]| match attribute.strip_prefix(&COMMON_NAME) {
        Some([_, length, text @ ..]) => {
            usize::from(*length) == text.len() && text.eq_ignore_ascii_case(name.as_bytes())
        }
        _ => false,
    };
    let size = COMMON_NAME.len() + 2 + name.len();
    webpki::EndEntityCert::try_from(certificate)
        .is_ok_and(|it| it.subject().windows(size).any(is_match))
}

/// Returns whether another client may complete a failed handshake. rustls lacks X.509 v1, CBC, RSA key
/// exchange and more, and some servers close the connection if they have no cipher in common.
pub(super) fn may_be_unsupported(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionReset, UnexpectedEof};
    match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(Error::InvalidMessage(_)) => false,
        Some(_) => true,
        None => matches!(error.kind(), ConnectionReset | UnexpectedEof),
    }
}
