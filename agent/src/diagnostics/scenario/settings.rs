//! Writes the protocol's settings as the keys of `[config]`.

use std::time::Duration;

use serf_core::{Config, Lifeguard, Wires};

use super::Setup;
use crate::config::profile;

/// A setting's value in TOML.
trait Value {
    fn toml(&self) -> String;
}

macro_rules! plain_values {
    ($($type:ty),*) => {$(
        impl Value for $type {
            fn toml(&self) -> String {
                self.to_string()
            }
        }
    )*};
}

plain_values!(bool, u8, u32, u64, usize);

impl Value for Wires {
    fn toml(&self) -> String {
        format!("\"{}\"", self.as_str())
    }
}

/// Uses the largest unit in which the duration is a whole number.
impl Value for Duration {
    fn toml(&self) -> String {
        const SECOND: u128 = 1_000_000_000;
        let units = [
            ("h", 3600 * SECOND),
            ("m", 60 * SECOND),
            ("s", SECOND),
            ("ms", SECOND / 1000),
        ];
        let nanos = self.as_nanos();
        let whole = units
            .into_iter()
            .find(|(_, size)| nanos.is_multiple_of(*size));
        let (unit, size) = whole.unwrap_or(("ns", 1));
        format!("\"{}{unit}\"", nanos / size)
    }
}

/// Returns the lines of `[config]`: the profile, the detection time, and whatever differs from them.
pub(super) fn lines(setup: &Setup) -> Vec<String> {
    let mut lines = vec![format!("profile = \"{}\"", setup.profile)];
    let mut base = profile(&setup.profile).expect("the settings have been validated");
    if let Some(time) = setup.detection_time {
        lines.push(format!("detection_time = {}", time.toml()));
        base = base
            .with_detection_time(time)
            .expect("the settings have been validated");
    }
    let keys = values(&setup.config).into_iter().zip(values(&base));
    for ((key, value), (_, default)) in keys {
        // The simulator's profiles keep fewer coordinates than the agent's.
        if value != default || key == "max_coordinates" {
            lines.push(format!("{key} = {value}"));
        }
    }
    lines
}

/// Returns every key with its value. A field that is missing here does not compile.
fn values(config: &Config) -> Vec<(&'static str, String)> {
    macro_rules! all {
        ($($field:ident),*) => {{
            let Config { lifeguard: Lifeguard { probe, suspicion, buddy }, $($field),* } = config;
            vec![
                ("lifeguard_probe", probe.toml()),
                ("lifeguard_suspicion", suspicion.toml()),
                ("lifeguard_buddy", buddy.toml()),
                $((stringify!($field), $field.toml())),*
            ]
        }};
    }
    all! {
        probe_interval, probe_timeout, indirect_checks, stream_ping, suspicion_mult, suspicion_max_mult,
        refusal_timeout, awareness_max, gossip_interval, gossip_burst, gossip_nodes, gossip_to_dead,
        retransmit_mult, push_pull_interval, stream_timeout, dead_reclaim, broadcast_timeout,
        leave_propagate_delay, reconnect_interval, reconnect_timeout, tombstone_timeout, reap_interval,
        user_event_size_limit, event_buffer, query_size_limit, query_response_size_limit, query_buffer,
        flap_timeout, coordinates, max_coordinates, wires, compress_packets, compress_streams,
        verify_incoming, verify_outgoing, state_size_limit, state_total_limit, resolve_conflicts,
        packet_budget, max_stream_message, max_inbound_streams, max_members, max_helper_probes,
        max_pending_actions
    }
}
