//! What a program needs to drive the core without a runtime.

use std::io;
use std::time::Duration;

use serf_core::{Config, Identity, Instant, Name, Node, Params, StreamFailure, Wires};
use serf_core::{StateScope, StateWrites};

fn identity(n: u8) -> Identity {
    let name = Name::new(&format!("web-{n}")).unwrap();
    Identity::new(name, ([10, 0, 0, n + 1], 7946).into())
}

fn start(n: u8, wall_seconds: u64) -> Node {
    let params = Params::new(Config::lan()).unwrap();
    let wall_time = Duration::from_secs(1_800_000_000 + wall_seconds);
    Node::start(identity(n), params, [7; 32], wall_time, Instant::ZERO).unwrap()
}

#[test]
fn each_start_has_a_new_run_id_even_with_the_same_seed() {
    let [first, second] = [0, 1].map(|time| start(0, time).local().run_id());
    assert!(first.is_some() && first != second);
}

#[test]
fn a_new_nodes_write_wins_over_earlier_ones_that_it_has_not_seen() {
    let write = |node: &mut Node, value| {
        let batch = StateWrites::new().set("key", value);
        let written = node.write_state(StateScope::Cluster, &batch, Instant::ZERO);
        written.unwrap();
    };
    let (mut earlier, mut later) = (start(1, 0), start(0, 5));
    for value in ["first", "second"] {
        write(&mut earlier, value);
    }
    write(&mut later, "last");
    later.restore_cluster_state(&earlier.cluster_state().unwrap(), Instant::ZERO);
    assert_eq!(later.cluster_state().unwrap().get("key"), Some("last"));
}

#[test]
fn a_node_ranks_owners_as_a_view_does() {
    let mut node = start(0, 0);
    for n in 1..6 {
        node.insert_member(&identity(n), Wires::default()).unwrap();
    }
    let owners = node.owners("user:42", 3);
    let names = Vec::from_iter(owners.iter().map(|it| it.name().as_str()));
    assert_eq!(names, ["web-4", "web-0", "web-1"]);
}

#[test]
fn only_a_refused_connection_is_a_refusal() {
    for (kind, expected) in [
        (io::ErrorKind::ConnectionRefused, StreamFailure::Refused),
        (io::ErrorKind::TimedOut, StreamFailure::TimedOut),
        (io::ErrorKind::HostUnreachable, StreamFailure::Unreachable),
        (io::ErrorKind::InvalidInput, StreamFailure::Unreachable),
        (io::ErrorKind::PermissionDenied, StreamFailure::Prohibited),
        (io::ErrorKind::OutOfMemory, StreamFailure::Other),
    ] {
        assert_eq!(StreamFailure::from(&io::Error::from(kind)), expected);
    }
}
