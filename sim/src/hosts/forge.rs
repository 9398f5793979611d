//! Encodes forged datagrams, which need the identity of a host.

use std::time::Duration;

use serf_core::message::{
    Accusation, Filters, JoinIntent, LeaveIntent, Message, Query, RawName, SerfMessage, UserEvent,
};
use serf_core::wire::native::PacketWriter;
use serf_core::{LamportTime, QueryFlags};

use super::Host;
use crate::network::Forgery;

impl Forgery {
    /// Appends the forged packet, as the node `by` would send it.
    pub(crate) fn write(self, packet: &mut Vec<u8>, hosts: &[Host], by: usize, budget: usize) {
        let sender = &hosts[by].identity;
        sender.label.append_header(packet);
        let forger = RawName::from(&sender.name);
        let mut writer = PacketWriter::new(packet, budget);
        let mut push = |message| {
            let fits = writer.push(&message);
            assert!(fits, "a forgery is short");
        };
        let accusation = |node: usize| Accusation {
            incarnation: hosts[node].highest_incarnation(),
            name: (&hosts[node].identity.name).into(),
            from: forger,
        };
        match self {
            Self::Dead(node) => push(Message::Dead(accusation(node))),
            Self::Suspect(node) => push(Message::Suspect(accusation(node))),
            Self::Time(time) => {
                let ltime = LamportTime::new(time);
                let event = UserEvent {
                    ltime,
                    name: "forged",
                    payload: b"",
                    coalesce: false,
                };
                let query = Query {
                    ltime,
                    id: 1,
                    source: sender.addr,
                    source_name: forger,
                    filters: Filters::default(),
                    flags: QueryFlags::default(),
                    relay_factor: 0,
                    timeout: Duration::from_secs(5),
                    name: "forged",
                    payload: b"",
                };
                let leave = LeaveIntent {
                    ltime,
                    node: forger,
                    prune: false,
                };
                let join = JoinIntent {
                    ltime,
                    node: forger,
                };
                for message in [
                    SerfMessage::UserEvent(event),
                    SerfMessage::Query(query),
                    SerfMessage::LeaveIntent(leave),
                    SerfMessage::JoinIntent(join),
                ] {
                    push(Message::Serf(message));
                }
            }
        }
        writer.finish();
    }
}
