//! Many members that join at once and do not respond.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;

use crate::support::{Agent, Process, Scratch, Which, eventually, stdout};
use rmpv::Value;
use serf_core::Tags;

/// More than the agent can coalesce at once.
const MEMBERS: u16 = serf_core::coalesce::MAX_WAITING as u16 + 1000;

fn map(entries: &[(&str, Value)]) -> Vec<u8> {
    let entries = entries
        .iter()
        .map(|(key, value)| ((*key).into(), value.clone()));
    let mut bytes = Vec::new();
    rmpv::encode::write_value(&mut bytes, &Value::Map(entries.collect())).unwrap();
    bytes
}

/// Announces members with these tags in a push/pull of memberlist's format, as a joining node does.
pub(crate) fn announce(agent: &Agent, members: u16, tags: &Tags) {
    let meta = Value::Binary(serf_core::tags::encode(tags).unwrap().to_vec());
    let mut bytes = vec![6];
    bytes.extend(map(&[
        ("Nodes", members.into()),
        ("UserStateLen", 0.into()),
        ("Join", true.into()),
    ]));
    for n in 0..members {
        let [high, low] = n.to_be_bytes();
        bytes.extend(map(&[
            ("Name", format!("node-{n}").into()),
            ("Addr", Value::Binary(vec![127, 80, high, low])),
            ("Meta", meta.clone()),
            ("Port", 7946.into()),
            ("Incarnation", 1.into()),
            ("State", 0.into()),
            ("Vsn", Value::Binary(vec![1, 5, 2, 2, 5, 5])),
        ]));
    }
    let mut stream = TcpStream::connect((agent.ip, 7946)).unwrap();
    stream.write_all(&bytes).unwrap();
    // It has read all of it when it answers.
    stream.read_exact(&mut [0]).unwrap();
}

#[test]
fn handlers_receive_every_member_of_a_large_cluster() {
    let scratch = Scratch::new("many");
    let file = scratch.path("joined");
    let handler = format!("-event-handler=member-join=cat >> {file}");
    let agent = Agent::start(Which::Ours, "alpha", &[&handler]);
    announce(&agent, MEMBERS, &Tags::new());
    // This takes seconds of processor time, so only a lack of progress is a failure.
    let (mut names, mut read) = (BTreeSet::new(), 0);
    while names.len() <= usize::from(MEMBERS) {
        let told = eventually(&format!("more than {} members", names.len()), || {
            let told = std::fs::read_to_string(&file).unwrap_or_default();
            let end = told.rfind('\n').filter(|end| *end > read);
            end.map(|end| told[read..=end].to_owned())
                .ok_or_else(|| "none".to_owned())
        });
        read += told.len();
        names.extend(
            told.lines()
                .map(|line| line.split('\t').next().unwrap().to_owned()),
        );
    }
    assert_eq!(names.len(), usize::from(MEMBERS) + 1);
}

#[test]
fn setting_tags_does_not_wait_for_unresponsive_members() {
    let agent = Agent::start(Which::Ours, "alpha", &["-broadcast-timeout=24h"]);
    announce(&agent, 500, &Tags::new());
    let mut set = Process::start(
        Which::Ours,
        &["tags", "-rpc-addr", &agent.rpc_addr, "-set=a=b"],
    );
    assert_eq!(set.exit_code(), Some(0));
}

#[test]
fn a_large_cluster_shows_why_it_falls_back_to_gossip() {
    let agent = Agent::start(Which::Ours, "alpha", &[]);
    announce(&agent, 500, &Tags::new());
    let info = stdout(&agent.run(Which::Ours, "info", &[]));
    assert!(
        info.contains("gossip_fallback = unsupported_by_members"),
        "{info}"
    );
    agent
        .process
        .wait_for("Membership updates fall back to gossip, because more than one member in 16");
}

#[test]
fn the_node_has_a_thread_of_its_own() {
    let agent = Agent::start(Which::Ours, "alpha", &[]);
    let threads = std::fs::read_dir(format!("/proc/{}/task", agent.process.id())).unwrap();
    let mut names =
        threads.filter_map(|it| std::fs::read_to_string(it.ok()?.path().join("comm")).ok());
    assert!(names.any(|name| name == "serf-node\n"));
}
