//! The keys for services, templates and names.

use std::path::PathBuf;
use std::time::Duration;

use serf_core::Tags;

use super::extensions::Extensions;
use crate::discovery::dns;
use crate::discovery::service::{self, Origin, Service};
use crate::discovery::template::{self, Template};

/// The validated settings for discovery.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Discovery {
    pub(crate) services: Vec<Service>,
    /// Where drains and run-time registrations are stored.
    pub(crate) services_file: Option<PathBuf>,
    pub(crate) templates: Vec<Template>,
    /// The fraction of live members below which self-preservation begins.
    pub(crate) doubt_below: f64,
    pub(crate) doubt_timeout: Duration,
    /// Whether instances are judged by connecting to them from this agent.
    pub(crate) verify_backends: bool,
    pub(crate) dns: Option<dns::Settings>,
    /// Further host names that the HTTP server accepts.
    pub(crate) http_hosts: Vec<String>,
}

impl Extensions {
    /// Validates the keys for discovery. Services must fit beside `tags`, or in `state_limit` bytes of state.
    ///
    /// # Errors
    /// Fails with a message that names the service or template, and what is expected.
    pub(crate) fn discovery(self, tags: &Tags, state_limit: usize) -> Result<Discovery, String> {
        let invalid = |error| format!("Invalid services: {error}");
        let services = service::validate(self.services, Origin::Config).map_err(invalid)?;
        let instances: Vec<_> = services.iter().map(|it| it.instance.clone()).collect();
        service::check_capacity(&instances, tags, state_limit).map_err(invalid)?;
        let doubt_below = self.doubt_below.unwrap_or_default();
        if !(0.0..=1.0).contains(&doubt_below) {
            return Err(format!(
                "Invalid doubt_below: {doubt_below} (expected 0 to 1)"
            ));
        }
        let domain = self.dns_domain.trim_matches('.').to_lowercase();
        if !dns::is_domain(&domain) {
            return Err(format!(
                "Invalid dns_domain: '{domain}' (expected a name such as serf or cluster.example)"
            ));
        }
        let ttl = self.dns_ttl.0;
        if ttl.subsec_nanos() > 0 || ttl > dns::MAX_TTL {
            return Err(format!(
                "Invalid dns_ttl: {} (expected whole seconds, up to 24h)",
                self.dns_ttl
            ));
        }
        if let Some(host) = self.http_hosts.iter().find(|it| !is_host_pattern(it)) {
            return Err(format!(
                "Invalid http_hosts: '{host}' (expected a name without a scheme or port, such as \
                 serf.example.com or *.example.com)"
            ));
        }
        let mut templates: Vec<Template> = Vec::new();
        for given in self.templates {
            let template = given.check()?;
            if templates
                .iter()
                .any(|it| it.destination == template.destination)
            {
                let name = template.destination.display();
                return Err(format!("Invalid templates: '{name}' is listed twice"));
            }
            templates.push(template);
        }
        Ok(Discovery {
            services,
            services_file: (!self.services_file.is_empty()).then(|| self.services_file.into()),
            templates,
            doubt_below,
            doubt_timeout: self.doubt_timeout.0,
            verify_backends: self.verify_backends,
            dns: (!self.dns_addr.is_empty()).then_some(dns::Settings {
                addr: self.dns_addr,
                domain,
                ttl,
                region_tag: self.dns_region_tag,
            }),
            http_hosts: self.http_hosts,
        })
    }
}

fn is_host_pattern(text: &str) -> bool {
    let name = text.strip_prefix("*.").unwrap_or(text);
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    !name.trim_matches('.').is_empty() && name.chars().all(is_allowed)
}

impl Discovery {
    /// Checks that the templates exist and compile.
    ///
    /// # Errors
    /// As [`Extensions::discovery`].
    pub(crate) fn verify_templates(&self) -> Result<(), String> {
        for template in &self.templates {
            let name = template.source.display();
            template::read(&template.source)
                .and_then(|text| template::verify(&name.to_string(), &text))
                .map_err(|why| format!("Invalid templates: {why}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::object::object;
    use super::*;
    use crate::discovery::template::Wait;

    fn read(text: &str) -> Result<Discovery, String> {
        let mut given = object(text).unwrap().given;
        service::normalize(&mut given);
        let raw = Extensions::take_from(&mut given).map_err(|error| error.to_string())?;
        assert!(given.is_empty());
        raw.with_defaults().discovery(&Tags::new(), 65_536)
    }

    #[test]
    fn services_and_templates_have_defaults() {
        let read = read(
            r#"{"Services": [
                    {"Name": "web", "port": 80, "check": {"HTTP": "http://127.0.0.1:80/health", "interval": null}},
                    {"name": "db", "port": 5432.0}],
                "templates": [{"source": "a", "destination": "b", "wait": "2s", "perms": "0600"},
                    {"source": "a", "destination": "c"}],
                "doubt_below": null}"#,
        );
        let read = read.unwrap();
        assert_eq!(read.services[1].instance.port, 5432);
        assert_eq!(read.doubt_below, 0.5);
        let wait = |index: usize| {
            let Wait { quiet, most } = read.templates[index].wait;
            (quiet.as_secs(), most.as_secs())
        };
        assert_eq!((wait(0), wait(1)), ((2, 8), (2, 10)));
        assert_eq!(read.templates[0].perms, Some(0o600));
    }

    #[test]
    fn errors_name_the_expected_values() {
        let check = |check: &str| {
            format!(r#"{{"services": [{{"name": "web", "port": 80, "check": {check}}}]}}"#)
        };
        let template = |more: &str| {
            format!(r#"{{"templates": [{{"source": "a", "destination": "b", {more}}}]}}"#)
        };
        let service = |name: &str, port: u16| {
            format!(r#"{{"services": [{{"name": "{name}", "port": {port}}}]}}"#)
        };
        for (text, words) in [
            (service("a b", 80), "invalid name 'a b'"),
            (
                service("web", 0),
                "'web': port is missing or 0: expected 1 to 65535",
            ),
            (check(r#"{"interval": "1s"}"#), "one of http, tcp, command"),
            (
                check(r#"{"http": "x", "tcp": "y"}"#),
                "one of http, tcp, command",
            ),
            (
                check(r#"{"http": "ftp://x/"}"#),
                "expected http[s]://",
            ),
            (check(r#"{"tcp": "80"}"#), "expected host:port"),
            (
                check(r#"{"tcp": "a:80", "interval": "10ms"}"#),
                "invalid interval '10ms': expected 1s to 1h",
            ),
            (
                check(r#"{"tpc": "a:80"}"#),
                "'services[0].check.tpc': unknown field `tpc`",
            ),
            (
                check(r#""tcp""#),
                "expected an object with http, tcp, command",
            ),
            (
                r#"{"services": [{"name": "a", "port": 1}, {"name": "b", "port": "2"}]}"#.to_owned(),
                "'services[1].port': invalid type: string \"2\"",
            ),
            (
                r#"{"templates": [{"source": "a", "destination": "b"}, {"source": "c", "destination": "b"}]}"#
                    .to_owned(),
                "'b' is listed twice",
            ),
            (
                r#"{"templates": [{"source": "a", "destination": "a"}]}"#.to_owned(),
                "'a': it would replace its own source",
            ),
            (template(r#""wait": "10s:2s""#), "'b': wait is '10s:2s'"),
            (template(r#""perms": "rw""#), "'b': perms is 'rw'"),
            (
                r#"{"templates": [{"source": "a"}]}"#.to_owned(),
                "destination are required",
            ),
            (r#"{"http_hosts": ["a:80"]}"#.to_owned(), "without a scheme or port"),
            (r#"{"http_hosts": ["*"]}"#.to_owned(), "Invalid http_hosts: '*'"),
            (r#"{"dns_ttl": "1500ms"}"#.to_owned(), "expected whole seconds"),
            (r#"{"doubt_below": 2}"#.to_owned(), "expected 0 to 1"),
            (
                r#"{"dns_domain": "a_b"}"#.to_owned(),
                "'a_b' (expected a name such as",
            ),
        ] {
            let error = read(&text).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
        let many: Vec<String> = (0..400)
            .map(|n| format!(r#"{{"name": "w{n}", "port": 80}}"#))
            .collect();
        let error = read(&format!(r#"{{"services": [{}]}}"#, many.join(","))).unwrap_err();
        assert!(error.contains("raise state_size_limit"), "{error}");
    }
}
