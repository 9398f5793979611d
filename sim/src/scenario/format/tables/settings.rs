//! The settings of the nodes of a scenario.

use serde::{Deserialize, Serialize};
use serf_core::{Config, ConfigError, Lifeguard, Params};

use super::group::Speaks;
use super::preset::Preset;
use crate::MAX_COORDINATES;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::values::units::Span;

/// A set of default settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// [`Config::lan`].
    #[default]
    Lan,
    /// [`Config::wan`].
    Wan,
    /// [`Config::local`].
    Local,
}

/// Defines [`Settings`], whose fields are named after those of [`Config`].
macro_rules! settings {
    (times: $($time:ident),*; numbers: $($number:ident: $type:ty),*;) => {
        /// Node settings: a profile with [`MAX_COORDINATES`], and overrides named after the fields
        /// of [`Config`].
        #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        #[allow(missing_docs, reason = "the documentation is that of `Config`")]
        pub struct Settings {
            #[serde(default, skip_serializing_if = "is_default")]
            pub profile: Profile,
            pub preset: Option<Preset>,
            /// See [`Config::with_detection_time`].
            pub detection_time: Option<Span>,
            pub wires: Option<Speaks>,
            $(#[serde(skip_serializing_if = "Option::is_none")] pub $time: Option<Span>,)*
            $(#[serde(skip_serializing_if = "Option::is_none")] pub $number: Option<$type>,)*
            #[serde(skip_serializing_if = "Option::is_none")]
            pub lifeguard_probe: Option<bool>,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub lifeguard_suspicion: Option<bool>,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub lifeguard_buddy: Option<bool>,
        }

        impl Settings {
            /// Returns the profile's settings, without the overrides.
            fn defaults(&self) -> Config {
                let mut config = match self.profile {
                    Profile::Lan => Config::lan(),
                    Profile::Wan => Config::wan(),
                    Profile::Local => Config::local(),
                };
                config.max_coordinates = MAX_COORDINATES;
                config
            }

            /// Returns the keys that are set, each with whether `config` has its value.
            fn stated(&self, config: &Config) -> Vec<(&'static str, bool)> {
                let mut all = Vec::new();
                $(all.extend(self.$time.map(|time| (stringify!($time), time.0 == config.$time)));)*
                $(all.extend(self.$number.map(|number| (stringify!($number), number == config.$number)));)*
                all.extend(self.wires.map(|wires| ("wires", wires.wires() == config.wires)));
                all
            }

            /// Returns `config` with these overrides. The profile is not one.
            fn replace_in(&self, mut config: Config) -> Config {
                $(if let Some(Span(time)) = self.$time {
                    config.$time = time;
                })*
                $(if let Some(number) = self.$number {
                    config.$number = number;
                })*
                config.wires = self.wires.map_or(config.wires, Speaks::wires);
                let on = config.lifeguard;
                config.lifeguard = Lifeguard {
                    probe: self.lifeguard_probe.unwrap_or(on.probe),
                    suspicion: self.lifeguard_suspicion.unwrap_or(on.suspicion),
                    buddy: self.lifeguard_buddy.unwrap_or(on.buddy),
                };
                config
            }
        }
    };
}

settings! {
    times: probe_interval, probe_timeout, refusal_timeout, gossip_interval, gossip_to_dead, push_pull_interval,
        stream_timeout, dead_reclaim, broadcast_timeout, leave_propagate_delay,
        reconnect_interval, reconnect_timeout, tombstone_timeout, reap_interval, flap_timeout;
    numbers: indirect_checks: u8, stream_ping: bool, suspicion_mult: u32, suspicion_max_mult: u32,
        awareness_max: u8, gossip_burst: u8, gossip_nodes: u8, retransmit_mult: u32, user_event_size_limit: usize,
        event_buffer: u64, query_buffer: u64, coordinates: bool, max_coordinates: u32,
        state_size_limit: usize, state_total_limit: usize, resolve_conflicts: bool,
        packet_budget: usize, max_stream_message: usize,
        max_inbound_streams: usize, max_members: u32, max_helper_probes: usize,
        max_pending_actions: usize, query_size_limit: usize, query_response_size_limit: usize,
        compress_packets: bool, compress_streams: bool, verify_incoming: bool, verify_outgoing: bool;
}

impl Settings {
    /// Returns the validated settings.
    ///
    /// # Errors
    /// Names the key that is out of range.
    pub fn params(&self) -> Result<Params, Invalid> {
        self.apply(self.defaults())
            .and_then(Params::new)
            .map_err(|error| Invalid(format!("config.{error}")))
    }

    /// Returns the keys whose value does not take effect, each with the reason.
    #[must_use]
    pub fn overridden(&self) -> Vec<(&'static str, &'static str)> {
        let Ok(params) = self.params() else {
            return Vec::new();
        };
        let is_hashicorp = self.preset == Some(Preset::Hashicorp);
        let reason = if is_hashicorp {
            "HashiCorp's agent has no such setting"
        } else {
            "config.detection_time replaces it"
        };
        let mut stated = self.stated(&params);
        stated.extend(
            self.detection_time
                .map(|_| ("detection_time", !is_hashicorp)),
        );
        let ignored = stated.into_iter().filter(|(_, holds)| !holds);
        ignored.map(|(key, _)| (key, reason)).collect()
    }

    /// Returns the settings of a node before its own preset applies. HashiCorp's agent does not inherit
    /// the detection time.
    pub(super) fn base_of(&self, preset: Preset, inherited: &Config) -> Config {
        let mut config = inherited.clone();
        if preset == Preset::Hashicorp && self.detection_time.is_some() {
            let plain = self.replace_in(self.defaults());
            config.probe_interval = plain.probe_interval;
            config.probe_timeout = plain.probe_timeout;
            config.suspicion_mult = plain.suspicion_mult;
            config.suspicion_max_mult = plain.suspicion_max_mult;
        }
        config
    }

    /// Applies all keys but the profile: the preset first and, as in the agent, the detection time last.
    pub(in crate::scenario) fn apply(&self, base: Config) -> Result<Config, ConfigError> {
        let preset = self.preset.unwrap_or(Preset::Default);
        let config = self.replace_in(preset.apply(base));
        if preset == Preset::Hashicorp {
            return Ok(preset.restrict(config));
        }
        match self.detection_time {
            Some(Span(time)) => config.with_detection_time(time),
            None => Ok(config),
        }
    }
}
