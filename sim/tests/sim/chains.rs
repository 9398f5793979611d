//! A failure shows its chain of messages, and names only the faults that touched it.

use serf_sim::chronicle::Chain;
use serf_sim::scenario::model::Model;

const EVENTS: &str = "work = [{ from = '20s', until = '25s', every = '1s', event.nodes = 0 }]
    expect.delivered_to_all_within = '15ms'";

/// Returns the chain of a scenario that fails, and its text.
fn explained(nodes: usize, keys: &str) -> (Chain, String) {
    let text = format!("lasts = '40s'\ncluster.nodes = {nodes}\ncluster.joined = true\n{keys}");
    let model = Model::parse_with(&text, &[]).unwrap();
    let (report, world) = model.run_observed(1, Vec::new(), &mut |_| true);
    let chain = model
        .explain(&report, world, &mut || true)
        .unwrap_or_else(|| panic!("{report}"));
    let text = chain.lines().join("\n");
    (chain, text)
}

#[test]
fn a_late_event_shows_the_lost_copy_and_not_an_earlier_fault() {
    for keys in [
        "",
        "cluster.keys = ['secret']\ngroup = [{ nodes = 'all', label = 'ours' }]",
    ] {
        let faults = "network.loss = 0.2\nfault = [{ at = '1s', crash.nodes = 9 }]";
        let (chain, text) = explained(10, &format!("{faults}\n{keys}\n{EVENTS}"));
        assert!(
            text.contains("event, dropped: packet loss") && text.contains("delivers the event"),
            "{text}"
        );
        assert!(chain.faults.is_empty(), "{text}");
    }
}

#[test]
fn a_chain_says_where_the_event_waited() {
    let (_, text) = explained(2, &format!("hosts.per_input = '40ms'\n{EVENTS}"));
    assert!(text.contains("node-1 holds it for "), "{text}");
    let (_, text) = explained(2, &format!("network.latency = '40ms'\n{EVENTS}"));
    assert!(!text.contains("holds it"), "{text}");
}

#[test]
fn a_dead_forwarder_is_found_among_many_nodes() {
    let faults = "fault = [{ at = '19999ms', power_off.nodes = '1..9' }, { at = '19999ms', pause.nodes = 150 }]";
    // A repair could overtake the bypass, and take the event past many neighbours.
    let no_repair = "config.push_pull_interval = '0s'";
    let (chain, text) = explained(200, &format!("{no_repair}\n{faults}\n{EVENTS}"));
    assert!(text.contains("dropped: the receiver is down"), "{text}");
    assert!(chain.faults == [0] && chain.names.len() <= 10, "{text}");
}

#[test]
fn a_missing_response_shows_the_link_that_dropped_it() {
    for wires in ["auto", "memberlist"] {
        let (chain, text) = explained(4, &format!(
            "config.wires = '{wires}'
             fault = [{{ at = '19900ms', for = '2s', link = {{ side = 3, one_way = true, loss = 0.999 }} }}, {{ at = '20s', query.nodes = 0 }}]
             expect.answered_by_all_within = '1s'"
        ));
        assert!(
            text.contains("node-3 -x node-0  response, dropped: packet loss"),
            "{text}"
        );
        assert_eq!(chain.faults, [0], "{text}");
    }
}

#[test]
fn a_false_failure_shows_the_probes_that_a_partition_dropped() {
    for nodes in [8, 60] {
        let (chain, text) = explained(nodes, "expect.taken_for_failed = 0
            fault = [{ at = '1s', for = '100ms', partition.side = 1 }, { at = '20s', partition.side = 'any 1' }]");
        for wanted in [
            "ping, dropped: a partition",
            "probe request",
            "suspects",
            "marks",
        ] {
            assert!(text.contains(wanted), "{text}");
        }
        assert_eq!(chain.faults, [1], "{text}");
    }
}

#[test]
fn a_network_fault_is_named_only_if_it_harmed_a_message() {
    let named = |fault: &str| {
        let keys = format!("network.loss = 0.3\nfault = [{{ at = '1s', {fault} }}]\n{EVENTS}");
        explained(10, &keys).0.faults
    };
    for harmless in [
        "link = { side = 0, loss = 0.29 }",
        "link = { side = 0, latency = '1us' }",
        "network = { loss = 0.3, duplicate = 0.001 }",
    ] {
        assert!(named(harmless).is_empty(), "{harmless}");
    }
    assert_eq!(named("link = { side = 0, latency = '20ms' }"), [0]);
}

#[test]
fn a_limit_on_a_side_fails_at_its_first_late_event_and_shows_it() {
    let (chain, text) = explained(
        6,
        "fault = [{ at = '10s', for = '20s', link = { side = 5, loss = 0.5 } }]
         work = [{ from = '15s', until = '25s', every = '1s', event.nodes = 0 }]
         expect.sides = [{ events_within = '15ms' }]",
    );
    assert!(text.contains("event, dropped: packet loss"), "{text}");
    let overdue = chain.steps.iter().find(|step| step.what == "is overdue");
    assert!(overdue.is_some_and(|step| step.at < 26.0), "{text}");
    assert_eq!(chain.faults, [0], "{text}");
}

#[test]
fn a_step_says_which_of_several_faults_dropped_it() {
    let (chain, text) = explained(
        2,
        "fault = [
             { at = '19900ms', for = '110ms', link = { side = 1, loss = 0.999 } },
             { at = '20011ms', for = '300ms', link = { side = 1, mtu = 300 } },
         ]
         work = [{ from = '20s', until = '21s', every = '5s', event = { nodes = 0, payload = 400 } }]
         expect.delivered_to_all_within = '200ms'",
    );
    assert_eq!(chain.faults, [0, 1], "{text}");
    for at in ["19.900", "20.011"] {
        assert!(text.contains(&format!("(the fault at {at} s)")), "{text}");
    }
}

#[test]
fn a_response_that_comes_too_late_shows_the_timeout() {
    let keys = "network.latency = '100ms'
        fault = [{ at = '20s', query = { nodes = 0, timeout = '50ms' } }]
        expect.answered_by_all_within = '1s'";
    let (_, text) = explained(2, keys);
    assert!(text.contains("20.050 s  node-0 ends the query"), "{text}");
}

#[test]
fn a_copy_is_dropped_only_if_the_receiver_lacks_the_key_that_was_used() {
    for (key, is_dropped) in [("old", false), ("other", true)] {
        let faults = format!(
            "cluster.keys = ['old']
             network.latency = '40ms'
             fault = [
                 {{ at = '1s', keys = {{ nodes = 0, ring = ['new', 'old'] }} }},
                 {{ at = '19900ms', keys = {{ nodes = 1, ring = ['{key}'] }} }},
             ]"
        );
        let (_, text) = explained(2, &format!("{faults}\n{EVENTS}"));
        assert_eq!(text.contains("lacks the key"), is_dropped, "{text}");
    }
}

#[test]
fn a_chain_has_no_packet_of_another_senders_like_event() {
    for (payload, other, config) in [
        (20, 30, ""),
        (20, 20, ""),
        (20, 30, "config.wires = 'memberlist'"),
        (3000, 3000, "config.user_event_size_limit = 4000"),
    ] {
        let (chain, text) = explained(4, &format!(
            "{config}
             fault = [{{ at = '4s', for = '10s', link = {{ side = 0, latency = '2s' }} }}]
             work = [
                 {{ from = '5s', until = '6s', every = '1m', event = {{ nodes = 0, payload = {payload} }} }},
                 {{ from = '5s', until = '6s', every = '1m', event = {{ nodes = 1, payload = {other} }} }},
             ]
             expect.delivered_to_all_within = '1s'"
        ));
        assert!(chain.title.contains("from node-0"), "{text}");
        let mut early = chain
            .steps
            .iter()
            .filter(|step| step.to.is_some() && step.at < 7.0);
        assert!(early.all(|step| step.node == 0), "{text}");
    }
}

#[test]
fn a_chain_names_the_queue_or_the_timer_that_a_message_waited_for() {
    let burst = "work = [{ from = '20s', until = '21s', every = '1m', burst = 60, event = { nodes = 0, payload = 400 } }]
        expect.delivered_to_all_within = '100ms'";
    for (keys, work, wanted) in [
        (
            "hosts.bytes_per_second = 20000",
            burst,
            "ms in the queue of the sender's network interface",
        ),
        (
            "fault = [{ narrow = { nodes = 0, bytes_per_second = 20000, queue = 100000 } }]",
            burst,
            "ms in the queue of the sender's narrow uplink",
        ),
        (
            "fault = [{ link = { side = 0, bytes_per_second = 20000 } }]",
            burst,
            "ms in the queue of a shared link",
        ),
        (
            "network.latency = '80ms'",
            burst,
            "ms for an ack to open the link's send window",
        ),
        (
            "hosts.per_input = '40ms'",
            EVENTS,
            "ms in its receive queue",
        ),
        ("config.gossip_burst = 0", EVENTS, "ms for the gossip timer"),
        (
            "fault = [{ at = '20s', for = '1ms', link = { side = 0, loss = 0.999 } }]",
            EVENTS,
            "ms for the retransmission timer",
        ),
    ] {
        let (_, text) = explained(2, &format!("{keys}\n{work}"));
        assert!(text.contains(wanted), "{keys}\n{text}");
    }
}

#[test]
fn an_event_in_a_large_repair_has_waited_for_that_and_not_for_a_link() {
    let keys = "fault = [{ at = '5s', for = '15s', link = { side = 1, loss = 0.999 } }]
        work = [{ from = '6s', until = '7s', every = '50ms', event = { nodes = 0, payload = 400 } }]
        network.latency = '200ms'
        config.suspicion_mult = 100
        expect.delivered_to_all_within = '100ms'";
    let (_, text) = explained(2, keys);
    let waited = |line: &str| line.contains("repair fragment") && line.contains("ms for a repair");
    assert!(text.lines().any(waited), "{text}");
}
