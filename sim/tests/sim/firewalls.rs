//! The fault `firewall`, and what the checks make of it.

use serf_sim::scenario::{Report, Trial};

/// No event can meet the deadline, so a run passes only if the other side is excused.
const UNREACHABLE_DEADLINE: &str = "lasts = '20s'
    cluster = { nodes = 4, joined = true }
    network.regions = { nodes = [2, 2], distances = [['0ms', '100ms'], ['100ms', '0ms']] }
    work = [{ every = '1s', from = '3s', until = '5s', event.nodes = 0 }]
    expect = { delivered_to_all_within = '50ms', unchecked = ['agreement', 'false-failures'] }";

fn run(faults: &str) -> Report {
    let text = format!("{UNREACHABLE_DEADLINE}\nfault = [{faults}]");
    Trial::parse(&text).unwrap().run(1)
}

#[test]
fn a_pair_has_a_path_while_either_can_dial() {
    let (near, far) = ("{ firewall.side = '0..2' }", "{ firewall.side = '2..' }");
    for faults in [near, far] {
        let wrong = run(faults).failure.expect("the other side is bound");
        assert!(wrong.found.contains("node 2 did not deliver"), "{wrong:?}");
    }
    let report = run(&format!("{near}, {far}"));
    assert!(report.held(), "{report}");
}

#[test]
fn datagrams_pass_a_firewall_for_streams() {
    let cuts_datagrams = |traffic| {
        let fault = format!("{{ firewall = {{ side = '0..2', traffic = '{traffic}' }} }}");
        run(&fault).faults.contains_key("cut_datagrams")
    };
    assert!(cuts_datagrams("all") && !cuts_datagrams("streams"));
    let text = format!(
        "{UNREACHABLE_DEADLINE}\n[[fault]]\nfirewall = {{ side = 0, traffic = 'datagrams' }}"
    );
    let error = Trial::parse(&text).unwrap_err().to_string();
    assert!(error.contains("fault.0.firewall.traffic"), "{error}");
}
