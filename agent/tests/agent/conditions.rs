//! Lasting problems appear alike in `/healthz`, the metrics, the log and `serf why`.

use std::net::TcpListener;

use crate::containers::{start, wait_for_status};
use crate::http::{ask, get};
use crate::support::{Agent, Which, eventually, stdout};

/// Waits until the agent reports a condition about a member everywhere. It stays ready meanwhile.
pub(crate) fn wait_for_condition(agent: &Agent, code: &str, member: &str) {
    agent.process.wait_for(&format!("[WARN] agent: {code}: "));
    assert!(ask(agent, "GET", "/healthz", &[]).1.contains(code));
    assert!(
        ask(agent, "GET", "/metrics", &[])
            .1
            .contains(&format!("\"{code}\"}} 1"))
    );
    assert!(stdout(&agent.run(Which::Ours, "why", &[member])).contains(code));
    let why = ask(agent, "GET", &format!("/v1/why?node={member}"), &[]).1;
    assert!(why.contains(code), "{why}");
    assert_eq!(ask(agent, "GET", "/readyz", &[]).0, 200);
}

pub(crate) fn wait_for_end(agent: &Agent, code: &str) {
    eventually(code, || match ask(agent, "GET", "/healthz", &[]).1 {
        body if body.contains(code) => Err(body),
        _ => Ok(()),
    });
}

#[test]
fn a_minority_says_that_it_cannot_tell_who_has_failed() {
    let a = start("a", &["-set=doubt_below=0"]);
    let join = format!("-join={}", a.ip);
    let _b = start("b", &[&join]);
    let others = ["c", "d", "e"].map(|name| start(name, &[&join]));
    a.wait_for_members(&["a", "b", "c", "d", "e"].map(|name| (name, "alive")));
    eventually("a healthy cluster", || {
        let output = a.run(Which::Ours, "reachability", &["-explain"]);
        let text = stdout(&output);
        let is_clear = output.status.success() && text.starts_with("All 5 members answer, and");
        is_clear.then_some(()).ok_or(text)
    });
    drop(others);
    wait_for_condition(&a, "minority", "c");
    let explained = a.run(Which::Ours, "reachability", &["-explain"]);
    assert_eq!(explained.status.code(), Some(1));
    let page = ask(&a, "GET", "/v1/reachability", &[]).1;
    for text in [stdout(&explained), page] {
        assert!(text.contains("reaches only 2 of 5 members"), "{text}");
        assert!(text.contains("cannot tell"), "{text}");
    }
    assert_eq!(ask(&a, "GET", "/healthz", &[]).0, 503);
    a.run(Which::Ours, "force-leave", &["c"]);
    wait_for_status(&a, "/healthz", 200);
    assert!(ask(&a, "GET", "/healthz", &[]).1.contains("even-split"));
    a.run(Which::Ours, "force-leave", &["d"]);
    wait_for_end(&a, "even-split");
}

#[test]
fn an_agent_that_is_slow_says_so_in_its_explanation() {
    let agent = start("a", &["-set=detection_time=10m"]);
    let peer = start("b", &[&format!("-join={}", agent.ip)]);
    agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    peer.process.signal("STOP");
    eventually("the explanation", || {
        let text = ask(&agent, "GET", "/v1/reachability", &[]).1;
        let is_told = text.contains("probes were late or unanswered");
        is_told.then_some(()).ok_or(text)
    });
    assert!(ask(&agent, "GET", "/healthz", &[]).1.contains("slow: "));
}

#[test]
fn a_balancer_lists_only_the_live_backends_that_it_can_connect_to() {
    let lb = start("lb", &["-set=verify_backends=true"]);
    let join = format!("-join={}", lb.ip);
    let [near, far] = ["near", "far"].map(|name| start(name, &[&join, "-tag=svc:web=8080"]));
    let _near = TcpListener::bind((near.ip, 8080)).unwrap();
    let listed = |agent| {
        get(agent, "/v1/services?state=up")
            .unwrap()
            .as_array()
            .unwrap()
            .len()
    };
    eventually("the service is used", || {
        let is_verified = get(&lb, "/v1/services?name=web&state=down")?[0]["node"] == "far";
        is_verified.then_some(()).ok_or_else(String::new)
    });
    wait_for_condition(&lb, "unreachable-backends", "far");
    assert_eq!((listed(&lb), listed(&near)), (1, 2));
    let _far = TcpListener::bind((far.ip, 8080)).unwrap();
    wait_for_end(&lb, "unreachable-backends");
    assert_eq!(listed(&lb), 2);
}

#[test]
fn a_member_that_keeps_stalling_is_named_everywhere() {
    let patient = "-set=detection_time=10m";
    let a = start("a", &[patient]);
    let join = format!("-join={}", a.ip);
    let [_b, c] = ["b", "c"].map(|name| start(name, &[patient, &join]));
    // The pauses are the fault, and not a wait for anything.
    let script = format!(
        "while kill -STOP {0}; do sleep 2.5; kill -CONT {0}; sleep 0.3; done",
        c.process.id()
    );
    let _stalls =
        crate::support::Process::of(std::process::Command::new("sh").args(["-c", &script]));
    a.process.wait_for("Suspect c has failed");
    wait_for_condition(&a, "slow-members", "c");
    let metrics = ask(&a, "GET", "/metrics", &[]).1;
    assert!(metrics.contains("serf_member_slow{member=\"c\"} 1"));
    eventually("the explanation", || {
        let troubles = get(&a, "/v1/reachability")?["troubles"].to_string();
        let is_named = troubles.contains("\"stalling\"") && troubles.contains("\"c\"");
        is_named.then_some(()).ok_or(troubles)
    });
}

#[test]
fn a_member_with_another_key_is_not_called_down() {
    let [old, new] = ["AAAAAAAAAAAAAAAAAAAAAA==", "BBBBBBBBBBBBBBBBBBBBBA=="];
    let key = format!("-encrypt={old}");
    let a = start("a", &[&key]);
    let join = format!("-join={}", a.ip);
    let _b = start("b", &[&key, &join]);
    let files = crate::support::Scratch::new("other-key");
    let keyring = files.write("keyring", &format!("[{old:?}]"));
    let c = start("c", &["-keyring-file", &keyring, &join]);
    a.wait_for_members(&["a", "b", "c"].map(|name| (name, "alive")));
    files.write("keyring", &format!("[{new:?}]"));
    assert!(c.run(Which::Ours, "reload", &[]).status.success());
    wait_for_condition(&a, "wrong-key", "c");
    a.wait_for_members(&[("a", "alive"), ("b", "alive"), ("c", "failed")]);
    let text = stdout(&a.run(Which::Ours, "reachability", &["-explain"]));
    assert!(text.starts_with("The gossip key of c differs"), "{text}");
    assert!(!text.contains("down or cut off"), "{text}");
}
