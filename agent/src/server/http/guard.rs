//! Access control.
//!
//! Without `http_read_auth`, any client that reaches the address may read. An operator's browser is such a
//! client, and other sites must not read or change anything through it. Cross-site requests are recognised by `Origin`
//! and `Sec-Fetch-Site`, and DNS rebinding by a `Host` that is not one of the agent's names.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HOST, HeaderName, ORIGIN};
use tokio::sync::watch;

use crate::config::Secrets;
use crate::security::tokens::Rights;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Returns the names that are accepted without configuration: the node's, the host's, the one in
/// `http_addr`, and the node's in the agent's DNS zone. `domain` is that zone's.
pub(crate) fn names(node: &str, http_addr: &str, domain: Option<&str>) -> Vec<String> {
    let host = gethostname::gethostname().to_string_lossy().into_owned();
    let mut names = vec![node.to_owned(), host, name(http_addr).to_owned()];
    names.extend(domain.map(|domain| format!("{node}.node.{domain}")));
    names.retain(|name| !name.is_empty());
    names
}

/// Why a request is refused.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(super) enum Denied {
    #[error(
        "'{given}' is not a name of this agent: use its address or {own}, or add the name to http_hosts"
    )]
    Host { given: String, own: String },
    #[error("requests from pages of other sites are refused")]
    CrossSite,
    #[error("the HTTP API is read-only because the agent has no http_auth")]
    ReadOnly,
    #[error("this needs the header 'Authorization: Bearer TOKEN' with the agent's http_auth")]
    Token,
    #[error(
        "this needs the agent's http_read_auth, in the header 'Authorization: Bearer TOKEN' or as the password of any user"
    )]
    ReadToken,
}

impl Denied {
    /// Returns the reason for the log, without the client's own text.
    pub(super) const fn summary(&self) -> &'static str {
        match self {
            Self::Host { .. } => "it uses a host name that is not the agent's",
            Self::CrossSite => "it comes from a page of another site",
            Self::ReadOnly => "the agent has no http_auth",
            Self::Token | Self::ReadToken => "it has not shown the token that this needs",
        }
    }
}

/// The conditions for a request.
#[derive(Debug, Clone)]
pub(crate) struct Access {
    /// The tokens in effect. Without one for writes, all writes are refused.
    pub(crate) secrets: watch::Receiver<Secrets>,
    /// The accepted host names, besides IP addresses and `localhost`. `*.example.com` matches all
    /// names below that domain.
    pub(crate) names: Vec<String>,
}

impl Access {
    /// Checks that a request may be answered. Any site may link to the page.
    pub(super) fn admit(&self, headers: &HeaderMap, is_page: bool) -> Result<(), Denied> {
        let host = text(headers, &HOST).unwrap_or_default();
        let trusted = host.is_empty() || self.is_own(name(host)) || self.rights(headers).is_some();
        if !trusted {
            return Err(Denied::Host {
                given: host.to_owned(),
                own: self
                    .names
                    .first()
                    .map_or("localhost", String::as_str)
                    .to_owned(),
            });
        }
        let origin = text(headers, &ORIGIN);
        let site = text(headers, &SEC_FETCH_SITE).unwrap_or("none");
        let other = origin.is_some_and(|origin| {
            let origin = origin.split_once("://").map_or(origin, |(_, host)| host);
            !origin.eq_ignore_ascii_case(host)
        });
        if other || !(is_page || matches!(site, "none" | "same-origin")) {
            return Err(Denied::CrossSite);
        }
        Ok(())
    }

    /// Checks that a request may write.
    pub(super) fn admit_change(&self, headers: &HeaderMap) -> Result<(), Denied> {
        if self.secrets.borrow().tokens.http.is_empty() {
            return Err(Denied::ReadOnly);
        }
        if self.rights(headers) != Some(Rights::All) {
            return Err(Denied::Token);
        }
        Ok(())
    }

    /// Checks that a request may read.
    pub(super) fn admit_read(&self, headers: &HeaderMap) -> Result<(), Denied> {
        let needs_token = !self.secrets.borrow().tokens.http_read.is_empty();
        if needs_token && self.rights(headers).is_none() {
            return Err(Denied::ReadToken);
        }
        Ok(())
    }

    /// Returns when a reload has changed the tokens so that a request with these headers may not read.
    pub(super) async fn revoked(mut self, headers: HeaderMap) {
        while self.admit_read(&headers).is_ok() {
            if self.secrets.changed().await.is_err() {
                std::future::pending().await
            }
        }
    }

    /// Returns what the token of a request allows, if it has a valid one.
    fn rights(&self, headers: &HeaderMap) -> Option<Rights> {
        let header = headers.get(AUTHORIZATION)?.as_bytes();
        let (scheme, shown) = split_at_first(header, b' ')?;
        let tokens = &self.secrets.borrow().tokens;
        if scheme.eq_ignore_ascii_case(b"Bearer") {
            return tokens.http_rights(shown);
        }
        let pair = STANDARD.decode(shown).ok();
        let pair = pair.filter(|_| scheme.eq_ignore_ascii_case(b"Basic"))?;
        let (_user, password) = split_at_first(&pair, b':')?;
        // A browser sends a password with every request, also with those that another site has caused.
        tokens.http_rights(password).map(|_| Rights::Read)
    }

    /// Returns whether a request shows a token that is not the agent's. A proxy's own credentials are none.
    pub(super) fn is_wrong_token(&self, headers: &HeaderMap) -> bool {
        let scheme = text(headers, &AUTHORIZATION).and_then(|it| it.split(' ').next());
        scheme.is_some_and(|it| it.eq_ignore_ascii_case("Bearer")) && self.rights(headers).is_none()
    }

    fn is_own(&self, name: &str) -> bool {
        name.parse::<IpAddr>().is_ok()
            || matches_name("localhost", name)
            || self.names.iter().any(|own| matches_name(own, name))
    }
}

fn split_at_first(bytes: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let index = bytes.iter().position(|byte| *byte == separator)?;
    Some((&bytes[..index], &bytes[index + 1..]))
}

/// Compares host names, ignoring case and a final dot.
fn matches_name(pattern: &str, name: &str) -> bool {
    let normalise = |text: &str| text.trim_end_matches('.').to_ascii_lowercase();
    let pattern = normalise(pattern);
    let name = normalise(name);
    match pattern.strip_prefix("*.") {
        Some(domain) => name.ends_with(&format!(".{domain}")),
        None => name == pattern,
    }
}

fn text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h str> {
    // A value that is not text must match no name.
    headers.get(name).map(|it| it.to_str().unwrap_or("?"))
}

/// Returns the host of `name:port` or `[address]:port`.
fn name(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    fn headers(given: &[(&'static str, &str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &str)| {
            let value = HeaderValue::from_str(value).unwrap();
            (HeaderName::from_static(name), value)
        };
        given.iter().map(pair).collect()
    }

    fn access() -> Access {
        with_tokens("secret", "")
    }

    fn with_tokens(write: &str, read: &str) -> Access {
        let mut secrets = Secrets::default();
        write.clone_into(&mut secrets.tokens.http);
        read.clone_into(&mut secrets.tokens.http_read);
        Access {
            secrets: watch::channel(secrets).1,
            names: vec!["web1".to_owned()],
        }
    }

    #[test]
    fn other_host_names_need_the_token() {
        for host in ["127.0.0.1:7374", "[::1]:80", "localhost", "WEB1:80"] {
            let own = access().admit(&headers(&[("host", host)]), false);
            assert_eq!(own, Ok(()), "{host}");
        }
        // This is what DNS rebinding looks like.
        let rebound = ("host", "evil.example:7374");
        for is_page in [false, true] {
            let refused = access()
                .admit(&headers(&[rebound]), is_page)
                .unwrap_err()
                .to_string();
            assert!(refused.contains("use its address or web1"), "{refused}");
        }
        let known = headers(&[rebound, ("authorization", "bearer secret")]);
        assert_eq!(access().admit(&known, false), Ok(()));
    }

    #[test]
    fn a_wildcard_matches_only_names_below_its_domain() {
        assert!(matches_name("*.svc.local", "Serf.ns.svc.local."));
        for name in ["svc.local", "evilsvc.local", "a.svc.local.evil.example"] {
            assert!(!matches_name("*.svc.local", name), "{name}");
        }
    }

    #[test]
    fn the_default_names_cover_the_node_the_zone_and_the_listen_address() {
        let found = names("n1", "serf.example:7374", Some("serf"));
        for name in ["n1", "serf.example", "n1.node.serf"] {
            assert!(found.iter().any(|it| it == name), "{found:?}");
        }
        // A wildcard address has no name, and must not add an empty one.
        assert!(!names("n1", ":7374", None).contains(&String::new()));
    }

    #[test]
    fn pages_of_other_sites_get_no_answer() {
        let host = ("host", "localhost:7374");
        let own = headers(&[
            host,
            ("origin", "http://localhost:7374"),
            ("sec-fetch-site", "same-origin"),
        ]);
        assert_eq!(access().admit(&own, false), Ok(()));
        for foreign in [
            ("origin", "http://evil.example"),
            ("origin", "http://localhost:8080"),
            ("origin", "null"),
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-site", "same-site"),
        ] {
            let refused = access().admit(&headers(&[host, foreign]), false);
            assert!(refused.is_err(), "{foreign:?}");
        }
        // A link to the page is harmless.
        let link = headers(&[host, ("sec-fetch-site", "cross-site")]);
        assert_eq!(access().admit(&link, true), Ok(()));
    }

    #[test]
    fn either_token_reads_and_a_password_never_writes() {
        let access = with_tokens("secret", "reader");
        let basic = |text: &str| format!("Basic {}", STANDARD.encode(text));
        for (shown, reads, writes) in [
            ("Bearer secret".to_owned(), true, true),
            ("Bearer reader".to_owned(), true, false),
            (basic("any:reader"), true, false),
            (basic(":secret"), true, false),
            (basic("reader:"), false, false),
            ("Bearer ".to_owned(), false, false),
        ] {
            let headers = headers(&[("authorization", &shown)]);
            assert_eq!(access.admit_read(&headers).is_ok(), reads, "{shown}");
            assert_eq!(access.admit_change(&headers).is_ok(), writes, "{shown}");
        }
    }

    #[test]
    fn writes_need_the_token_and_are_refused_if_none_is_configured() {
        let with = |value: &str| headers(&[("authorization", value)]);
        assert_eq!(access().admit_change(&with("Bearer secret")), Ok(()));
        for wrong in ["Bearer secre", "Bearer ", "secret", "Basic secret"] {
            assert!(access().admit_change(&with(wrong)).is_err(), "{wrong}");
        }
        assert!(access().admit_change(&HeaderMap::new()).is_err());
        let without = with_tokens("", "").admit_change(&with("Bearer "));
        assert_eq!(without, Err(Denied::ReadOnly));
    }
}
