//! Streams over TLS with rustls: a node without the cluster's certificate cannot join.

use std::io;
use std::sync::Arc;

use rcgen::{CertifiedKey, generate_simple_self_signed};
use serf_tokio::{Config, Handle, Options, Transport};
use tokio::net::TcpStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::{PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// The name in every member's certificate, because addresses change.
const CLUSTER: &str = "web.cluster";

/// Mutual TLS.
#[derive(Clone)]
struct Tls {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

impl Transport for Tls {
    type Stream = TlsStream<TcpStream>;

    async fn connect(&self, tcp: TcpStream) -> io::Result<Self::Stream> {
        let name = ServerName::try_from(CLUSTER).map_err(io::Error::other)?;
        Ok(self.connector.connect(name, tcp).await?.into())
    }

    async fn accept(&self, tcp: TcpStream) -> io::Result<Self::Stream> {
        Ok(self.acceptor.accept(tcp).await?.into())
    }
}

/// Uses one self-signed certificate as the only trust root. A larger cluster would use a CA.
#[allow(
    deprecated,
    reason = "ring builds in seconds; a program takes the provider that rustls advises"
)]
fn tls() -> Tls {
    let CertifiedKey { cert, signing_key } =
        generate_simple_self_signed([CLUSTER.to_owned()]).unwrap();
    let key = || PrivateKeyDer::Pkcs8(signing_key.serialize_der().into());
    let chain = vec![cert.der().clone()];
    let mut trusted = RootCertStore::empty();
    trusted.add(cert.der().clone()).unwrap();
    let (trusted, ring) = (Arc::new(trusted), Arc::new(ring::default_provider()));
    let members = WebPkiClientVerifier::builder_with_provider(trusted.clone(), ring.clone());
    let client = ClientConfig::builder_with_provider(ring.clone())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(trusted)
        .with_client_auth_cert(chain.clone(), key())
        .unwrap();
    let server = ServerConfig::builder_with_provider(ring)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(members.build().unwrap())
        .with_single_cert(chain, key())
        .unwrap();
    Tls {
        connector: Arc::new(client).into(),
        acceptor: Arc::new(server).into(),
    }
}

fn options(name: &str) -> Options {
    Options::new(name)
        .bind("127.87.1.1:0")
        .config(Config::local())
}

async fn node(name: &str, tls: &Tls) -> Handle {
    let (node, _) = serf_tokio::bind_over(options(name), tls.clone())
        .await
        .unwrap();
    node
}

#[tokio::test]
async fn members_join_over_tls_and_others_do_not() {
    let ours = tls();
    let (a, b) = (node("a", &ours).await, node("b", &ours).await);
    let seeds = [a.bind_addr()];
    b.join_addrs(&seeds).await.unwrap();
    assert_eq!(a.members().await.unwrap().len(), 2);

    let plain = serf_tokio::bind(options("plain")).await.unwrap();
    let stranger = node("stranger", &tls()).await;
    for outsider in [plain, stranger] {
        outsider.join_addrs(&seeds).await.unwrap_err();
        assert_eq!(outsider.members().await.unwrap().len(), 1);
    }
    assert_eq!(a.members().await.unwrap().len(), 2);
}
