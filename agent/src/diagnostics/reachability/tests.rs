//! Shapes of partition, from the members' reports to the sentences and the matrix.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use serf_core::{Name, tags};

use super::evidence::{Contact, Evidence, LocalView, Peer};
use super::report::{BrokenPath, Report, Udp};
use crate::rpc::protocol::ReachabilityResponse;

pub(super) fn name(member: usize) -> Name {
    Name::new(&format!("n{member:03}")).unwrap()
}

/// Members in equal zones. Their roles and addresses cut across those.
pub(super) fn cluster(size: usize, zones: usize) -> Vec<Peer> {
    let peer = |member: usize| {
        let zone = format!("z{}", member * zones / size);
        let role = ["web", "db"][member % 2];
        Peer {
            name: name(member),
            ip: Some(Ipv4Addr::new(10, 0, (member % 7) as u8, (member / 7) as u8).into()),
            tags: tags::of([("zone", zone.as_str()), ("role", role)]),
            contact: Contact::Reported,
            can_report: true,
        }
    };
    (0..size).map(peer).collect()
}

/// Explains a cluster whose members report a sample of the paths that `fault` breaks.
fn explain(
    peers: Vec<Peer>,
    fault: impl Fn(usize, usize) -> Option<(Udp<usize>, bool)>,
) -> ReachabilityResponse {
    let mut random = fastrand::Rng::with_seed(1);
    let mut reports = BTreeMap::new();
    let mut local = LocalView::default();
    for (from, peer) in peers.iter().enumerate() {
        if peer.contact == Contact::Failed {
            local.lost.insert(name(from), Duration::from_secs(60));
        }
        let broken =
            (0..peers.len()).filter_map(|to| Some((to, fault(from.min(to), from.max(to))?)));
        let sample = random.choose_multiple(broken, 20).into_iter();
        let paths = sample.map(|(to, (udp, lacks_tcp))| BrokenPath {
            peer: name(to).to_string(),
            udp: match udp {
                Udp::Direct => Udp::Direct,
                Udp::Via(relay) => Udp::Via(name(relay).to_string()),
                Udp::Stream => Udp::Stream,
                Udp::Failed => Udp::Failed,
            },
            lacks_tcp,
            seconds: 180,
        });
        let report = Report {
            paths: paths.collect(),
            ..Report::default()
        };
        reports.insert(name(from), Report::decode(&report.encode()).unwrap());
    }
    let now = "2026-01-31T10:45:00Z".parse().unwrap();
    super::explain(&Evidence::new(peers, &reports, local), now)
}

fn matrix(response: &ReachabilityResponse) -> Vec<String> {
    let mut lines = Vec::new();
    for group in &response.groups {
        let states = Vec::from_iter(group.cells.iter().map(|cell| cell.state.as_str()));
        lines.push(format!("{}: {}", group.label, states.join(" ")));
    }
    lines
}

#[test]
fn the_tag_that_explains_a_partition_names_its_sides_and_its_relays() {
    let response = explain(cluster(12, 3), |low, high| {
        (low < 4 && (4..8).contains(&high)).then_some((Udp::Via(9), false))
    });
    assert_eq!(
        response.problems,
        [
            "zone=z0 cannot reach zone=z1 over UDP since 10:42 UTC; Serf's traffic goes through zone=z2."
        ]
    );
    assert_eq!(
        matrix(&response),
        [
            "zone=z0: ok no-udp ok",
            "zone=z1: no-udp ok ok",
            "zone=z2: ok ok ok"
        ]
    );
}

#[test]
fn an_unrelated_crash_or_broken_path_does_not_hide_the_zones() {
    let mut peers = cluster(12, 3);
    peers[11].contact = Contact::Failed;
    let response = explain(peers, |low, high| {
        let is_cut = (low < 4 && (4..8).contains(&high)) || (low, high) == (0, 10);
        is_cut.then_some((Udp::Via(9), false))
    });
    let starts = [
        "zone=z0 cannot reach zone=z1 over UDP since 10:42 UTC;",
        "n000 cannot reach n010 ",
        "n011 has been down",
    ];
    assert_eq!(response.problems.len(), starts.len(), "{response:?}");
    for (problem, start) in response.problems.iter().zip(starts) {
        assert!(problem.starts_with(start), "{response:?}");
    }
    assert_eq!(response.grouped_by, "zone");
}

#[test]
fn a_subnet_explains_what_no_tag_does() {
    let response = explain(cluster(28, 2), |low, high| {
        let subnets = [low % 7, high % 7];
        (subnets == [1, 2] || subnets == [2, 1]).then_some((Udp::Direct, true))
    });
    assert_eq!(
        response.problems,
        [
            "10.0.1.0/24 cannot reach 10.0.2.0/24 over TCP since 10:42 UTC; gossip works, but joins and \
          reconnects do not cross."
        ]
    );
}

#[test]
fn a_fault_of_single_members_is_not_blamed_on_their_groups() {
    let pair = explain(cluster(30, 3), |low, high| {
        ((low, high) == (0, 15)).then_some((Udp::Via(7), true))
    });
    assert_eq!(
        pair.problems,
        [
            "n000 cannot reach n015 over UDP or TCP since 10:42 UTC; Serf's traffic goes through n007."
        ]
    );
    let bridge = explain(cluster(20, 2), |low, high| {
        (low < 10 && (10..19).contains(&high)).then_some((Udp::Via(19), true))
    });
    assert_eq!(
        bridge.summary,
        "zone=z0 cannot reach 9 of the 10 in zone=z1 over UDP or TCP since 10:42 UTC; Serf's traffic goes \
         through n019."
    );
    assert!(bridge.groups[0].cells[1].partial);
}

#[test]
fn a_fault_whose_start_no_member_reports_gets_no_time() {
    let response = explain(cluster(30, 3), |low, high| {
        ((low, high) == (0, 15)).then_some((Udp::Failed, false))
    });
    assert_eq!(
        response.summary,
        "n000 cannot reach n015 over UDP; some of them list the others as failed."
    );
}

#[test]
fn a_relay_beyond_a_stream_is_not_named_as_the_way_around() {
    let paths = [(1, Udp::Stream), (2, Udp::Via(name(1).to_string()))];
    let paths = Vec::from(paths.map(|(peer, udp)| BrokenPath {
        peer: name(peer).to_string(),
        udp,
        lacks_tcp: false,
        seconds: 0,
    }));
    let reports = BTreeMap::from_iter([(
        name(0),
        Report {
            paths,
            ..Report::default()
        },
    )]);
    let evidence = Evidence::new(cluster(3, 1), &reports, LocalView::default());
    let summary = super::explain(&evidence, jiff::Timestamp::UNIX_EPOCH).summary;
    assert!(summary.ends_with("traffic goes over TCP."), "{summary}");
}

#[test]
fn samples_from_a_thousand_members_give_one_sentence_and_a_small_matrix() {
    let response = explain(cluster(1000, 50), |low, high| {
        (low < 20 && high >= 20).then_some((Udp::Stream, false))
    });
    assert_eq!(
        response.problems,
        [
            "zone=z0 cannot reach 980 members, including zone=z1, zone=z10 and zone=z11 over UDP since 10:42 \
          UTC; Serf's traffic goes over TCP."
        ]
    );
    assert_eq!(response.groups.len(), 12);
    assert_eq!(response.groups[0].label, "zone=z0");
    let members = response.groups.iter().map(|group| group.members);
    assert_eq!(members.sum::<u64>(), 1000);

    let sampled = explain(cluster(999, 3), |low, high| {
        (low < 333 && (333..666).contains(&high)).then_some((Udp::Via(700), false))
    });
    let expected = "zone=z0 cannot reach zone=z1 over UDP since 10:42 UTC (seen on ";
    assert!(sampled.summary.starts_with(expected), "{sampled:?}");
}

#[test]
fn only_a_majority_says_that_the_others_are_down() {
    let without = |first: usize, contact| {
        let mut peers = cluster(12, 3);
        peers[first..]
            .iter_mut()
            .for_each(|peer| peer.contact = contact);
        explain(peers, |_, _| None)
    };
    assert_eq!(
        without(8, Contact::Failed).problems,
        ["4 of 12 members have been down or cut off since 10:44 UTC: zone=z2."]
    );
    let minority = without(4, Contact::Failed);
    assert_eq!(
        minority.problems,
        [
            "This agent reaches only 4 of 12 members, and has lost zone=z1 and zone=z2 since 10:44 UTC. It \
          cannot tell whether they have failed or it is cut off from them."
        ]
    );
    assert_eq!(
        matrix(&minority)[..2],
        [
            "zone=z0: ok no-answer no-answer",
            "zone=z1: unknown unknown unknown"
        ]
    );
    assert!(without(6, Contact::Silent).summary.contains("cannot tell"));
    assert_eq!(without(11, Contact::Silent).problems.len(), 1);
}

#[test]
fn a_small_minority_blames_no_group_that_cuts_across_the_sides() {
    let mut peers = cluster(40, 2);
    for peer in &mut peers[3..] {
        peer.contact = Contact::Failed;
    }
    assert_eq!(
        matrix(&explain(peers, |_, _| None)),
        [
            "n000, n001 and n002: ok no-answer",
            "n003, n004, n005 and 34 more: unknown unknown"
        ]
    );
}

#[test]
fn a_result_without_problems_says_whose_paths_it_does_not_cover() {
    let mut peers = cluster(6, 2);
    let healthy = explain(peers.clone(), |_, _| None);
    assert!(healthy.problems.is_empty() && healthy.notes.is_empty());
    assert_eq!(matrix(&healthy), ["zone=z0: ok ok", "zone=z1: ok ok"]);

    peers[5].contact = Contact::NoReport;
    let mixed = explain(peers.clone(), |_, _| None);
    assert!(mixed.summary.contains("only 5 of them"), "{mixed:?}");
    assert!(mixed.notes[0].starts_with("No report came from n005."));
    assert!(!mixed.notes[0].contains("version"), "{mixed:?}");
    peers[5].can_report = false;
    assert!(explain(peers, |_, _| None).notes[0].contains("version 0.1.5"));
}

#[test]
fn any_reports_are_explained_in_a_few_lines_without_control_characters() {
    for seed in 0..200 {
        let mut random = fastrand::Rng::with_seed(seed);
        let size = random.usize(1..20);
        let mut peers = cluster(size, random.usize(1..20));
        for peer in &mut peers {
            let place = format!("\u{1b}[2J\n{}", random.u8(0..2));
            peer.tags.insert("site".to_owned(), place);
            if random.u8(0..10) == 0 {
                peer.contact = Contact::Failed;
            }
        }
        let faults = Vec::from_iter((0..random.usize(0..60)).map(|_| {
            let routes = [
                Udp::Direct,
                Udp::Via(random.usize(0..30)),
                Udp::Stream,
                Udp::Failed,
            ];
            let ends = (random.usize(0..size), random.usize(0..size));
            (ends, (routes[random.usize(0..4)], random.bool()))
        }));
        let faults = BTreeMap::from_iter(faults);
        let response = explain(peers, |low, high| faults.get(&(low, high)).copied());
        let lines = [matrix(&response), response.problems].concat();
        assert!(lines.len() <= 21, "{lines:?}");
        assert!(!lines.concat().contains(char::is_control), "{lines:?}");
    }
}
