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
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// How a server is authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Tls {
    server_name: ServerName<'static>,
    /// Replaces the system's roots. It is read for each probe, so it can be rotated.
    pub(super) ca_file: Option<PathBuf>,
    pub(super) skip_verify: bool,
}

impl Tls {
    /// Returns `None` if `server_name` is neither a DNS name nor an IP address.
    pub(super) fn new(server_name: &str) -> Option<Self> {
        Some(Self {
            server_name: server_name.to_owned().try_into().ok()?,
            ca_file: None,
            skip_verify: false,
        })
    }

    pub(super) async fn connect(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let tls = self.clone();
        let config = spawn_blocking(move || tls.config()).await??;
        let connector = TlsConnector::from(Arc::new(config));
        connector.connect(self.server_name.clone(), stream).await
    }

    fn config(&self) -> io::Result<ClientConfig> {
        let builder = ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        let builder = if self.skip_verify {
            builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(SkipVerify))
        } else if let Some(path) = &self.ca_file {
            builder.with_root_certificates(read_roots(path)?)
        } else {
            builder.with_root_certificates(Arc::clone(&SYSTEM_ROOTS))
        };
        Ok(builder.with_no_client_auth())
    }
}

#[allow(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but is far smaller than aws-lc"
)]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Reads the certificates of a PEM file.
pub(super) fn read_roots(path: &Path) -> io::Result<RootCertStore> {
    let invalid = |why: &str| io::Error::other(format!("tls_ca_file '{}': {why}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| invalid(&error.to_string()))?;
    let pem = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem).map_while(Result::ok));
    if roots.is_empty() {
        return Err(invalid(
            "no certificate found (expected PEM in UTF-8, not DER or UTF-16)",
        ));
    }
    Ok(roots)
}

/// Accepts any server, for `tls_skip_verify`.
#[derive(Debug)]
struct SkipVerify;

impl ServerCertVerifier for SkipVerify {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
