//! The keys that have no flag of their own. They are not in [`RawConfig`](super::RawConfig), which is public and
//! cannot gain fields. `discovery`, `signing` and `state` validate their own.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde::de::Error as _;
use serde_json::{Map, Value};
use serf_core::tags::FORGET_AFTER;

use super::effective::HIDDEN;
use super::merge::config;
use super::object::{alone, keys, tidy_within};
use super::template::RawTemplate;
use crate::discovery::service::Definition;
use crate::handler::Timeouts;
use crate::text::duration::GoDuration;

/// From what every IPv4 path can carry to the largest UDP payload.
const PACKET_SIZES: RangeInclusive<usize> = 508..=65_507;

/// Peers keep a departed member at least this long.
const MIN_FORGET_AFTER: Duration = Duration::from_secs(10);

/// The longest time by which systemd can be asked to extend a stop is 71 minutes.
const MAX_STOP_TIMEOUT: Duration = Duration::from_secs(3600);

config! {
    /// The keys of one source. Empty and zero values count as not set.
    pub(crate) struct Extensions {
        services: Vec<Definition>,
        services_file: String,
        templates: Vec<RawTemplate>,
        doubt_below: Option<f64>,
        doubt_timeout: GoDuration,
        verify_backends: bool,
        detection_time: GoDuration,
        dns_addr: String,
        dns_domain: String,
        dns_region_tag: String,
        dns_ttl: GoDuration,
        encrypt_key_file: String,
        rpc_read_auth: String,
        http_auth: String,
        http_read_auth: String,
        adopt_snapshot: String,
        http_hosts: Vec<String>,
        forget_after: GoDuration,
        handler_wait: GoDuration,
        handler_timeout: GoDuration,
        handler_stop_timeout: Option<GoDuration>,
        packet_size: Option<usize>,
        allowed_signers: String,
        require_signature: Vec<String>,
        signature_cluster: String,
        signature_max_age: GoDuration,
        state: BTreeMap<String, String>,
        state_size_limit: i64,
    }
}

impl Extensions {
    /// Takes its keys out of a configuration. An error names the key.
    pub(super) fn take_from(given: &mut Map<String, Value>) -> serde_json::Result<Self> {
        if let Some(templates) = given.get_mut("templates") {
            tidy_within(templates);
        }
        let mut found = Self::default();
        for key in keys(&found).keys() {
            if let Some(value) = given.remove(key) {
                found = found.merge(alone(key, value)?);
            }
        }
        if let Some(size) = found.packet_size.filter(|it| !PACKET_SIZES.contains(it)) {
            let (min, max) = PACKET_SIZES.into_inner();
            let message = format!("packet_size is {size}; expected {min} to {max} bytes");
            return Err(serde_json::Error::custom(message));
        }
        Ok(found)
    }

    /// Fills in the keys that are not set. The methods that validate expect this.
    pub(crate) fn with_defaults(mut self) -> Self {
        self.services.iter_mut().for_each(Definition::fill_defaults);
        self.templates
            .iter_mut()
            .for_each(RawTemplate::fill_defaults);
        let seconds = |count| GoDuration(Duration::from_secs(count));
        let defaults = Self {
            doubt_below: Some(0.5),
            doubt_timeout: seconds(15 * 60),
            dns_domain: "serf".to_owned(),
            dns_region_tag: "region".to_owned(),
            handler_wait: seconds(10),
            handler_stop_timeout: Some(seconds(10)),
            packet_size: Some(serf_core::Config::lan().packet_budget),
            signature_max_age: seconds(300),
            state_size_limit: 65_536,
            ..Self::default()
        };
        defaults.merge(self)
    }

    /// Returns the keys with their defaults, and without secrets.
    pub(super) fn shown(self) -> Self {
        let mut shown = self.with_defaults();
        for service in &mut shown.services {
            service.hide_secrets(HIDDEN);
        }
        for token in [
            &mut shown.http_auth,
            &mut shown.http_read_auth,
            &mut shown.rpc_read_auth,
        ] {
            if !token.is_empty() {
                HIDDEN.clone_into(token);
            }
        }
        shown
    }

    /// Applies the keys that are settings of the protocol, except for `state_size_limit`.
    pub(crate) fn tune(&self, protocol: &mut serf_core::Config) -> Result<(), String> {
        protocol.packet_budget = self.packet_size.unwrap_or(protocol.packet_budget);
        match self.detection_time.0 {
            Duration::ZERO => Ok(()),
            time => super::detection::tune(protocol, time),
        }
    }

    /// Returns the tag that asks peers to reap this member early, if `forget_after` is set.
    pub(crate) fn forget_tag(&self) -> Result<Option<(String, String)>, String> {
        let time = self.forget_after;
        if time.0.is_zero() {
            return Ok(None);
        }
        if time.0 < MIN_FORGET_AFTER {
            return Err(format!(
                "Invalid forget_after: {time} (expected at least 10s)"
            ));
        }
        Ok(Some((
            FORGET_AFTER.to_owned(),
            time.0.as_secs().to_string(),
        )))
    }

    pub(crate) fn timeouts(&self) -> Timeouts {
        Timeouts {
            wait: self.handler_wait.0,
            limit: Some(self.handler_timeout.0).filter(|limit| !limit.is_zero()),
            stop: self
                .handler_stop_timeout
                .unwrap_or_default()
                .0
                .min(MAX_STOP_TIMEOUT),
        }
    }
}
