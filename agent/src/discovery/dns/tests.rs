//! Queries are built, and replies parsed, by an independent implementation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use proptest::prelude::*;
use serf_core::Status::{Alive, Failed};
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, ResourceRecord, TYPE};

use super::{Arc, Settings, Transport, Zone, answer};
use crate::cluster::catalogue::fixture::{host, snapshot};
use crate::cluster::catalogue::{Host, Instance, State};

const WEB: &[(&str, &str)] = &[("svc:web", "80")];

fn zone_of(hosts: Vec<Host>, micros: &[(&str, u64)]) -> Zone {
    let distances = micros
        .iter()
        .map(|&(name, it)| (name.to_owned(), Duration::from_micros(it)));
    let bound = Ipv4Addr::UNSPECIFIED.into();
    let settings = Settings {
        addr: String::new(),
        domain: "serf".to_owned(),
        ttl: Duration::from_secs(70_000),
        region_tag: "region".to_owned(),
    };
    Zone::new(
        &settings,
        bound,
        &snapshot("lb", hosts),
        Arc::new(distances.collect()),
    )
}

fn zone() -> Zone {
    let hosts = vec![
        host("lb", "10.0.0.1", Alive, &[]),
        host("w1", "10.0.0.2", Alive, WEB),
        host(
            "W2",
            "fd00::3",
            Alive,
            &[("svc:web", "81"), ("svc:db", "1 down")],
        ),
        host("w3", "10.0.0.4", Alive, WEB),
        host("w4", "10.0.0.5", Failed, WEB),
        host("db1.Example.org", "10.0.0.6", Alive, &[]),
    ];
    zone_of(hosts, &[("w3", 1000), ("w1", 20_000)])
}

fn crowd(count: u32) -> Vec<Host> {
    let ip = |n| Ipv4Addr::from(0x0a00_0000 + n).to_string();
    (0..count)
        .map(|n| host(&format!("m{n}"), &ip(n), Alive, WEB))
        .collect()
}

fn query(name: &str, kind: TYPE) -> Vec<u8> {
    let mut packet = Packet::new_query(7);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    let question = Question::new(
        Name::new_unchecked(name),
        kind.into(),
        CLASS::IN.into(),
        false,
    );
    packet.questions.push(question);
    packet.build_bytes_vec().unwrap()
}

fn with_edns(mut query: Vec<u8>, size: u16, version: u8) -> Vec<u8> {
    let [high, low] = size.to_be_bytes();
    query[11] += 1;
    query.extend([0, 0, 41, high, low, 0, version, 0x80, 0, 0, 0]);
    query
}

fn ask(query: &[u8]) -> Option<Vec<u8>> {
    answer(query, &zone(), true, Transport::Udp)
}

fn show(record: &ResourceRecord<'_>) -> String {
    match &record.rdata {
        RData::A(ip) => Ipv4Addr::from(ip.address).to_string(),
        RData::AAAA(ip) => Ipv6Addr::from(ip.address).to_string(),
        RData::SRV(it) => format!("{} {} {}", it.weight, it.port, it.target),
        RData::NS(it) => it.0.to_string(),
        RData::PTR(it) => it.0.to_string(),
        RData::SOA(it) => it.mname.to_string(),
        other => panic!("{other:?}"),
    }
}

fn lookup(zone: &Zone, name: &str, kind: TYPE) -> Result<Vec<String>, RCODE> {
    let bytes = answer(&query(name, kind), zone, true, Transport::Tcp).unwrap();
    let reply = Packet::parse(&bytes).unwrap();
    assert_eq!(reply.questions[0].qname.to_string(), name);
    assert!(reply.has_flags(PacketFlag::RESPONSE | PacketFlag::RECURSION_DESIRED));
    let ours = reply.rcode() != RCODE::Refused;
    let is_reverse = name.ends_with(".arpa");
    let mut positive = reply.answers.iter().chain(&reply.additional_records);
    assert!(positive.all(|record| record.ttl == 70_000));
    assert!(reply.name_servers.iter().all(|record| record.ttl == 0));
    assert_eq!(reply.has_flags(PacketFlag::AUTHORITATIVE_ANSWER), ours);
    assert_eq!(
        reply.name_servers.len(),
        usize::from(ours && !is_reverse && reply.answers.is_empty())
    );
    for glue in &reply.additional_records {
        let direct = lookup(zone, &glue.name.to_string(), glue.rdata.type_code());
        assert_eq!(direct, Ok(vec![show(glue)]));
    }
    match reply.rcode() {
        RCODE::NoError => Ok(reply.answers.iter().map(show).collect()),
        code => Err(code),
    }
}

#[test]
fn members_and_services_resolve_nearest_first() {
    let srv = "1 80 w3.node.serf, 1 80 w1.node.serf, 1 81 W2.node.serf";
    for (name, kind, expected) in [
        ("w1.node.serf", TYPE::A, "10.0.0.2"),
        ("w2.NODE.serf", TYPE::AAAA, "fd00::3"),
        ("db1.example.org.node.serf", TYPE::A, "10.0.0.6"),
        ("web.service.serf", TYPE::A, "10.0.0.4, 10.0.0.2"),
        ("web.service.serf", TYPE::AAAA, "fd00::3"),
        ("web.service.serf", TYPE::SRV, srv),
        ("_web._tcp.service.serf", TYPE::SRV, srv),
        ("serf", TYPE::SOA, "ns.serf"),
        ("serf", TYPE::NS, "ns.serf"),
        ("ns.serf", TYPE::A, "10.0.0.1"),
    ] {
        assert_eq!(lookup(&zone(), name, kind).unwrap().join(", "), expected);
    }
}

#[test]
fn nearest_names_give_the_own_region_and_else_the_nearest_other() {
    let find = |own: &str, eu: &str, us: &str, name: &str| {
        let web =
            |name, ip, region, tag| host(name, ip, Alive, &[("region", region), ("svc:web", tag)]);
        let hosts = vec![
            host("lb", "10.0.0.1", Alive, &[("region", own)]),
            web("eu1", "10.1.0.1", "eu", eu),
            web("us1", "10.2.0.1", "us", us),
            web("us2", "10.2.0.2", "us", us),
            web("ap1", "10.3.0.1", "ap", "80"),
            web("ap2", "10.3.0.2", "ap", "80"),
            web("ap3", "10.3.0.3", "ap", "80"),
        ];
        // `us2` is unmeasured, and `ap1` has a poor coordinate.
        let micros = [
            ("eu1", 95_000),
            ("us1", 80_000),
            ("ap1", 10),
            ("ap2", 200_000),
            ("ap3", 210_000),
        ];
        lookup(&zone_of(hosts, &micros), name, TYPE::A).map(|found| found.join(" "))
    };
    let us = Ok("10.2.0.1 10.2.0.2".to_owned());
    assert_eq!(
        find("eu", "80", "80", "web.nearest.serf").unwrap(),
        "10.1.0.1"
    );
    assert_eq!(find("eu", "80 down", "80", "web.nearest.serf"), us);
    assert_eq!(find("mars", "80", "80", "_web._tcp.nearest.serf"), us);
    let ap = find("eu", "80 out", "80 down", "web.nearest.serf");
    assert_eq!(ap.unwrap(), "10.3.0.1 10.3.0.2 10.3.0.3");
    assert_eq!(find("eu", "80", "80", "nearest.serf").unwrap(), "");
    assert_eq!(
        find("eu", "80", "80", "db.nearest.serf"),
        Err(RCODE::NameError)
    );
}

#[test]
fn only_the_addresses_of_members_have_reverse_names() {
    let v6 = format!("3.{}d.f.ip6.arpa", "0.".repeat(29));
    let found = |name: &str| Ok(vec![name.to_owned()]);
    for (name, expected) in [
        ("2.0.0.10.in-addr.arpa", found("w1.node.serf")),
        (&v6, found("W2.node.serf")),
        ("5.0.0.10.in-addr.arpa", Err(RCODE::NameError)),
        ("9.0.0.10.in-addr.arpa", Err(RCODE::Refused)),
        ("0.10.in-addr.arpa", Err(RCODE::Refused)),
        (&v6[2..], Err(RCODE::Refused)),
    ] {
        assert_eq!(lookup(&zone(), name, TYPE::PTR), expected, "{name}");
    }
    assert_eq!(lookup(&zone(), &v6, TYPE::A), Ok(Vec::new()));
    let shared = ["a", "not valid"].map(|name| host(name, "10.0.0.1", Alive, &[]));
    let names = lookup(
        &zone_of(shared.into(), &[]),
        "1.0.0.10.in-addr.arpa",
        TYPE::PTR,
    );
    assert_eq!(names.unwrap(), ["a.node.serf", "0a000001-7946.addr.serf"]);
}

#[test]
fn a_name_counts_as_a_use_of_its_service_only() {
    for name in ["web.service", "_web._tcp.service", "web.nearest"] {
        assert_eq!(zone().services(name), ["web"], "{name}");
    }
    for name in ["service", "w1.node", "cache.service"] {
        assert!(zone().services(name).is_empty(), "{name}");
    }
}

#[test]
fn missing_names_missing_records_and_other_zones_differ() {
    let missing = "w4.node.serf cache.service.serf x.serf ample.org.node.serf a.web.service.serf";
    let empty = "serf node.serf service.serf db.service.serf _tcp.service.serf w2.node.serf \
                 example.org.node.serf";
    for (names, expected) in [
        (missing, Err(RCODE::NameError)),
        (empty, Ok(Vec::new())),
        ("example.com notserf serf.example", Err(RCODE::Refused)),
    ] {
        for name in names.split(' ') {
            assert_eq!(lookup(&zone(), name, TYPE::A), expected, "{name}");
        }
    }
}

#[test]
fn instances_are_selected_by_tag_or_id_and_no_record_repeats() {
    let instance = |id: &str, port, tag: &str, address: Option<&str>| Instance {
        id: id.to_owned(),
        tags: vec![tag.to_owned()],
        address: address.map(|it| it.parse().unwrap()),
        weight: 5,
        ..Instance::new("web", port)
    };
    let mut host = host("a", "10.0.0.1", Alive, &[]);
    let instances = [
        instance("one", 81, "Blue", None),
        instance("twin", 81, "blue", None),
        instance("two", 82, "v1.2", None),
        instance("three", 83, "far", Some("fd00::9")),
    ];
    host.instances = instances.map(Arc::new).into();
    let zone = zone_of(vec![host], &[]);
    let find = |name, kind| lookup(&zone, &format!("{name}.service.serf"), kind).unwrap();
    assert_eq!(find("web", TYPE::A), ["10.0.0.1"]);
    assert_eq!(find("web", TYPE::SRV).len(), 3);
    assert_eq!(find("far.web", TYPE::AAAA), ["fd00::9"]);
    for name in ["blue.web", "_web._blue", "one.web"] {
        assert_eq!(find(name, TYPE::SRV), ["5 81 0a000001-81.addr.serf"]);
    }
    assert_eq!(find("v1.2.web", TYPE::SRV).len(), 1);
    assert!(find("2.web", TYPE::SRV).is_empty());
}

#[test]
fn without_a_usable_instance_only_the_names_of_rfc_2782_disappear() {
    let mut host = host("a", "10.0.0.1", Alive, &[]);
    let mut instance = Instance::new("web", 80).with_state(State::Out, "");
    instance.id = "blue".to_owned();
    instance.tags = vec!["v1".to_owned()];
    host.instances.push(Arc::new(instance));
    let zone = zone_of(vec![host], &[]);
    let find = |name| lookup(&zone, &format!("{name}.service.serf"), TYPE::SRV);
    for name in ["web", "blue.web", "v1.web"] {
        assert_eq!(find(name), Ok(Vec::new()), "{name}");
    }
    for name in ["_web._tcp", "_web._blue", "_web._v1"] {
        assert_eq!(find(name), Err(RCODE::NameError), "{name}");
    }
}

#[test]
fn service_names_may_have_capitals_and_underscores() {
    let tags = [
        "svc:Node_Exporter",
        "svc:node_exporter",
        "svc:a.node_exporter",
    ];
    let hosts = tags.iter().zip(1..).map(|(tag, n)| {
        host(
            &format!("m{n}"),
            &format!("10.0.0.{n}"),
            Alive,
            &[(tag, "80")],
        )
    });
    let zone = zone_of(hosts.collect(), &[]);
    let count = |name| lookup(&zone, &format!("{name}.service.serf"), TYPE::SRV).map(|it| it.len());
    assert_eq!(count("NODE_exporter"), Ok(2));
    assert_eq!(count("_node_exporter._tcp"), Ok(2));
    assert_eq!(count("a.node_exporter"), Err(RCODE::NameError));
}

#[test]
fn every_member_name_gives_a_target_that_resolves() {
    let long = "x".repeat(64);
    let names = [&long, "a b", "köln", "a..b", "dot.", "Twin", "twin"];
    let hosts = names
        .iter()
        .zip(1..)
        .map(|(name, n)| host(name, &format!("10.0.0.{n}"), Alive, WEB));
    let found = lookup(
        &zone_of(hosts.collect(), &[]),
        "web.service.serf",
        TYPE::SRV,
    );
    assert_eq!(BTreeSet::from_iter(found.unwrap()).len(), names.len());
}

#[test]
fn equally_near_instances_come_first_equally_often() {
    fastrand::seed(1);
    let zone = zone_of(crowd(10), &[("m0", 900), ("m1", 1100)]);
    let mut firsts = BTreeMap::new();
    for _ in 0..400 {
        let first = lookup(&zone, "web.service.serf", TYPE::A)
            .unwrap()
            .remove(0);
        *firsts.entry(first).or_insert(0) += 1;
    }
    assert!(
        firsts.values().all(|it| (160..240).contains(it)),
        "{firsts:?}"
    );
}

#[test]
fn a_reply_fills_the_size_that_its_transport_allows() {
    let zone = zone_of(crowd(3000), &[]);
    let plain = query("web.service.serf", TYPE::SRV);
    let edns = |size| with_edns(plain.clone(), size, 0);
    for (query, transport, limit) in [
        (plain.clone(), Transport::LocalUdp, 512),
        (edns(0), Transport::Udp, 512),
        (edns(8192), Transport::Udp, 1232),
        (edns(8192), Transport::LocalUdp, 8192),
        (edns(65_535), Transport::LocalUdp, 65_507),
        (edns(512), Transport::Tcp, 65_535),
    ] {
        let bytes = answer(&query, &zone, true, transport).unwrap();
        assert!((limit - 40..=limit).contains(&bytes.len()), "{limit}");
        let reply = Packet::parse(&bytes).unwrap();
        assert!(reply.has_flags(PacketFlag::TRUNCATION));
        assert_eq!(reply.opt().is_some(), query != plain);
    }
    let only_glue_is_cut = answer(&plain, &zone_of(crowd(13), &[]), true, Transport::Udp).unwrap();
    assert!(
        !Packet::parse(&only_glue_is_cut)
            .unwrap()
            .has_flags(PacketFlag::TRUNCATION)
    );
}

#[test]
fn targets_beyond_the_reach_of_pointers_have_the_right_addresses() {
    let found = lookup(&zone_of(crowd(700), &[]), "web.service.serf", TYPE::SRV);
    assert_eq!(found.unwrap().len(), 700);
}

#[test]
fn errors_have_the_codes_of_the_rfcs() {
    let plain = query("w1.node.serf", TYPE::A);
    let code = |query: &[u8]| ask(query).map(|reply| reply[3] & 0xf);
    let with_flags = |flags| [&plain[..2], &[flags], &plain[3..]].concat();
    assert_eq!(code(&plain[..11]), None);
    assert_eq!(code(&with_flags(0x80)), None, "a response");
    assert_eq!(code(&with_flags(0x28)), Some(4), "an update");
    assert_eq!(code(&plain[..plain.len() - 3]), Some(1));
    assert_eq!(
        code(&with_edns(with_edns(plain.clone(), 512, 0), 512, 0)),
        Some(1)
    );
    assert_eq!(code(&query("w1.node.serf", TYPE::Unknown(0xff01))), Some(0));
    let not_ready = answer(&plain, &zone(), false, Transport::Udp).unwrap();
    assert_eq!(not_ready[3] & 0xf, 2);
    let bad_version = ask(&with_edns(plain, 512, 1)).unwrap();
    assert!(bad_version.ends_with(&[0, 0, 41, 4, 208, 1, 0, 0x80, 0, 0, 0]));
}

proptest! {
    #[test]
    fn a_damaged_query_gets_a_bounded_reply_or_none(
        damage in prop::collection::vec((0..45_usize, any::<u8>()), 0..5),
        length in 0..90_usize,
    ) {
        let mut query = with_edns(query("web.service.serf", TYPE::SRV), 4096, 0);
        for (at, byte) in damage {
            query[at] = byte;
        }
        query.truncate(length);
        if let Some(reply) = ask(&query) {
            prop_assert!(reply.len() <= 1232 && reply[..2] == query[..2]);
        }
    }
}
