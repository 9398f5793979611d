//! From a query to its answer, in the form of RFC 1035.

use std::net::IpAddr;

use simple_dns::rdata::{A, AAAA, OPT, RData, SOA, SRV};
use simple_dns::{
    CLASS, Name, OPCODE, Packet, PacketFlag, QCLASS, QTYPE, RCODE, ResourceRecord, SimpleDnsError,
    TYPE,
};

use super::MAX_DATAGRAM;
use super::zone::{Found, find};
use crate::catalogue::{Snapshot, Trust};
use crate::near::Distances;

/// The most bytes of an answer for a client that does not say how many it takes.
const PLAIN_DATAGRAM: usize = 512;

/// Answers may not be remembered: the agent knows better each time.
const TTL: u32 = 0;

/// Bytes in front of the questions.
const HEADER: usize = 12;

/// The answer to a query; none to what is no query. Over UDP it is cut to what the client takes, and
/// says so.
pub(super) fn answer(
    query: &[u8],
    domain: &str,
    view: &Snapshot,
    near: &Distances,
    over_udp: bool,
) -> Option<Vec<u8>> {
    let &[first, second, flags, ..] = query else {
        return None;
    };
    if query.len() < HEADER || flags & 0x80 != 0 {
        return None;
    }
    let packet = match Packet::parse(query) {
        Ok(packet) => packet,
        Err(error) => {
            if let SimpleDnsError::InvalidQType(_) = error {
                return unknown(query, |query| answer(query, domain, view, near, over_udp));
            }
            let mut reply = Packet::new_reply(u16::from_be_bytes([first, second]));
            *reply.rcode_mut() = RCODE::FormatError;
            return reply.build_bytes_vec().ok();
        }
    };
    let takes = match packet.opt() {
        _ if !over_udp => usize::from(u16::MAX),
        Some(opt) => usize::from(opt.udp_packet_size).clamp(PLAIN_DATAGRAM, MAX_DATAGRAM),
        None => PLAIN_DATAGRAM,
    };
    let mut names = Vec::new();
    let text = packet
        .questions
        .first()
        .map(|asked| asked.qname.to_string());
    let text = text.unwrap_or_default().to_ascii_lowercase();
    // Clients choose the number of a query at random.
    let found = find(&text, domain, view, near, packet.id());
    if let Found::Service(usable) = &found {
        names.extend(
            usable
                .iter()
                .map(|(node, _)| format!("{}.node.{domain}", node.name)),
        );
    }
    let reply = reply(&packet, &found, &names, domain, view.trust)?;
    cut(reply, takes)
}

/// The answer to a question for records of a kind that is not known here: the same as for a kind that
/// nobody has. It repeats the question as it was.
fn unknown(query: &[u8], ask: impl Fn(&[u8]) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let mut at = HEADER;
    while let length @ 1..=63 = usize::from(*query.get(at)?) {
        at += 1 + length;
    }
    let kind = at + 1..at + 3;
    let mut other = query.to_vec();
    let none = u16::from(TYPE::NULL).to_be_bytes();
    other.get_mut(kind.clone())?.copy_from_slice(&none);
    if other == query {
        return None;
    }
    let mut reply = ask(&other)?;
    reply.get_mut(kind.clone())?.copy_from_slice(&query[kind]);
    Some(reply)
}

fn reply<'a>(
    query: &Packet<'a>,
    found: &Found<'_>,
    names: &'a [String],
    domain: &'a str,
    trust: Trust,
) -> Option<Packet<'a>> {
    let mut reply = query.clone().into_reply();
    reply.answers.clear();
    reply.name_servers.clear();
    reply.additional_records.clear();
    if query.has_flags(PacketFlag::RECURSION_DESIRED) {
        reply.set_flags(PacketFlag::RECURSION_DESIRED);
    }
    if query.opt().is_some() {
        *reply.opt_mut() = Some(OPT {
            opt_codes: Vec::new(),
            udp_packet_size: MAX_DATAGRAM as u16,
            version: 0,
        });
    }
    let [asked] = query.questions.as_slice() else {
        *reply.rcode_mut() = RCODE::FormatError;
        return Some(reply);
    };
    let internet = matches!(asked.qclass, QCLASS::ANY | QCLASS::CLASS(CLASS::IN));
    *reply.rcode_mut() = match found {
        _ if query.opcode() != OPCODE::StandardQuery => RCODE::NotImplemented,
        Found::Elsewhere => RCODE::Refused,
        _ if !internet || matches!(asked.qtype, QTYPE::AXFR | QTYPE::IXFR) => RCODE::Refused,
        // Who knows nobody does not know that there is no such name either.
        _ if trust == Trust::Alone => RCODE::ServerFailure,
        Found::Nothing => RCODE::NameError,
        _ => RCODE::NoError,
    };
    if !matches!(reply.rcode(), RCODE::NoError | RCODE::NameError) {
        return Some(reply);
    }
    reply.set_flags(PacketFlag::AUTHORITATIVE_ANSWER);
    let wants = |kind: TYPE| asked.qtype == QTYPE::ANY || asked.qtype == QTYPE::TYPE(kind);
    let record = |name: &Name<'a>, data| ResourceRecord::new(name.clone(), CLASS::IN, TTL, data);
    let address = |name: &Name<'a>, ip: IpAddr| match ip {
        IpAddr::V4(ip) => (TYPE::A, record(name, RData::A(A::from(ip)))),
        IpAddr::V6(ip) => (TYPE::AAAA, record(name, RData::AAAA(AAAA::from(ip)))),
    };
    let name = &asked.qname;
    match found {
        Found::Node(node) => {
            let (kind, record) = address(name, node.addr.ip());
            reply.answers.extend(wants(kind).then_some(record));
        }
        Found::Service(usable) => {
            for ((node, offer), target) in usable.iter().zip(names) {
                let (kind, own) = address(name, node.addr_of(offer).ip());
                reply.answers.extend(wants(kind).then_some(own));
                // A member may have a name that is none here.
                let Some(target) = Name::new(target).ok().filter(|_| wants(TYPE::SRV)) else {
                    continue;
                };
                reply
                    .additional_records
                    .push(address(&target, node.addr_of(offer).ip()).1);
                let service = SRV {
                    priority: 1,
                    weight: 1,
                    port: offer.port,
                    target,
                };
                reply.answers.push(record(name, RData::SRV(service)));
            }
        }
        Found::Zone if wants(TYPE::SOA) => {
            reply.answers.push(authority(domain)?);
            return Some(reply);
        }
        Found::Zone | Found::Empty | Found::Nothing | Found::Elsewhere => {}
    }
    if reply.answers.is_empty() {
        // So that resolvers know for how long there is none.
        reply.name_servers.push(authority(domain)?);
    }
    Some(reply)
}

/// The record of the zone itself.
fn authority(domain: &str) -> Option<ResourceRecord<'_>> {
    let name = Name::new(domain).ok()?;
    let soa = SOA {
        mname: name.clone(),
        rname: name.clone(),
        serial: 1,
        refresh: 3600,
        retry: 600,
        expire: 86400,
        minimum: TTL,
    };
    Some(ResourceRecord::new(name, CLASS::IN, TTL, RData::SOA(soa)))
}

/// The bytes of a reply that has at most this many.
fn cut(mut reply: Packet<'_>, takes: usize) -> Option<Vec<u8>> {
    loop {
        let bytes = reply.build_bytes_vec_compressed().ok()?;
        if bytes.len() <= takes {
            return Some(bytes);
        }
        if !reply.additional_records.is_empty() {
            // Those who need them ask.
            reply.additional_records.clear();
            continue;
        }
        if reply.answers.is_empty() {
            return None;
        }
        reply.set_flags(PacketFlag::TRUNCATION);
        let fit = reply.answers.len() * takes / bytes.len();
        reply.answers.truncate(fit.min(reply.answers.len() - 1));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serf_core::Status;
    use simple_dns::Question;

    use super::*;
    use crate::catalogue::fixture::{host as node, snapshot};

    fn view() -> Snapshot {
        let alive = Status::Alive;
        let many = |n| {
            node(
                &format!("m{n}"),
                &format!("10.1.0.{n}"),
                alive,
                &[("svc:many", "1")],
            )
        };
        let mut members = vec![
            node("lb", "10.0.0.1", alive, &[]),
            node("w1", "10.0.0.2", alive, &[("svc:web", "80")]),
            node(
                "W2",
                "fd00::3",
                alive,
                &[("svc:web", "81"), ("svc:db", "1 down")],
            ),
            node("w3", "10.0.0.4", alive, &[("svc:web", "80")]),
            node("db1.Example.org", "10.0.0.6", alive, &[]),
            node("w4", "10.0.0.5", Status::Failed, &[("svc:web", "80")]),
        ];
        members.extend((1..=99).map(many));
        snapshot("lb", members)
    }

    fn query(name: &str, kind: TYPE) -> Packet<'_> {
        let mut packet = Packet::new_query(7);
        packet.set_flags(PacketFlag::RECURSION_DESIRED);
        let name = Name::new(name).unwrap();
        packet
            .questions
            .push(Question::new(name, kind.into(), CLASS::IN.into(), false));
        packet
    }

    fn ask(query: &Packet<'_>, view: &Snapshot, over_udp: bool) -> Vec<u8> {
        let near = [("w3", 1), ("w1", 20)];
        let near = near.map(|(name, away)| (name.to_owned(), Duration::from_millis(away)));
        let bytes = query.build_bytes_vec().unwrap();
        answer(&bytes, "serf", view, &near.into(), over_udp).unwrap()
    }

    /// The code, and the data of all records of the answer.
    fn records(name: &str, kind: TYPE) -> (RCODE, Vec<String>) {
        let bytes = ask(&query(name, kind), &view(), true);
        let reply = Packet::parse(&bytes).unwrap();
        assert!(reply.has_flags(PacketFlag::RESPONSE | PacketFlag::RECURSION_DESIRED));
        let refused = reply.rcode() == RCODE::Refused;
        assert_eq!(reply.has_flags(PacketFlag::AUTHORITATIVE_ANSWER), !refused);
        let without = reply.answers.is_empty() && !refused;
        assert_eq!(reply.name_servers.len(), usize::from(without), "{name}");
        let show = |record: &ResourceRecord<'_>| match &record.rdata {
            RData::A(ip) => std::net::Ipv4Addr::from(ip.address).to_string(),
            RData::AAAA(ip) => std::net::Ipv6Addr::from(ip.address).to_string(),
            RData::SRV(service) => format!("{} {}", service.port, service.target),
            other => format!("{other:?}"),
        };
        (reply.rcode(), reply.answers.iter().map(show).collect())
    }

    fn fine(answers: &[&str]) -> (RCODE, Vec<String>) {
        let answers = answers.iter().map(|text| (*text).to_owned());
        (RCODE::NoError, answers.collect())
    }

    #[test]
    fn members_and_services_have_names_and_the_nearest_comes_first() {
        assert_eq!(records("w1.node.serf", TYPE::A), fine(&["10.0.0.2"]));
        assert_eq!(records("w2.NODE.serf", TYPE::AAAA), fine(&["fd00::3"]));
        let long = records("db1.example.org.node.serf", TYPE::A);
        assert_eq!(long, fine(&["10.0.0.6"]));
        assert_eq!(
            records("web.service.serf", TYPE::A),
            fine(&["10.0.0.4", "10.0.0.2"])
        );
        assert_eq!(records("web.service.serf", TYPE::AAAA), fine(&["fd00::3"]));
        let services = fine(&["80 w3.node.serf", "80 w1.node.serf", "81 W2.node.serf"]);
        assert_eq!(records("web.service.serf", TYPE::SRV), services);
        assert_eq!(records("_web._tcp.service.serf", TYPE::SRV), services);
    }

    #[test]
    fn those_that_are_equally_near_take_turns() {
        let first = |id| {
            let mut query = query("many.service.serf", TYPE::A);
            query.set_id(id);
            let bytes = ask(&query, &view(), true);
            let reply = Packet::parse(&bytes).unwrap();
            format!("{:?}", reply.answers[0].rdata)
        };
        let firsts: std::collections::BTreeSet<String> = (0..200).map(first).collect();
        assert_eq!(firsts.len(), 99);
    }

    #[test]
    fn what_does_not_exist_is_told_from_what_has_no_such_record_and_from_other_zones() {
        let none = |code| (code, Vec::new());
        for name in [
            "w4.node.serf",
            "cache.service.serf",
            "x.serf",
            "ample.org.node.serf",
            "a.b.service.serf",
        ] {
            assert_eq!(records(name, TYPE::A), none(RCODE::NameError), "{name}");
        }
        for name in [
            "serf",
            "node.serf",
            "service.serf",
            "db.service.serf",
            "_tcp.service.serf",
            "w2.node.serf",
            "example.org.node.serf",
        ] {
            assert_eq!(records(name, TYPE::A), none(RCODE::NoError), "{name}");
        }
        for name in ["example.com", "notserf", "serf.example"] {
            assert_eq!(records(name, TYPE::A), none(RCODE::Refused), "{name}");
        }
        assert_eq!(records("serf", TYPE::SOA).1.len(), 1);
    }

    #[test]
    fn a_kind_of_record_that_is_not_known_is_one_that_nobody_has() {
        for (name, code) in [("w1.node.serf", 0), ("x.node.serf", 3)] {
            let mut bytes = query(name, TYPE::A).build_bytes_vec().unwrap();
            let kind = bytes.len() - 4..bytes.len() - 2;
            bytes[kind.clone()].copy_from_slice(&[0xff, 0x01]);
            let reply = answer(&bytes, "serf", &view(), &Distances::new(), true).unwrap();
            assert_eq!(reply[3] & 0xf, code, "{name}");
            assert_eq!(reply[6..10], [0, 0, 0, 1], "no answer, and the zone");
            assert_eq!(reply[kind], [0xff, 0x01]);
        }
    }

    #[test]
    fn an_agent_that_knows_nobody_does_not_deny_that_there_is_a_name() {
        let alone = Snapshot::default();
        let bytes = ask(&query("web.service.serf", TYPE::A), &alone, true);
        assert_eq!(Packet::parse(&bytes).unwrap().rcode(), RCODE::ServerFailure);
    }

    #[test]
    fn an_answer_that_is_too_long_for_udp_is_cut_and_says_so() {
        let mut query = query("many.service.serf", TYPE::SRV);
        let sizes = |query: &Packet<'_>, over_udp| {
            let bytes = ask(query, &view(), over_udp);
            let reply = Packet::parse(&bytes).unwrap();
            let cut = reply.has_flags(PacketFlag::TRUNCATION);
            (bytes.len(), reply.answers.len(), cut)
        };
        let (bytes, answers, cut) = sizes(&query, true);
        assert!(bytes <= 512 && answers > 5 && cut, "{bytes} {answers}");
        *query.opt_mut() = Some(OPT {
            opt_codes: Vec::new(),
            udp_packet_size: 4096,
            version: 0,
        });
        let (bytes, more, cut) = sizes(&query, true);
        assert!(
            bytes <= MAX_DATAGRAM && more > answers && cut,
            "{bytes} {more}"
        );
        let (_, all, cut) = sizes(&query, false);
        assert_eq!((all, cut), (99, false));
    }

    #[test]
    fn what_is_no_query_gets_no_answer_and_a_broken_one_is_told_so() {
        let view = view();
        let ask = |bytes: &[u8]| answer(bytes, "serf", &view, &Distances::new(), true);
        assert_eq!(ask(b""), None);
        assert_eq!(ask(&[0; 11]), None);
        let mut bytes = query("a.node.serf", TYPE::A).build_bytes_vec().unwrap();
        let broken = ask(&bytes[..bytes.len() - 3]).unwrap();
        assert_eq!(Packet::parse(&broken).unwrap().rcode(), RCODE::FormatError);
        assert_eq!(broken[..2], [0, 7]);
        bytes[2] |= 0x80;
        assert_eq!(ask(&bytes), None, "an answer is not answered");
    }
}
