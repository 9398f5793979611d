//! Returning nodes must rejoin the cluster, or the run fails.

use super::*;
use crate::hosts::State;

fn run(text: &str) -> Report {
    Scenario::parse(text).expect("it is valid").run(1)
}

#[test]
fn nodes_that_were_down_together_rejoin_through_one_that_stayed_up() {
    let away = |what: &str| {
        format!(
            "lasts = \"4m\"\ncluster = {{ nodes = 40, joined = true }}\n\
             config = {{ reconnect_timeout = \"5s\", reap_interval = \"5s\", tombstone_timeout = \"5s\" }}\n\
             [[fault]]\nat = \"10s\"\nfor = \"50s\"\n{what}\n[expect]\nconverged_within = \"30s\""
        )
    };
    for what in [
        "leave.nodes = \"0..10\"",
        "leave.nodes = \"all\"",
        "crash = { nodes = \"0..10\", back = \"empty\" }",
        "crash.nodes = \"0..30\"",
        "crash = { nodes = \"0..30\", back = \"snapshot\" }",
        "move.nodes = \"0..10\"",
        "rename.nodes = \"0..10\"",
    ] {
        let report = run(&away(what));
        assert!(report.held(), "{what}: {report}");
    }
}

#[test]
fn a_leave_that_is_cut_short_ends_with_a_return() {
    let text = "lasts = \"60s\"\ncluster = { nodes = 20, joined = true }\n\
                [[fault]]\nat = \"10s\"\nfor = \"1s\"\nleave.nodes = \"0..5\"\n\
                [expect]\nconverged_within = \"30s\"\ndown_at_end = 0";
    let scenario = Scenario::parse(text).expect("it is valid");
    let (report, world) = scenario.run_observed(1, Vec::new(), &mut |_| true);
    assert!(report.held(), "{report}");
    assert_eq!(report.faults.get("restarts"), Some(&5));
    assert!((0..5).all(|node| world.state(node) == State::Running));
}

#[test]
fn returning_nodes_that_form_a_second_cluster_fail_the_run() {
    // They return while they can only reach each other.
    let text = "lasts = \"4m\"\ncluster = { nodes = 12, joined = true }\n\
                [[fault]]\nat = \"10s\"\nfor = \"40s\"\nleave.nodes = \"0..4\"\n\
                [[fault]]\nat = \"30s\"\nfor = \"40s\"\npartition.side = \"0..4\"\n";
    let wrong = run(text).failure.expect("there are two clusters");
    assert_eq!(
        wrong.expected,
        "nodes that can reach each other are one cluster in the end"
    );
    assert_eq!(
        wrong.found,
        "there are 2 clusters with no address of each other: 4 of node-0, node-1, node-2, \
         node-3; 8 of node-4, node-5, node-6, node-7, node-8, ..."
    );
    let bound = run(&format!("{text}[expect]\nconverged_within = \"60s\"")).failure;
    let found = bound.expect("they never agree").found;
    assert!(found.starts_with("there are 2 clusters"), "{found}");
    let meant = run(&format!("{text}[expect]\nunchecked = [\"agreement\"]"));
    assert!(meant.held(), "{meant}");
}
