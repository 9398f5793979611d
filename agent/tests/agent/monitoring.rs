//! The metrics that alerts are built on, and the version of each member.

use serde_json::Value;

use crate::containers::start;
use crate::http::{ask, get};
use crate::support::{Agent, Which, eventually, reference_is_installed, stdout};

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn wait_for_metrics(agent: &Agent, lines: &[&str]) {
    eventually("the metrics", || {
        let text = ask(agent, "GET", "/metrics", &[]).1;
        match lines.iter().find(|it| !text.contains(&format!("\n{it}"))) {
            Some(line) => Err(format!("no {line} in {text}")),
            None => Ok(()),
        }
    });
}

#[test]
fn a_failed_handler_is_counted_and_shown_until_it_succeeds() {
    let agent = start("a", &["-event-handler=user=grep -q good"]);
    let failures =
        |count| format!("serf_handler_failures_total{{script=\"grep -q good\"}} {count}");
    let warning = |shown| format!("serf_health_warning{{warning=\"handler-failed\"}} {shown}");
    wait_for_metrics(&agent, &[&failures(0), &warning(0)]);
    agent.run(Which::Ours, "event", &["first", "bad"]);
    wait_for_metrics(&agent, &[&failures(1), &warning(1)]);
    let health = ask(&agent, "GET", "/healthz", &[]).1;
    assert!(health.contains("'grep -q good'"), "{health}");
    agent.run(Which::Ours, "event", &["second", "good"]);
    wait_for_metrics(&agent, &[&failures(1), &warning(0)]);
}

#[test]
fn version_health_state_and_checks_have_metrics() {
    let check = r#"-set=services={"name": "web", "port": 80, "check": {"args": ["false"]}}"#;
    let agent = start("a", &[check, "-set=state_size_limit=5000"]);
    agent.run(Which::Ours, "state", &["-cluster", "-set=key=value"]);
    wait_for_metrics(
        &agent,
        &[
            &format!("serf_build_info{{version=\"{VERSION}\"}} 1"),
            &format!("serf_members_by_version{{version=\"{VERSION}\"}} 1"),
            "serf_start_time_seconds ",
            "serf_ready 1",
            "serf_health_reason{reason=\"alone\"} 1",
            "serf_health_reason{reason=\"doubt\"} 0",
            // The key, the value, the writer's name, and 32.
            "serf_state_bytes{scope=\"cluster\"} 41\n",
            "serf_state_limit_bytes{scope=\"local\"} 5000",
            "serf_service_check_seconds_count{id=\"web\"} 2",
            "serf_service_check_failures_total{id=\"web\"} 2",
        ],
    );
}

#[test]
fn each_member_shows_its_version_without_a_tag() {
    let agent = start("a", &[]);
    let join = format!("-join={}", agent.ip);
    let other = start("b", &[&join]);
    other.run(Which::Ours, "tags", &["-set=role=web"]);
    let mut expected = vec![VERSION, VERSION];
    let reference = reference_is_installed().then(|| Agent::start(Which::Reference, "c", &[&join]));
    expected.extend(reference.as_ref().map(|_| "probably HashiCorp"));
    let versions = |members: &Value| -> Vec<Value> {
        let members = members.as_array().unwrap().iter();
        members.map(|it| it["version"].clone()).collect()
    };
    eventually("the versions", || {
        let members = get(&agent, "/v1/members")?;
        let complete = versions(&members) == expected && members[1]["tags"]["role"] == "web";
        complete.then_some(()).ok_or(members.to_string())
    });
    let listed = agent.run(Which::Ours, "members", &["-versions", "-format=json"]);
    let listed: Value = serde_json::from_str(&stdout(&listed)).unwrap();
    assert_eq!(versions(&listed["members"]), expected);
    for flag in ["-versions", "-detailed"] {
        let text = stdout(&agent.run(Which::Ours, "members", &[flag, "-name=b"]));
        assert!(text.trim_end().ends_with(VERSION), "{text}");
    }
    if let Some(reference) = reference {
        eventually("the tags at HashiCorp's agent", || {
            let text = stdout(&reference.run(Which::Reference, "members", &["-name=b"]));
            let unchanged = text.trim_end().ends_with("alive  role=web");
            unchanged.then_some(()).ok_or(text)
        });
    }
}
