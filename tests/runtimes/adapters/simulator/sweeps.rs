//! A sweep checks that seeds repeat, shrinks a failure, and follows its environment.

use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use serf_sim_runtime::{Handle, Simulation, Sweep, SweepError, Trial, all_faults, sweep};
use tracing::info;

use super::{SECOND, assert_mentions, scenario, stateless};

/// Returns a service whose node 1 sends a number after two seconds.
fn sending(number: u32) -> Simulation<Handle> {
    stateless(async move |node| {
        node.sleep(2 * SECOND).await?;
        info!(number, "awake");
        if node.name() == "node-1" {
            node.send("node-0", number.to_string().as_bytes()).await?;
        }
        Ok(())
    })
}

const DIFFERENCE: [&str; 5] = [
    "does not repeat",
    "first run: at 2.000000s, node-1 sent message",
    "to node-0: \"0\"\n  later run: at 2.000000s",
    "to node-0: \"1\"",
    "`HashMap`",
];

#[test]
fn a_failing_seed_that_does_not_repeat_names_the_first_difference() {
    let mut runs = 0..;
    let error = sweep(0..1, |seed| {
        let failing = sending(runs.next().unwrap()).after_healing(async |_| Err("wrong".into()));
        failing.run(&scenario(2, ""), seed)?;
        Ok(())
    });
    assert_mentions(&error.unwrap_err().to_string(), &DIFFERENCE);
}

#[test]
fn only_the_parallel_sweep_repeats_a_passing_seed() {
    let runs = AtomicU32::new(0);
    let unsteady = || sending(runs.fetch_add(1, Relaxed));
    let error = Sweep::new(5..6)
        .run(|_| scenario(2, ""), unsteady)
        .unwrap_err();
    assert_mentions(&error.to_string(), &DIFFERENCE);
    assert!(error.shrunk().is_none());

    runs.store(0, Relaxed);
    let test = |seed| Ok(unsteady().run(&scenario(2, ""), seed).map(drop)?);
    sweep(0..3, test).unwrap();
    assert_eq!(runs.into_inner(), 3);
}

#[test]
fn a_failure_is_shrunk_and_printed_alike_on_any_number_of_threads() {
    let compares_clocks = || {
        stateless(async |_| Ok(())).every(SECOND, |cluster| {
            let times = || cluster.iter().map(|(node, _)| node.wall_time());
            if times().max() > times().min().map(|least| least + 60 * SECOND) {
                return Err("the clocks differ".into());
            }
            Ok(())
        })
    };
    let [one, four] = [1, 4].map(|threads| {
        let sweep = Sweep::new(0..100).threads(threads);
        sweep
            .run(|seed| all_faults(seed, 6, 60 * SECOND), compares_clocks)
            .unwrap_err()
    });
    assert_eq!(one, four);
    let text = one.to_string();
    assert_mentions(
        &text,
        &[
            "Shrunk to 1 of",
            "wall_clock of node-",
            "--exact simulator::sweeps::",
        ],
    );

    let (_, rest) = text.split_once("r#\"").unwrap();
    let printed = Trial::parse(rest.split_once("\"#").unwrap().0).unwrap();
    let failure = compares_clocks().run(&printed, printed.seed).unwrap_err();
    assert_mentions(&text, &[&failure.to_string()]);
}

#[test]
fn a_kept_failure_fails_the_next_sweep_until_it_is_fixed() {
    let directory = tempfile::tempdir().unwrap();
    let sweep = |faults: &str, least: usize| {
        let needs_nodes = || {
            stateless(async |_| Ok(())).every(5 * SECOND, move |cluster| {
                if cluster.iter().count() < least {
                    return Err("too few are up".into());
                }
                Ok(())
            })
        };
        let sweep = Sweep::new(0..1).failures(directory.path().join("kept"));
        sweep.run(|_| scenario(2, faults), needs_nodes)
    };
    let found = sweep("fault = [{ at = '1s', crash.nodes = 1 }]", 2).unwrap_err();
    assert_mentions(
        &found.to_string(),
        &["seed-0.toml: it fails with 10 of 10 fresh seeds"],
    );
    let again = sweep("", 2).unwrap_err();
    assert_mentions(
        &again.to_string(),
        &["seed-0.toml still fails", "repeat it with: cargo test"],
    );
    sweep("", 1).unwrap();
}

#[test]
fn shrinking_keeps_the_fault_without_which_another_bug_shows() {
    let two_bugs = || {
        stateless(async |_| Ok(())).every(5 * SECOND, |cluster| match cluster.iter().count() {
            3 => Err("all are up".into()),
            _ => Err("one is down".into()),
        })
    };
    let faults = "fault = [{ at = '1s', crash.nodes = 2 }, { at = '2s', pause.nodes = 0 }]";
    let error = Sweep::new(0..1)
        .run(|_| scenario(3, faults), two_bugs)
        .unwrap_err();
    assert_mentions(
        &error.to_string(),
        &["Shrunk to 1 of 2", "from 1.000s: crash of node-2"],
    );
}

#[test]
fn a_cluster_of_any_size_recovers_from_all_faults() -> Result<(), SweepError> {
    let faults = |seed| all_faults(seed, [1, 2, 3, 12][seed as usize % 4], 60 * SECOND);
    let files = String::from_iter((0..40).map(|seed| faults(seed).to_toml()));
    assert_mentions(
        &files,
        &[
            "wall_clock",
            "drift",
            "latency",
            "other =",
            "cold",
            "late =",
            "shutdown",
        ],
    );
    Sweep::new(0..40).run(faults, || {
        stateless(async |_| Ok(())).after_healing(async |_| Ok(()))
    })
}

/// The next tests also run this one in a process of its own, with their environment.
#[test]
fn a_sweep_of_a_service_that_logs() -> Result<(), SweepError> {
    let drawn = |seed| {
        println!("<{seed}>");
        scenario(2, "")
    };
    Sweep::new(1..8).run(drawn, || sending(7))
}

fn output_with(variables: &[(&str, &str)]) -> String {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--nocapture", "a_sweep_of_a_service_that_logs"])
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn the_environment_selects_a_shard_and_a_time_budget() {
    let shard = output_with(&[("SERF_SHARD", "0/3")]);
    assert_mentions(&shard, &["<3>", "<6>", "2 of 2 seeds passed"]);
    let hurried = output_with(&[("SERF_TIME_BUDGET", "0s")]);
    assert_mentions(&hurried, &["1 of 7 seeds passed", "is used up"]);
    let empty = output_with(&[("SERF_SHARD", "8/9")]);
    assert_mentions(&empty, &["has no seed", "FAILED"]);
    let listed = output_with(&[("SERF_SEEDS", "9,2..5,4,3..6"), ("SERF_SHARD", "1/2")]);
    assert_mentions(&listed, &["3 of 3 seeds passed"]);
    let malformed = output_with(&[("SERF_TIME_BUDGET", "soon")]);
    assert_mentions(&malformed, &["expected a time", "FAILED"]);
}

#[test]
fn log_lines_have_their_node_and_time_and_one_variable_selects_nodes() {
    let lines = |variable| {
        let log = output_with(&[("SERF_SEEDS", "1"), variable]);
        let count = |node| {
            log.matches(&format!("seed 1:  2.000000s {node} INFO awake number=7"))
                .count()
        };
        [count("node-0"), count("node-1")]
    };
    assert_eq!(lines(("SERF_LOG", "info")), [1, 1]);
    assert_eq!(lines(("SERF_LOG", "warn")), [0, 0]);
    assert_eq!(lines(("SERF_LOG_NODE", "node-1")), [0, 1]);
}
