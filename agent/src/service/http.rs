//! HTTP and HTTPS probes.

use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, CONNECTION, HOST, HeaderValue, USER_AGENT};
use hyper::{HeaderMap, Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::tls::Tls;

/// A request that must be answered with a 2xx status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HttpProbe {
    host: String,
    port: u16,
    target: Uri,
    pub(super) method: Method,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
    pub(super) tls: Option<Tls>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum HttpError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Protocol(#[from] hyper::Error),
    #[error("it answers with status {0}")]
    Status(StatusCode),
}

impl HttpProbe {
    /// Returns a GET request for `url`, or `None` if that is not a valid HTTP or HTTPS URL.
    /// Credentials in the URL become basic authentication.
    pub(super) fn new(url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        let bracketed = uri.host().filter(|host| !host.is_empty())?;
        let host = bracketed.trim_matches(['[', ']']);
        let (default_port, tls) = match uri.scheme_str()? {
            "http" => (80, None),
            "https" => (443, Some(Tls::new(host)?)),
            _ => return None,
        };
        let mut headers = HeaderMap::new();
        let mut authority = uri.authority()?.as_str();
        if let Some((credentials, rest)) = authority.rsplit_once('@') {
            let mut decoded: Vec<u8> = percent_decode_str(credentials).collect();
            decoded.extend((!credentials.contains(':')).then_some(b':'));
            let value = format!("Basic {}", STANDARD.encode(decoded));
            headers.insert(AUTHORIZATION, value.parse().ok()?);
            authority = rest;
        }
        // `Uri::port` does not distinguish an invalid port from none.
        let port = match authority.strip_prefix(bracketed)? {
            "" | ":" => default_port,
            port => port
                .strip_prefix(':')?
                .parse()
                .ok()
                .filter(|port| *port > 0)?,
        };
        headers.insert(HOST, authority.parse().ok()?);
        headers.insert(USER_AGENT, HeaderValue::from_static("serf"));
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
        let query = uri.query().map(|query| format!("?{query}"));
        let target = uri.path().to_owned() + &query.unwrap_or_default();
        Some(Self {
            host: host.to_owned(),
            port,
            target: target.parse().ok()?,
            method: Method::GET,
            headers,
            body: Bytes::new(),
            tls,
        })
    }

    pub(super) async fn run(&self) -> Result<(), HttpError> {
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        match &self.tls {
            Some(tls) => self.exchange(tls.connect(stream).await?).await,
            None => self.exchange(stream).await,
        }
    }

    async fn exchange(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> Result<(), HttpError> {
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // Dropping the set closes the connection.
        let mut driver = JoinSet::new();
        driver.spawn(connection);
        let mut request = Request::new(Full::new(self.body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.target.clone();
        *request.headers_mut() = self.headers.clone();
        match sender.send_request(request).await?.status() {
            status if status.is_success() => Ok(()),
            status => Err(HttpError::Status(status)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_split_into_address_target_and_credentials() {
        let probe = HttpProbe::new("http://user:p%40ss@[::1]:8080?full=1").unwrap();
        assert_eq!((&*probe.host, probe.port), ("::1", 8080));
        assert_eq!(probe.target, "/?full=1");
        assert_eq!(probe.headers[HOST], "[::1]:8080");
        assert_eq!(probe.headers[AUTHORIZATION], "Basic dXNlcjpwQHNz");
        assert_eq!(HttpProbe::new("HTTPS://a").unwrap().port, 443);
        for url in [
            "http://a:80800/",
            "http://a:0",
            "http://:80",
            "ftp://a",
            "a:80",
        ] {
            assert_eq!(HttpProbe::new(url), None, "{url}");
        }
    }
}
