//! Nothing of a handler's run outlives its timeout or its agent, and neither does its token.

use std::fs;
use std::process::Command;

use crate::support::{Agent, Scratch, Which, concurrently, eventually, fresh_ip, stdout};

/// Starts a daemon that only its ancestry ties to the run, and writes its id to the file `$0`.
const DAEMON: &str =
    r#"(env -i setsid sh -c 'echo $$ >"$0"; exec sleep 600' "$0" >/dev/null 2>&1 &)"#;

/// Returns a command that starts the daemon, and then runs `rest`.
fn with_daemon(scratch: &Scratch, rest: &str) -> String {
    let script = scratch.write("script", &format!("{DAEMON}\n{rest}\n"));
    format!("sh -c '. {script}' {}", scratch.path("pid"))
}

fn line_of(path: &str) -> String {
    eventually(path, || {
        let text = fs::read_to_string(path).unwrap_or_default();
        text.strip_suffix('\n').map(str::to_owned).ok_or(text)
    })
}

fn is_running(id: &str) -> bool {
    let stat = fs::read_to_string(format!("/proc/{id}/stat"));
    stat.is_ok_and(|stat| !stat.contains(") Z "))
}

fn send(agent: &Agent) {
    let sent = agent.run(Which::Ours, "event", &["-coalesce=false", "deploy"]);
    assert!(sent.status.success());
}

#[test]
fn a_run_ends_with_its_agent_or_before_the_next_agent_starts() {
    concurrently(["TERM", "KILL"], |signal| {
        let scratch = Scratch::new("endings");
        let handler = format!("user={}", with_daemon(&scratch, "sleep 600"));
        let name = format!("endings-{signal}-{}", std::process::id());
        let args = ["-event-handler", &handler, "-set=handler_stop_timeout=10ms"];
        let mut agent = Agent::start(Which::Ours, &name, &args);
        send(&agent);
        let daemon = line_of(&scratch.path("pid"));
        agent.process.signal(signal);
        agent.process.exit_code();
        assert_eq!(is_running(&daemon), signal == "KILL");
        let _agent = Agent::start(Which::Ours, &name, &args);
        assert!(!is_running(&daemon), "{signal}");
    });
}

#[test]
fn a_check_ends_with_its_agent() {
    let scratch = Scratch::new("endings");
    let check = serde_json::json!({ "command": with_daemon(&scratch, "sleep 600"), "timeout": "50s", "interval": "1m" });
    let service = serde_json::json!({ "name": "web", "port": 80, "check": check });
    let services = format!("-set=services={service}");
    let mut agent = Agent::spawn(Which::Ours, fresh_ip(), "a", &[&services]);
    let daemon = line_of(&scratch.path("pid"));
    agent.process.signal("TERM");
    agent.process.exit_code();
    assert!(!is_running(&daemon));
}

#[test]
fn the_server_of_a_successful_step_outlives_a_crash_and_a_stop() {
    let scratch = Scratch::new("endings");
    let handler = format!("user:deploy={}", with_daemon(&scratch, "true"));
    let name = format!("endings-server-{}", std::process::id());
    let mut agent = Agent::start(Which::Ours, &name, &["-event-handler", &handler]);
    let rolled_out = agent.run(Which::Ours, "rollout", &["deploy"]);
    assert!(rolled_out.status.success(), "{rolled_out:?}");
    let server = line_of(&scratch.path("pid"));
    agent.process.kill();
    let mut agent = Agent::start(Which::Ours, &name, &["-event-handler", &handler]);
    agent.process.signal("TERM");
    agent.process.exit_code();
    assert!(is_running(&server));
    assert!(Command::new("kill").arg(server).status().unwrap().success());
}

#[test]
fn a_token_and_its_connections_end_with_the_run() {
    let scratch = Scratch::new("endings");
    let [token, monitor, ended] = ["token", "monitor", "ended"].map(|file| scratch.path(file));
    let serf = Which::Ours.program();
    let handler = format!(
        "user=echo $SERF_SELF_RPC_AUTH >{token}; ({serf} monitor >{monitor}; echo >{ended}) >/dev/null 2>&1 & \
         until test -s {monitor}; do sleep 0.05; done"
    );
    let args = ["-event-handler", &handler, "-set=rpc_auth=full-4f1c9a7e"];
    let agent = Agent::start(Which::Ours, "a", &args);
    agent.run(
        Which::Ours,
        "event",
        &["-rpc-auth=full-4f1c9a7e", "-coalesce=false", "deploy"],
    );
    line_of(&ended);
    assert!(fs::read_to_string(&monitor).unwrap().contains("[INFO]"));
    let refused = agent.run(Which::Ours, "members", &["-rpc-auth", &line_of(&token)]);
    assert!(!refused.status.success(), "{}", stdout(&refused));
}
