//! `[config]`.

use serde::{Deserialize, Serialize};
use serf_core::{Config, Params};

use super::subset::{Subset, subset};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::tables::settings;
use crate::scenario::format::tables::settings::Profile;
use crate::scenario::format::values::units::Span;

/// Defines [`Settings`], whose fields are named after those of [`Config`].
macro_rules! settings {
    (times: $($time:ident),*; numbers: $($number:ident: $type:ty),*;) => {
        /// Node settings: a profile with [`MAX_COORDINATES`](crate::MAX_COORDINATES), and overrides
        /// named after the fields of [`Config`].
        #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        #[allow(missing_docs, reason = "the documentation is that of `Config`")]
        pub struct Settings {
            #[serde(default, skip_serializing_if = "is_default")]
            pub profile: Profile,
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
            /// Returns the overrides that match `config`, except for `max_coordinates`.
            #[must_use]
            pub fn of(config: &Config) -> Self {
                let mut lan = Config::lan();
                let on = config.lifeguard;
                lan.max_coordinates = config.max_coordinates;
                Self {
                    profile: Profile::Lan,
                    $($time: (config.$time != lan.$time).then_some(Span(config.$time)),)*
                    $($number: (config.$number != lan.$number).then_some(config.$number),)*
                    lifeguard_probe: (on.probe != lan.lifeguard.probe).then_some(on.probe),
                    lifeguard_suspicion: (on.suspicion != lan.lifeguard.suspicion)
                        .then_some(on.suspicion),
                    lifeguard_buddy: (on.buddy != lan.lifeguard.buddy).then_some(on.buddy),
                }
            }
        }

        subset! {
            Settings => settings::Settings;
            same: profile, $($time,)* $($number,)* lifeguard_probe, lifeguard_suspicion, lifeguard_buddy;
        }
    };
}

settings! {
    times: probe_interval, probe_timeout, refusal_timeout, gossip_interval, gossip_to_dead, push_pull_interval,
        stream_timeout, dead_reclaim, broadcast_timeout, leave_propagate_delay,
        reconnect_interval, reconnect_timeout, tombstone_timeout, reap_interval;
    numbers: indirect_checks: u8, stream_ping: bool, suspicion_mult: u32, suspicion_max_mult: u32,
        awareness_max: u8, gossip_burst: u8, gossip_nodes: u8, retransmit_mult: u32, user_event_size_limit: usize,
        event_buffer: u64, query_buffer: u64, coordinates: bool, max_coordinates: u32,
        state_size_limit: usize, state_total_limit: usize, resolve_conflicts: bool,
        packet_budget: usize, max_stream_message: usize,
        max_inbound_streams: usize, max_members: u32, max_helper_probes: usize,
        max_pending_actions: usize;
}

impl Settings {
    /// Returns the validated settings.
    ///
    /// # Errors
    /// Names the key that is out of range.
    pub fn params(&self) -> Result<Params, Invalid> {
        self.whole().params()
    }
}
