//! From a query to its reply.

use std::net::IpAddr;

use super::message::{Code, QUESTION_NAME, Query, Reply, SAFE_UDP_SIZE, Section, kind, pointer};
use super::reverse;
use super::zone::{Found, Records, SRV_TARGET_OFFSET, Zone};

/// The size limit of a UDP reply without EDNS, in bytes.
const PLAIN_UDP_SIZE: u16 = 512;

/// The largest UDP payload.
const MAX_UDP_SIZE: u16 = 65_507;

/// How a query arrived, which decides how large the reply may be.
#[derive(Clone, Copy)]
pub(super) enum Transport {
    Udp,
    /// From this machine, where neither fragmentation nor amplification is a concern.
    LocalUdp,
    Tcp,
}

/// Returns the reply to `query`, or `None` if it is not a query. Unless the agent is `ready`, names
/// in the zone get SERVFAIL.
pub(super) fn answer(
    query: &[u8],
    zone: &Zone,
    ready: bool,
    transport: Transport,
) -> Option<Vec<u8>> {
    let query = Query::parse(query)?;
    let offered = query.edns.map_or(0, |edns| edns.udp_size);
    let limit = match transport {
        Transport::Udp => offered.clamp(PLAIN_UDP_SIZE, SAFE_UDP_SIZE),
        Transport::LocalUdp => offered.clamp(PLAIN_UDP_SIZE, MAX_UDP_SIZE),
        Transport::Tcp => u16::MAX,
    };
    let mut reply = Reply::new(&query, limit, zone.ttl);
    let code = resolve(&query, zone, ready, &mut reply);
    Some(reply.finish(code))
}

fn resolve(query: &Query<'_>, zone: &Zone, ready: bool, reply: &mut Reply<'_>) -> Code {
    if query.edns.is_some_and(|edns| edns.version != 0) {
        return Code::BadVersion;
    }
    if !query.is_standard() {
        return Code::NotImplemented;
    }
    let Some(question) = &query.question else {
        return Code::FormatError;
    };
    let served = question.is_internet && !matches!(question.kind, kind::AXFR | kind::IXFR);
    let wants = |kind| question.kind == kind || question.kind == kind::ANY;
    if let Some(ip) = reverse::address(&question.name).filter(|_| served) {
        return resolve_reverse(ip, zone, ready, wants(kind::PTR), reply);
    }
    let Some(name) = zone.relative(&question.name).filter(|_| served) else {
        return Code::Refused;
    };
    if !ready {
        return Code::ServerFailure;
    }
    let found = zone.find(name);
    // Each of these stops at the first record that does not fit.
    match found {
        Some(Found::Apex) => push_apex(reply, zone, wants),
        Some(Found::Service(records)) => push_service(reply, records, wants),
        Some(Found::Address(ip)) if wants(if ip.is_ipv4() { kind::A } else { kind::AAAA }) => {
            push_address(reply, Section::Answer, QUESTION_NAME, ip)
        }
        _ => None,
    };
    if !reply.has_answers() {
        // Tells resolvers not to cache the negative answer (RFC 2308).
        reply.push(Section::Authority, &zone.apex, kind::SOA, &zone.soa);
    }
    found.map_or(Code::NoSuchName, |_| Code::NoError)
}

/// The agent answers only for the addresses of members, and refuses the others, whose names it does not know. Some
/// resolvers then ask their next server, but dnsmasq passes the refusal on.
fn resolve_reverse(
    ip: IpAddr,
    zone: &Zone,
    ready: bool,
    wants_names: bool,
    reply: &mut Reply<'_>,
) -> Code {
    match zone.names_of(ip) {
        _ if !ready => Code::ServerFailure,
        None => Code::Refused,
        Some([]) => Code::NoSuchName,
        Some(names) => {
            for name in names.iter().filter(|_| wants_names) {
                reply.push(Section::Answer, QUESTION_NAME, kind::PTR, name);
            }
            Code::NoError
        }
    }
}

fn push_apex(reply: &mut Reply<'_>, zone: &Zone, wants: impl Fn(u16) -> bool) -> Option<()> {
    if wants(kind::SOA) {
        reply.push(Section::Answer, QUESTION_NAME, kind::SOA, &zone.soa)?;
    }
    if wants(kind::NS) {
        reply.push(Section::Answer, QUESTION_NAME, kind::NS, &zone.server_name)?;
        push_address(
            reply,
            Section::Additional,
            &zone.server_name,
            zone.server_ip,
        )?;
    }
    Some(())
}

fn push_service(
    reply: &mut Reply<'_>,
    records: &Records,
    wants: impl Fn(u16) -> bool,
) -> Option<()> {
    for (kind, addresses) in [(kind::A, &records.v4), (kind::AAAA, &records.v6)] {
        if wants(kind) {
            for ip in addresses.rotated() {
                push_address(reply, Section::Answer, QUESTION_NAME, *ip)?;
            }
        }
    }
    if wants(kind::SRV) {
        let mut written = Vec::new();
        for srv in records.srv.rotated() {
            let offset = reply.push(Section::Answer, QUESTION_NAME, kind::SRV, &srv.data)?;
            written.push((srv, pointer(offset + SRV_TARGET_OFFSET)));
        }
        for (srv, pointer) in &written {
            let target = pointer
                .as_ref()
                .map_or(&srv.data[SRV_TARGET_OFFSET..], |it| it);
            push_address(reply, Section::Additional, target, srv.ip)?;
        }
    }
    Some(())
}

fn push_address(reply: &mut Reply<'_>, section: Section, owner: &[u8], ip: IpAddr) -> Option<()> {
    let pushed = match ip {
        IpAddr::V4(ip) => reply.push(section, owner, kind::A, &ip.octets()),
        IpAddr::V6(ip) => reply.push(section, owner, kind::AAAA, &ip.octets()),
    };
    pushed.map(drop)
}
