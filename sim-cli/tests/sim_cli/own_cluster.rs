//! An operator's questions about their own cluster: ready faults, `--beside` and `tune`.

use serde_json::Value;

use crate::support::{directory, serf_sim, text, write};

const CLUSTER: &str = r#"
lasts = "1m"
cluster.joined = true
member = [
    { name = "web", count = 5, tags.zone = "a" },
    { name = "<db>", count = 3, tags.zone = "b" },
]
"#;

const THEIRS: &str = "member=[{ name = 'web', count = 3, preset = 'hashicorp' }]";

/// Runs a command on the cluster, and returns its exit code, its output, and the page that it wrote.
fn ask(command: &str, args: &[&str]) -> (Option<i32>, String, String) {
    let directory = directory();
    write(directory.path(), "cluster.toml", CLUSTER);
    let args = [&[command, "cluster.toml", "--report", "page.html"], args].concat();
    let output = serf_sim(directory.path(), &args);
    let page = std::fs::read_to_string(directory.path().join("page.html"));
    let said = match output.stdout.is_empty() {
        true => text(&output.stderr),
        false => text(&output.stdout),
    };
    (output.status.code(), said, page.unwrap_or_default())
}

fn json(command: &str, args: &[&str]) -> (Option<i32>, Value) {
    let (code, said, _) = ask(command, &[args, &["--json"]].concat());
    (code, serde_json::from_str(&said).expect(&said))
}

#[test]
fn the_report_of_a_lost_zone_names_the_zone_and_its_members_as_text() {
    let (code, said, page) = ask("run", &["--fault", "lost-zone:zone=b"]);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("running nodes marked as failed: 8"), "{said}");
    assert!(page.contains("zone=b (3 nodes)") && page.contains("--fault lost-zone:zone=b"));
    assert!(page.contains("each side was a cluster of its own"));
    assert!(page.contains("&lt;db&gt;-1") && !page.contains("<db>") && !page.contains("node-1"));
}

#[test]
fn ready_faults_follow_each_other_and_can_be_changed() {
    let faults = ["--fault", "rolling-restart:web-*", "--fault", "scale-down"];
    let expect = ["--set", "expect.down_at_end=2"];
    let (code, run) = json("run", &[&faults[..], &expect].concat());
    assert_eq!(
        (code, &run["faults"]["restarts"]),
        (Some(0), &5.into()),
        "{run}"
    );

    let longer = ["--fault", "lost-zone:zone=a", "--set", "fault.0.for=5m"];
    let (_, run) = json("run", &longer);
    assert!(run["simulated"].as_f64() > Some(390.0), "{run}");
}

#[test]
fn a_ready_fault_without_its_nodes_is_refused() {
    for (fault, wanted) in [
        ("lost-zone", "lost-zone:NODES"),
        ("lost-zone:zone=c", r#""a", "b""#),
    ] {
        let (code, said, _) = ask("run", &["--fault", fault]);
        assert!(code == Some(2) && said.contains(wanted), "{said}");
    }
}

#[test]
fn a_run_is_shown_beside_the_model_of_hashicorps_agent() {
    let crash = "fault.0.crash.nodes=web-2";
    let (code, said, page) = ask(
        "run",
        &["--set", crash, "--beside", "config.preset=hashicorp"],
    );
    assert_eq!(code, Some(0), "{said}");
    let row = said
        .lines()
        .rfind(|it| it.starts_with("typical detection time"));
    let times = row
        .unwrap()
        .split_whitespace()
        .filter_map(|it| it.parse::<f64>().ok());
    assert!(
        matches!(Vec::from_iter(times)[..], [ours, theirs] if ours < theirs),
        "{said}"
    );
    assert!(page.contains("Beside config.preset=hashicorp") && page.contains("is a model"));
    assert!(
        page.contains("--beside "),
        "its command repeats both runs: {page}"
    );
}

#[test]
fn tune_recommends_the_fastest_safe_setting_whatever_the_number_of_jobs() {
    let args = [
        "--pauses",
        "3s",
        "--effort",
        "0.02",
        "--detection-times",
        "2s,8s,12s",
    ];
    let args = [&args[..], &["--set", "config.suspicion_mult=12"]].concat();
    let (code, advice) = json("tune", &[&args[..], &["--jobs", "1"]].concat());
    assert_eq!(code, Some(0), "{advice}");
    assert_eq!(advice["settings"][1]["verdict"], "unsafe", "{advice}");
    assert_eq!(advice["settings"][1]["basis"], "counted");
    assert_eq!(
        advice["agent_configuration"]["detection_time"], "8s",
        "{advice}"
    );
    assert_eq!(
        json("tune", &[&args[..], &["--jobs", "3"]].concat()).1,
        advice
    );
}

#[test]
fn tune_fails_and_recommends_nothing_if_no_setting_is_safe() {
    let (code, said, page) = ask(
        "tune",
        &[
            "--pauses",
            "2m",
            "--effort",
            "0.01",
            "--detection-times",
            "4s",
        ],
    );
    assert_eq!(code, Some(1), "{said}");
    for text in [said, page] {
        assert!(
            text.contains("No setting was shown") && !text.contains("Add this to"),
            "{text}"
        );
    }
}

#[test]
fn a_setting_that_takes_no_effect_labels_no_column() {
    for (set, beside) in [
        ("config.detection_time=5s", "config.probe_interval=3s"),
        ("config.preset=hashicorp", "config.detection_time=5s"),
        (THEIRS, "config.detection_time=5s"),
        (THEIRS, "config.preset=default"),
        (
            "variant.0={ nodes = 'all', config.probe_interval = '2s' }",
            "config.probe_interval=3s",
        ),
        (
            "variant.0={ nodes = 'all', preset = 'hashicorp' }",
            "config.detection_time=5s",
        ),
    ] {
        let (code, said, _) = ask("run", &["--set", set, "--beside", beside]);
        assert!(
            code == Some(2) && said.contains("would have no effect"),
            "{said}"
        );
    }
}

#[test]
fn tune_tries_a_fault_that_is_too_rare_to_occur() {
    let rare = "fault.0={ partition.side = '1..', recur = { every = '7d', lasts = '1m' } }";
    let (code, advice) = json(
        "tune",
        &[
            "--set",
            rare,
            "--effort",
            "0.01",
            "--detection-times",
            "10s",
        ],
    );
    assert_eq!(
        (code, &advice["settings"][1]["verdict"]),
        (Some(1), &"unsafe".into()),
        "{advice}"
    );
}

#[test]
fn tune_calls_nothing_safe_that_it_has_not_examined() {
    for (set, wanted) in [
        (
            "fault.0={ for = '50s', partition.side = 1 }",
            "how often these faults occur",
        ),
        (
            "network.burst={ every = '30d', lasts = '5m', loss = 1 }",
            "too rare",
        ),
        (THEIRS, "do not hold for"),
    ] {
        let (code, said, page) = ask(
            "tune",
            &[
                "--set",
                set,
                "--effort",
                "0.001",
                "--detection-times",
                "10s",
            ],
        );
        assert!(code == Some(1) && page.contains(wanted), "{said}");
    }
}

#[test]
fn tune_gives_its_detection_time_to_variants_too() {
    let variant = "variant=[{ nodes = 'all', detection_time = '20s' }]";
    let (_, advice) = json(
        "tune",
        &[
            "--set",
            variant,
            "--effort",
            "0.001",
            "--detection-times",
            "4s",
        ],
    );
    let seconds = advice["settings"][1]["detects_in"].as_f64().unwrap();
    assert!(seconds < 10.0, "{advice}");
}

#[test]
fn a_sweep_warns_of_values_that_take_no_effect() {
    let line = "sweep calm --nodes 3 --seeds 0..1 --set config.detection_time=5s \
                --vary config.suspicion_mult=20,30";
    let output = serf_sim(directory().path(), &Vec::from_iter(line.split(' ')));
    let said = text(&output.stderr);
    assert!(said.contains("suspicion_mult=30 has no effect"), "{said}");
}
