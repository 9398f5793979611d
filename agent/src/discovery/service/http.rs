//! HTTP and HTTPS probes. They are as lenient as curl: only the status of the response matters.

mod curl;

use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::{Method, StatusCode, Uri};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};
use tokio::io::{self as async_io, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::failure::{Failure, within};
use super::tls::{self, Tls};
use crate::system::tasks;

const MAX_REDIRECTS: usize = 10;
const MAX_HEAD_BYTES: usize = 256 << 10;

/// How much of a body is read, so that the server can finish writing it.
const MAX_BODY_BYTES: u64 = 1 << 20;
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// What servers leave unescaped in `Location`, besides non-ASCII bytes.
const UNESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'<').add(b'>').add(b'`');

/// The status and the `Location` of a response.
type Head = (StatusCode, Option<String>);

/// A request that must be answered with a 2xx status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HttpProbe {
    pub(super) url: Url,
    pub(super) method: Method,
    /// They replace the default headers of the same names.
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: String,
    pub(super) tls: Tls,
    pub(super) follow_redirects: bool,
    /// Whether status 429 passes.
    pub(super) pass_on_warning: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Url {
    pub(super) https: bool,
    host: String,
    port: u16,
    /// The scheme, host and port as written.
    origin: String,
    path: String,
    /// Empty, or with its question mark.
    query: String,
    authorization: Option<String>,
}

impl Url {
    /// Returns `None` if `text` is not an HTTP or HTTPS URL. Credentials become basic authentication.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let uri: Uri = text.parse().ok()?;
        let bracketed = uri.host().filter(|host| !host.is_empty())?;
        let scheme = uri
            .scheme_str()
            .filter(|it| matches!(*it, "http" | "https"))?;
        let mut authority = uri.authority()?.as_str();
        let mut authorization = None;
        if let Some((credentials, rest)) = authority.rsplit_once('@') {
            let mut decoded: Vec<u8> = percent_decode_str(credentials).collect();
            decoded.extend((!credentials.contains(':')).then_some(b':'));
            authorization = Some(format!("Basic {}", STANDARD.encode(decoded)));
            authority = rest;
        }
        // `Uri::port` does not distinguish an invalid port from none.
        let port = match authority.strip_prefix(bracketed)? {
            "" | ":" if scheme == "https" => 443,
            "" | ":" => 80,
            port => port.strip_prefix(':')?.parse().ok().filter(|it| *it > 0)?,
        };
        Some(Self {
            https: scheme == "https",
            host: bracketed.trim_matches(['[', ']']).to_owned(),
            port,
            origin: format!("{scheme}://{authority}"),
            path: uri.path().to_owned(),
            query: uri.query().map(|it| format!("?{it}")).unwrap_or_default(),
            authorization,
        })
    }

    /// Resolves the target of a redirect.
    fn join(&self, location: &str) -> Option<Self> {
        let Self { origin, path, .. } = self;
        let scheme = self.origin.split_once("//")?.0;
        let first_segment = location.split(['/', '?', '#']).next()?;
        let mut url = Self::parse(&match location.as_bytes() {
            _ if first_segment.contains(':') => location.to_owned(),
            [b'/', b'/', ..] => format!("{scheme}{location}"),
            [b'/', ..] => format!("{origin}{location}"),
            [b'?', ..] => format!("{origin}{path}{location}"),
            _ => format!("{origin}{}/{location}", path.rsplit_once('/')?.0),
        })?;
        let mut segments = Vec::new();
        for segment in url.path.split('/').skip(1).filter(|it| *it != ".") {
            match segment {
                ".." => drop(segments.pop()),
                segment => segments.push(segment),
            }
        }
        url.path = format!("/{}", segments.join("/"));
        Some(url)
    }
}

impl HttpProbe {
    /// Probes once, for at most `limit`. The reason for a failure omits the URL's credentials and query.
    pub(super) async fn run(&self, limit: Duration) -> Result<(), String> {
        let mut probe = self.clone();
        let result = within(limit, probe.follow()).await;
        result.map_err(|failure| failure.at(&(probe.url.origin + &probe.url.path)))
    }

    async fn follow(&mut self) -> Result<(), Failure> {
        for _ in 0..=MAX_REDIRECTS {
            let (status, location) = self.send().await?;
            let remedy = match (status.as_u16(), location) {
                (200..=299, _) => return Ok(()),
                (429, _) if self.pass_on_warning => return Ok(()),
                (429, _) => "set pass_on_warning",
                (code @ 300..=399, Some(location)) if self.follow_redirects => {
                    self.redirect(code, &location)?;
                    continue;
                }
                (300..=399, Some(_)) => "set follow_redirects",
                (401 | 403, _) => "put credentials in the URL or in header",
                (405, _) => "set method",
                _ => "",
            };
            let name = status.canonical_reason().unwrap_or_default();
            let cause = format!("it answers with status {} {name}", status.as_u16());
            return Err(Failure::formatted(cause.trim_end(), remedy));
        }
        Err(Failure::new("too many redirects", ""))
    }

    async fn send(&self) -> Result<Head, Failure> {
        let stream = TcpStream::connect((self.url.host.as_str(), self.url.port)).await?;
        if !self.url.https {
            return exchange(stream, self.request()).await;
        }
        let peer = stream.peer_addr()?;
        match self.tls.connect(&self.url.host, stream).await {
            Ok(stream) => exchange(stream, self.request()).await,
            Err(error) if tls::may_be_unsupported(&error) => curl::send(self, peer, error).await,
            Err(error) => Err(error.into()),
        }
    }

    fn redirect(&mut self, status: u16, location: &str) -> Result<(), Failure> {
        let invalid = || Failure::new("it redirects to an invalid URL", "");
        let mut url = self.url.join(location).ok_or_else(invalid)?;
        // The headers may hold credentials. Only an upgrade to HTTPS counts as the same server.
        let upgrade = url.host == self.url.host && url.https && !self.url.https;
        if url.origin != self.url.origin && !upgrade {
            self.headers.clear();
            self.tls.server_name = None;
        } else if url.authorization.is_none() {
            url.authorization = self.url.authorization.take();
        }
        if status <= 303 && self.method != Method::HEAD {
            self.method = Method::GET;
            self.body = String::new();
        }
        self.url = url;
        Ok(())
    }

    fn request(&self) -> String {
        let Url { path, query, .. } = &self.url;
        let method = &self.method;
        let headers = self.header_lines().join("\r\n");
        format!("{method} {path}{query} HTTP/1.1\r\n{headers}\r\n\r\n") + &self.body
    }

    fn header_lines(&self) -> Vec<String> {
        let Self { url, body, .. } = self;
        let expects_body = matches!(self.method, Method::POST | Method::PUT | Method::PATCH);
        let length = (expects_body || !body.is_empty()).then(|| body.len().to_string());
        let defaults = [
            ("Host", url.origin.rsplit('/').next()),
            ("User-Agent", Some("serf")),
            ("Accept", Some("*/*")),
            ("Connection", Some("close")),
            ("Authorization", url.authorization.as_deref()),
            ("Content-Length", length.as_deref()),
        ];
        let given = self.headers.iter().map(|(name, it)| (&**name, &**it));
        let is_given = |name| given.clone().any(|it| it.0.eq_ignore_ascii_case(name));
        let defaults = defaults.into_iter().filter(|(name, _)| !is_given(name));
        let defaults = defaults.filter_map(|(name, value)| Some((name, value?)));
        let all = defaults.chain(given.clone());
        all.map(|(name, it)| format!("{name}: {it}")).collect()
    }
}

/// Sends a request. Returns the head of the final response.
async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: String,
) -> Result<Head, Failure> {
    // A server may respond and close before it has read the request.
    let _ = stream.write_all(request.as_bytes()).await;
    let _ = stream.flush().await;
    let not_http = || Failure::new("the response is not HTTP", "use https:// or a tcp check");
    let mut parser = httparse::ParserConfig::default();
    parser
        .allow_multiple_spaces_in_response_status_delimiters(true)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true);
    let mut received = Vec::with_capacity(4096);
    while received.len() <= MAX_HEAD_BYTES {
        let mut headers = vec![httparse::EMPTY_HEADER; received.split(|it| *it == b'\n').count()];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = parser.parse_response(&mut response, &received);
        let httparse::Status::Complete(size) = parsed.map_err(|_| not_http())? else {
            if stream.read_buf(&mut received).await? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            continue;
        };
        let status = response.code.and_then(|it| StatusCode::from_u16(it).ok());
        let status = status.ok_or_else(not_http)?;
        if status.is_informational() && status != StatusCode::SWITCHING_PROTOCOLS {
            received.drain(..size);
            tokio::task::yield_now().await;
            continue;
        }
        let header = |name| {
            let mut headers = response.headers.iter();
            let found = headers.find(|it| it.name.eq_ignore_ascii_case(name))?;
            Some(percent_encode(found.value, UNESCAPED).to_string())
        };
        let length = header("content-length").and_then(|it| it.parse().ok());
        let length = length.unwrap_or(u64::MAX).min(MAX_BODY_BYTES);
        let mut body = stream.take(length.saturating_sub((received.len() - size) as u64));
        tasks::spawn(timeout(BODY_TIMEOUT, async move {
            async_io::copy(&mut body, &mut async_io::sink()).await?;
            body.into_inner().shutdown().await
        }));
        return Ok((status, header("location")));
    }
    Err(Failure::new("the response has over 256 KiB of headers", ""))
}

#[cfg(test)]
mod tests;
