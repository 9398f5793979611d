//! The figures that the model of HashiCorp's agent cannot predict are withheld wherever a person reads them.

use serde_json::Value;
use tempfile::TempDir;

use crate::support::{command, directory, read, write};

const MODEL: &str = "config.preset=hashicorp";
const WHY: &str = "keeps our verification of suspects";
const FAILED: &str = "running nodes marked as failed";

/// Both halves mark each other as failed.
const SPLIT: &str = "lasts = '60s'
cluster = { nodes = 6, joined = true }
fault = [{ at = '1s', for = '40s', partition.side = '0..3' }]
expect.converged_within = '5m'";

fn project() -> TempDir {
    let project = directory();
    write(project.path(), "split.toml", SPLIT);
    project
}

/// Returns the output of a command that passes.
fn passing(project: &TempDir, line: &str) -> String {
    let (code, output, errors) = command(project.path(), line);
    assert_eq!(code, Some(0), "{line}: {output}{errors}");
    output
}

/// Returns the words that follow `start` in the last line that begins with it.
fn cells<'a>(output: &'a str, start: &str) -> Vec<&'a str> {
    let mut lines = output.lines().rev();
    let rest = lines.find_map(|line| line.strip_prefix(start));
    rest.expect(output).split_whitespace().collect()
}

fn is_number(cell: &str) -> bool {
    cell.parse::<f64>().is_ok()
}

#[test]
fn a_run_of_the_model_withholds_false_failures_and_healing_but_its_json_has_them() {
    let project = project();
    let run = format!("run split.toml --set {MODEL}");
    let output = passing(&project, &format!("{run} --report page.html"));
    for name in [FAILED, "flaps", "converged after [s]"] {
        assert_eq!(cells(&output, name), ["withheld"], "{output}");
    }
    assert!(is_number(cells(&output, "bytes per node and second")[0]));
    assert!(output.contains("withheld  withheld"), "the sides: {output}");
    assert!(output.contains(WHY) && !output.contains("users would have noticed"));
    assert!(output.contains("of the last fault: passed, which says nothing"));

    let page = read(project.path(), "page.html");
    assert!(page.contains(WHY) && page.contains("<dt>converged after</dt><dd><small>withheld"));
    passing(&project, "run split.toml --report ours.html");
    let ours = read(project.path(), "ours.html");
    for figure in [
        "All views agreed ",
        "<h2>Agreement",
        "<h2>Nodes marked as failed",
        "<h2>Running nodes marked as failed",
    ] {
        assert!(ours.contains(figure) && !page.contains(figure), "{figure}");
    }

    let json: Value = serde_json::from_str(&passing(&project, &format!("{run} --json"))).unwrap();
    assert!(json["converged_after"].is_number(), "{json}");
    let names = json["withheld"].as_array().unwrap();
    assert!(names.contains(&"converged after [s]".into()), "{json}");
}

#[test]
fn only_a_cluster_that_consists_of_the_model_has_withheld_figures() {
    let project = project();
    for (setting, is_withheld) in [
        ("variant=[{nodes='all',preset='hashicorp'}]", true),
        (
            "variant=[{nodes='0..2',preset='hashicorp'},{nodes='2..',preset='hashicorp'}]",
            true,
        ),
        ("member=[{name='a',count=6,preset='hashicorp'}]", true),
        ("variant=[{nodes='1..',preset='hashicorp'}]", false),
        (
            "member=[{name='a',count=5,preset='hashicorp'},{name='b'}]",
            false,
        ),
        ("config.preset=default", false),
    ] {
        let output = passing(&project, &format!("run split.toml --set {setting}"));
        assert_eq!(output.contains("withheld"), is_withheld, "{setting}");
    }
}

#[test]
fn the_time_to_agree_on_a_crash_is_not_withheld() {
    let project = project();
    let crash = "fault=[{crash.nodes=1}]";
    let output = passing(
        &project,
        &format!("run split.toml --set {MODEL} --set {crash}"),
    );
    assert!(is_number(cells(&output, "converged after [s]")[0]));
    assert_eq!(cells(&output, FAILED), ["withheld"]);

    let bench = format!("bench detection --nodes 4 --seeds 1 --beside {MODEL}");
    assert!(!passing(&project, &bench).contains("withheld"));
}

#[test]
fn a_stated_expectation_keeps_its_verdict_with_a_warning() {
    let project = project();
    let run = format!("run split.toml --set {MODEL} --set expect.taken_for_failed");
    let output = passing(&project, &format!("{run}=100"));
    let warning = "marked as failed: passed, which says nothing about real agents";
    assert!(output.contains(warning), "{output}");

    let (code, output, _) = command(project.path(), &format!("{run}=0"));
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("marked as failed: VIOLATED"), "{output}");
}

#[test]
fn a_comparison_withholds_only_the_side_of_the_model() {
    let project = project();
    let stored = passing(&project, &format!("run split.toml --set {MODEL} --json"));
    write(project.path(), "model.json", &stored);
    for line in [
        format!("run split.toml --beside {MODEL} --report page.html"),
        format!("compare split.toml split.toml --seeds 0..1 --set-b {MODEL}"),
        "compare split.toml model.json --seeds 0..1".to_owned(),
    ] {
        let output = passing(&project, &line);
        for name in [FAILED, "converged after [s]"] {
            let row = cells(&output, name);
            assert!(is_number(row[0]) && row[1..] == ["withheld"], "{output}");
        }
        assert!(output.contains(WHY), "{output}");
    }
    let page = read(project.path(), "page.html");
    assert!(page.contains("<td>withheld</td>") && page.contains(WHY));
}

#[test]
fn the_tables_of_many_seeds_withhold_the_same_figures() {
    let project = project();
    let explore = format!("explore split.toml --seeds 0..2 --set {MODEL}");
    let stored = passing(&project, &format!("{explore} --json"));
    write(project.path(), "all.json", &stored);
    for line in [explore.as_str(), "merge all.json"] {
        let output = passing(&project, line);
        let worst = "worst side: failures of reachable members per node";
        for name in [FAILED, "converged after [s]", worst] {
            assert_eq!(cells(&output, name), ["withheld"], "{output}");
        }
        assert!(output.contains(WHY) && !output.contains("users would have noticed"));
    }

    let vary = "--vary config.preset=default,hashicorp --show converged --plot page.html";
    let output = passing(&project, &format!("sweep split.toml --seeds 0..2 {vary}"));
    assert!(is_number(cells(&output, "default")[5]), "{output}");
    assert_eq!(cells(&output, "hashicorp")[3..], ["withheld"], "{output}");
    assert!(output.contains(WHY) && read(project.path(), "page.html").contains(WHY));
}

#[test]
fn benchmarks_withhold_them_in_the_rows_of_the_model() {
    let project = project();
    for (options, case, columns) in [
        ("partition --nodes 4", "all views equal after the cut", 1),
        (
            "convergence --nodes 4 --plot p.html",
            "all views equal after the cut",
            1,
        ),
        ("membership --nodes 4 --cases split", "split", 1),
        ("faults --nodes 10 --shapes third", "third", 3),
        ("bystanders --nodes 10 --ailments calm", "calm", 2),
        (
            "healing --nodes 4 --items 5 --backlogs events --bandwidths 1000",
            "events, 4 nodes",
            9,
        ),
    ] {
        let output = passing(
            &project,
            &format!("bench {options} --seeds 1 --beside {MODEL}"),
        );
        let count = |start: &str| {
            let row = cells(&output, start).into_iter();
            row.filter(|cell| *cell == "withheld").count()
        };
        assert_eq!(count(&format!("{case}  ")), 0, "{output}");
        assert_eq!(count(&format!("{case} with {MODEL}")), columns, "{output}");
        assert!(output.contains(WHY), "{output}");
    }
    // The model has a point for the event, the join and both failures, but none for the split.
    let page = read(project.path(), "p.html");
    assert_eq!(page.matches("<title>preset=hashicorp, median: ").count(), 4);
}

#[test]
fn a_model_that_does_not_heal_fails_a_benchmark_only_by_a_stated_expectation() {
    let project = project();
    let never = "--set config.reconnect_interval=1h --set config.push_pull_interval=1h";
    let bench = format!("bench membership --nodes 4 --cases split --set {MODEL} {never}");
    assert!(!passing(&project, &bench).contains("FAILED"));

    let stated = format!("{bench} --set expect.converged_within=2m");
    let (code, output, _) = command(project.path(), &stated);
    assert!(code == Some(1) && output.contains("FAILED"), "{output}");
}

#[test]
fn the_model_is_not_judged_by_direct_messages_which_it_cannot_send() {
    let bench = format!("bench faults --nodes 10 --shapes three-zones --beside {MODEL} --json");
    let rows: Vec<Value> = serde_json::from_str(&passing(&project(), &bench)).unwrap();
    assert!(rows[0]["acked"] == 1.0, "{rows:?}");
    assert!(rows[1]["acked"].is_null(), "{rows:?}");
    assert_eq!(rows[1]["verdict"], "passed");
}
