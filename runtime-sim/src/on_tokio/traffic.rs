//! Passes the packets of a host to the world, and records them and its file calls.

use serf_io::simulated::{Host, Note, Topic};
use serf_runtime::testing::record_step;
use serf_sim::hosting::{Packet, Signal};
use serf_sim::{Instant, World};

use crate::log::files::Weight;
use crate::log::messages::Quoted;
use crate::log::timeline;

/// Adds the notes of a host to the lines of the running node.
pub(super) fn record_notes(host: &Host) {
    for Note { topic, text } in host.take_notes() {
        match topic {
            Topic::Call => timeline::add_file_call(text, Weight::Routine),
            Topic::Strike => timeline::add_file_call(text, Weight::Fault),
            Topic::Damage => timeline::add_file_call(text, Weight::Damage),
            Topic::Network => timeline::add(text),
        }
    }
}

pub(super) fn transmit(host: &Host, node: usize, world: &mut World) {
    for packet in host.take_outgoing() {
        let described = timeline::is_kept().then(|| describe(&packet)).flatten();
        let rejects = matches!(
            packet,
            Packet::Stream {
                signal: Signal::Refused | Signal::Reset,
                ..
            }
        );
        if let Packet::Dial { connection, to, .. } = packet {
            host.route_dial(connection, world.process(node).misses_neighbour(to));
        }
        let sent = world.process(node).transmit(packet);
        let Some((action, content)) = described else {
            continue;
        };
        let peer = sent.map(|sent| world.name(sent.to));
        let what = format!(
            "{action} {}",
            peer.map_or("a host that is not there", |it| it.as_str())
        );
        let obstacle = sent.and_then(|sent| sent.obstacle);
        let is_hindered = rejects || sent.is_none() || obstacle.is_some();
        let obstacle = obstacle.map_or(String::new(), |it| format!(", but {it}"));
        timeline::add_traffic(format_args!("{what}{content}{obstacle}"), peer, is_hindered);
        // Two runs may differ in the bytes, into which libraries put the real time.
        record_step(
            world.now().since(Instant::ZERO),
            world.name(node),
            what,
            &[],
        );
    }
}

/// Returns the words before and after the peer's name, unless the packet is of no interest to a reader.
fn describe(packet: &Packet) -> Option<(String, String)> {
    let plain = |action: &str| Some((action.to_owned(), String::new()));
    match packet {
        Packet::Dial { to, .. } => Some((format!("dialled port {} of", to.port()), String::new())),
        Packet::Datagram { to, payload, .. } => Some((
            format!(
                "sent a datagram of {} bytes to port {} of",
                payload.len(),
                to.port()
            ),
            format!(": {}", Quoted(payload)),
        )),
        Packet::Stream { signal, .. } => match signal {
            Signal::Data(bytes) => Some((
                format!("wrote {} bytes to", bytes.len()),
                format!(": {}", Quoted(bytes)),
            )),
            Signal::Refused => plain("refused a connection of"),
            Signal::Finish => plain("ended its stream to"),
            Signal::Reset => plain("reset a connection with"),
            Signal::Established | Signal::Keepalive | Signal::Room | Signal::TimedOut => None,
        },
        Packet::Close { .. } | Packet::Unreachable { .. } => None,
    }
}
