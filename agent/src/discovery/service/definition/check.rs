//! Health checks as they are written.

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::header::{HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};

use super::{Origin, is_default};
use crate::discovery::service::check::{Check, Kind, Probe, Program};
use crate::discovery::service::error::Problem;
use crate::discovery::service::http::{HttpProbe, Url};
use crate::discovery::service::tls::{Tls, read_roots};
use crate::text::duration::GoDuration;

const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(2);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);

/// A header whose name contains one of these words holds a secret.
const CREDENTIAL_HEADERS: [&str; 6] = ["auth", "cookie", "key", "password", "secret", "token"];

#[derive(Debug, Clone, Default, PartialEq, Deserialize, Serialize)]
#[serde(
    default,
    deny_unknown_fields,
    expecting = "an object with http, tcp, command, args or ttl"
)]
pub(super) struct CheckDefinition {
    #[serde(skip_serializing_if = "is_default")]
    id: String,
    #[serde(skip_serializing_if = "is_default")]
    name: String,
    #[serde(skip_serializing_if = "is_default")]
    http: String,
    #[serde(skip_serializing_if = "is_default")]
    tcp: String,
    #[serde(skip_serializing_if = "is_default")]
    command: String,
    #[serde(skip_serializing_if = "is_default")]
    args: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    ttl: GoDuration,
    #[serde(skip_serializing_if = "is_default")]
    interval: GoDuration,
    #[serde(skip_serializing_if = "is_default")]
    timeout: GoDuration,
    #[serde(skip_serializing_if = "is_default")]
    rise: u32,
    #[serde(skip_serializing_if = "is_default")]
    fall: u32,
    #[serde(skip_serializing_if = "is_default")]
    status: String,
    #[serde(skip_serializing_if = "is_default")]
    deregister_after: GoDuration,
    #[serde(skip_serializing_if = "is_default")]
    method: String,
    #[serde(skip_serializing_if = "is_default")]
    header: BTreeMap<String, Vec<String>>,
    #[serde(skip_serializing_if = "is_default")]
    body: String,
    #[serde(skip_serializing_if = "is_default")]
    tls_server_name: String,
    #[serde(skip_serializing_if = "is_default")]
    tls_ca_file: String,
    #[serde(skip_serializing_if = "is_default")]
    tls_skip_verify: bool,
    #[serde(skip_serializing_if = "is_default")]
    follow_redirects: Option<bool>,
    #[serde(skip_serializing_if = "is_default")]
    pass_on_warning: Option<bool>,
}

impl CheckDefinition {
    pub(super) fn fill_defaults(&mut self) {
        for (time, default) in [
            (&mut self.interval, DEFAULT_INTERVAL),
            (&mut self.timeout, DEFAULT_TIMEOUT),
        ] {
            if time.0.is_zero() {
                time.0 = default;
            }
        }
    }

    pub(super) fn hide_secrets(&mut self, mask: &str) {
        self.http = hide_credentials(&self.http, mask);
        let values = self.header.values_mut().flatten();
        values.for_each(|value| mask.clone_into(value));
    }

    /// Returns the password in the URL, and the values of headers that authenticate, without a scheme.
    pub(super) fn credentials(&self) -> Vec<&str> {
        let authenticates = |name: &str| {
            let name = name.to_ascii_lowercase();
            CREDENTIAL_HEADERS.iter().any(|word| name.contains(word))
        };
        let headers = self.header.iter().filter(|(name, _)| authenticates(name));
        let values = headers.flat_map(|(_, values)| values);
        let values = values.filter_map(|value| value.split_whitespace().last());
        values.chain(password(&self.http)).collect()
    }

    pub(super) fn validate(&self, origin: Origin) -> Result<Check, Problem> {
        let harmless =
            self.command.is_empty() && self.args.is_empty() && self.tls_ca_file.is_empty();
        if origin == Origin::Client && !harmless {
            return Err(Problem::ConfigOnly);
        }
        let kind = self.kind()?;
        let interval = self.interval.0;
        if !(SECOND..=HOUR).contains(&interval) {
            return Err(Problem::value("interval", self.interval, "1s to 1h"));
        }
        if !(Duration::from_millis(1)..=HOUR).contains(&self.timeout.0) {
            return Err(Problem::value("timeout", self.timeout, "1ms to 1h"));
        }
        if !matches!(&*self.status, "" | "passing" | "critical") {
            return Err(Problem::value(
                "status",
                &self.status,
                "passing or critical",
            ));
        }
        let (fall, retry) = match (&kind, self.fall) {
            (Kind::Ttl(_), _) => (1, interval),
            (_, 0) => (2, SECOND),
            (_, fall) => (fall, interval),
        };
        let name = if self.name.is_empty() {
            &self.id
        } else {
            &self.name
        };
        Ok(Check {
            name: name.clone(),
            kind,
            interval,
            retry,
            timeout: self.timeout.0,
            rise: self.rise.max(1),
            fall,
            initially_passing: self.status == "passing",
            deregister_after: Some(self.deregister_after.0).filter(|it| !it.is_zero()),
        })
    }

    fn kind(&self) -> Result<Kind, Problem> {
        let ttl = Some(self.ttl.0).filter(|ttl| !ttl.is_zero());
        let pass_on_warning = self.pass_on_warning == Some(true);
        let run = |program| Probe::Command {
            program,
            pass_on_warning,
        };
        let probe = match (&*self.http, &*self.tcp, &*self.command, &*self.args, ttl) {
            ("", "", "", [], None) => return Err(Problem::CheckKind),
            ("", "", "", [], Some(ttl)) if (SECOND..=168 * HOUR).contains(&ttl) => {
                return Ok(Kind::Ttl(ttl));
            }
            ("", "", "", [], Some(_)) => return Err(Problem::value("ttl", self.ttl, "1s to 168h")),
            (_, "", "", [], None) => Probe::Http(Box::new(self.http_probe()?)),
            ("", addr, "", [], None) => match addr.rsplit_once(':') {
                Some(("", port)) if port.parse::<u16>().is_ok() => {
                    Probe::Tcp(format!("localhost:{port}"))
                }
                Some((_, port)) if port.parse::<u16>().is_ok() => Probe::Tcp(addr.to_owned()),
                _ => return Err(Problem::value("tcp", addr, "host:port")),
            },
            ("", "", command, [], None) => run(Program::Line(command.to_owned())),
            ("", "", "", args, None) => run(Program::Args(args.to_vec())),
            _ => return Err(Problem::CheckKind),
        };
        Ok(Kind::Probe(probe))
    }

    fn http_probe(&self) -> Result<HttpProbe, Problem> {
        let url = Url::parse(&self.http).ok_or_else(|| {
            let expected = "http[s]://host[:port]/path, with a port from 1 to 65535";
            Problem::value("http", hide_credentials(&self.http, "***"), expected)
        })?;
        let mut probe = HttpProbe {
            url,
            method: hyper::Method::GET,
            headers: Vec::new(),
            body: self.body.clone(),
            tls: Tls::default(),
            follow_redirects: self.follow_redirects == Some(true),
            pass_on_warning: self.pass_on_warning == Some(true),
        };
        if !self.method.is_empty() {
            let invalid = |_| Problem::value("method", &self.method, "an HTTP method");
            probe.method = self.method.to_uppercase().parse().map_err(invalid)?;
        }
        for (key, values) in &self.header {
            let invalid = || Problem::value("header", key, "a valid HTTP header name and value");
            key.parse::<HeaderName>().map_err(|_| invalid())?;
            for value in values {
                value.parse::<HeaderValue>().map_err(|_| invalid())?;
                probe.headers.push((key.clone(), value.clone()));
            }
        }
        if probe.url.https || probe.follow_redirects {
            let tls = &mut probe.tls;
            let name = &self.tls_server_name;
            if !name.is_empty() {
                let invalid = |_| Problem::value("tls_server_name", name, "a host name");
                tls.server_name = Some(name.clone().try_into().map_err(invalid)?);
            }
            if !self.tls_ca_file.is_empty() {
                read_roots(tls.ca_file.insert(self.tls_ca_file.clone().into()))?;
            }
            tls.skip_verify = self.tls_skip_verify;
        }
        Ok(probe)
    }
}

fn hide_credentials(url: &str, mask: &str) -> String {
    let start = url.find("://").map_or(0, |at| at + 3);
    let (scheme, rest) = url.split_at(start);
    match rest.split(['/', '?']).next().and_then(|it| it.rfind('@')) {
        Some(at) => format!("{scheme}{mask}{}", &rest[at..]),
        None => url.to_owned(),
    }
}

fn password(url: &str) -> Option<&str> {
    let authority = url.split_once("://")?.1.split(['/', '?']).next()?;
    Some(authority.rsplit_once('@')?.0.split_once(':')?.1)
}
