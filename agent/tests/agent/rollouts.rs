//! Staged roll-outs with real agents, under failures, crashes and interruptions.

mod judging;
mod restarts;

use std::fs;
use std::net::Ipv4Addr;

use serde_json::{Value, json};
use serf_tokio::{EventFilter, Options};

use crate::containers::start;
use crate::http::ask;
use crate::registration::wait_until;
use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, stderr, stdout};

/// The step appends its host and payload to `runs`. It waits while the file `hold-HOST` exists, fails for the payload
/// `bad`, and breaks the service for `sick`.
const STEP: &str = r#"cd "$(dirname "$0")"; payload=$(cat)
echo "$SERF_SELF_NAME $payload" >>runs
while [ -e "hold-$SERF_SELF_NAME" ]; do sleep 0.1; done
echo "installing $payload for $SERF_ROLLOUT $SERF_SIGNER"
rm -f "sick-$SERF_SELF_NAME"
case $payload in bad) echo "the disk is full, $(cat secret)"; exit 3;; sick) touch "sick-$SERF_SELF_NAME";; esac
"#;

struct Site {
    files: Scratch,
    lb: Agent,
}

impl Site {
    fn new() -> Self {
        let files = Scratch::new("rollout");
        files.write("step.sh", STEP);
        files.write("runs", "");
        files.write("secret", "long-http-token");
        let lb = start("lb", &[]);
        Self { files, lb }
    }

    /// Starts a host whose check is repeated only by a roll-out.
    fn host_at(&self, ip: Ipv4Addr, name: &str, more: &[&str]) -> Agent {
        let sick = self.files.path(&format!("sick-{name}"));
        let check = json!({ "args": ["test", "!", "-e", sick], "interval": "1h" });
        let config = json!({
            "services": [{ "name": "web", "port": 80, "check": check }],
            "event_handlers": [format!("user:deploy=sh {}", self.files.path("step.sh"))],
            "tags": { "role": "web" }, "http_addr": format!("{ip}:7374"), "http_auth": "long-http-token",
        });
        let config = self
            .files
            .write(&format!("{name}.json"), &config.to_string());
        let join = format!("-join={}", self.lb.ip);
        let args = [&["-config-file", &config, &join], more].concat();
        Agent::start_at(Which::Ours, ip, name, &args)
    }

    fn hosts<const N: usize>(&self, hosts: [(&str, &[&str]); N]) -> [Agent; N] {
        let hosts = hosts.map(|(name, more)| self.host_at(fresh_ip(), name, more));
        wait_until(&self.lb, |all| {
            all.iter().filter(|it| it["state"] == "up").count() == N
        });
        hosts
    }

    fn runs(&self) -> Vec<String> {
        let runs = fs::read_to_string(self.files.path("runs")).unwrap();
        runs.lines().map(str::to_owned).collect()
    }

    /// Starts a roll-out, and returns it and its id once the step of `w1` runs and waits.
    fn held(&self, args: &[&str]) -> (Process, String) {
        self.files.write("hold-w1", "");
        let common = [
            "rollout",
            "-rpc-addr",
            &self.lb.rpc_addr,
            "-tag=role=web",
            "-grace=0s",
        ];
        let command = Process::start(Which::Ours, &[&common, args, &["deploy", "v2"]].concat());
        let line = command.wait_for("Roll-out ");
        eventually("the step", || {
            self.runs().pop().ok_or_else(|| command.lines().join("\n"))
        });
        command.wait_for("w1: running");
        (command, line[9..19].to_owned())
    }

    fn let_go(&self) {
        fs::remove_file(self.files.path("hold-w1")).unwrap();
    }
}

/// Runs the command, and checks its result and the states of its hosts.
#[track_caller]
fn rollout(agent: &Agent, args: &str, result: &str, states: &str) -> Value {
    let args = Vec::from_iter(args.split(' ').chain(["-format=json"]));
    let output = agent.run(Which::Ours, "rollout", &args);
    let context = stdout(&output) + &stderr(&output);
    let mut report: Value = serde_json::from_slice(&output.stdout).expect(&context);
    let hosts = report["hosts"].as_array().unwrap().iter();
    let found = Vec::from_iter(hosts.map(|host| host["state"].as_str().unwrap()));
    assert_eq!(
        (report["result"].as_str().unwrap(), &*found.join(" ")),
        (result, states),
        "{context}"
    );
    assert_eq!(
        output.status.success(),
        matches!(result, "succeeded" | "checked")
    );
    report["progress"] = stderr(&output).into();
    report
}

fn health(agent: &Agent) -> String {
    ask(agent, "GET", "/healthz", &[]).1
}

const DRAINED: &str = "-tag=role=web -drain -grace=0s -min=2 -batch=100%";

#[test]
fn a_bad_release_stops_at_the_canary_and_a_good_one_repairs_it_zone_by_zone() {
    let site = Site::new();
    let [a, b]: [&[&str]; 2] = [&["-tag=zone=a"], &["-tag=zone=b"]];
    let hosts = site.hosts([("w1", a), ("w2", b), ("w3", a)]);

    let report = rollout(
        &site.lb,
        &format!("{DRAINED} deploy bad"),
        "failed",
        "failed waiting waiting",
    );
    let canary = &report["hosts"][0];
    assert_eq!(
        (&canary["exit_status"], &canary["drained"]),
        (&json!(3), &json!(true))
    );
    assert!(
        canary["output"]
            .as_str()
            .unwrap()
            .ends_with("the disk is full, (hidden)\n"),
        "{canary}"
    );
    assert!(health(&hosts[0]).contains("rollout-drain: "));

    // The check's last result is from before the step, and proves nothing.
    // A short wait would also limit a drain, so no roll-out of these tests has both.
    let args = "-tag=role=web -min=2 -batch=100% -wait=8s deploy sick";
    rollout(&site.lb, args, "failed", "unhealthy waiting waiting");

    let args = format!("{DRAINED} -by=zone deploy v2");
    rollout(
        &site.lb,
        &args,
        "succeeded",
        "succeeded succeeded succeeded",
    );
    assert_eq!(
        site.runs(),
        ["w1 bad", "w1 sick", "w1 v2", "w3 v2", "w2 v2"]
    );
    assert!(!health(&hosts[0]).contains("rollout-drain"));
    site.lb.process.wait_for("asks to start the roll-out");
}

#[test]
fn members_that_cannot_take_part_and_impossible_minimums_are_named_first() {
    let site = Site::new();
    let hosts = site.hosts([("w1", &[]), ("w2", &[])]);
    let report = rollout(&site.lb, "deploy v2", "refused", "waiting waiting excluded");
    assert_eq!(
        report["hosts"][2]["detail"],
        "it has no handler for user:deploy"
    );
    rollout(
        &site.lb,
        "-node=w1 -node=w9 deploy v2",
        "refused",
        "waiting excluded",
    );
    for args in [
        "-min=2",
        "-min=wbe=1",
        "-batch=0",
        "-by=zone",
        "-tag=role=we",
    ] {
        rollout(
            &site.lb,
            &format!("-tag=role=web {args} deploy"),
            "refused",
            "",
        );
    }
    rollout(
        &site.lb,
        "-tag=role=web -dry-run deploy",
        "checked",
        "waiting waiting",
    );
    assert!(site.runs().is_empty());

    // An operator's drain counts against the minimum, and outlasts the roll-out.
    hosts[1].run(
        Which::Ours,
        "service",
        &["-out-all", "-reason=roll-out repair", "-wait"],
    );
    let args = "-skip-unable -min=1 -wait=8s deploy v2";
    rollout(&site.lb, args, "blocked", "waiting succeeded excluded");
    let args = "-node=w2 -drain -grace=0s deploy v3";
    rollout(&site.lb, args, "succeeded", "succeeded");
    crate::registration::wait_for(&site.lb, "web", "out", "roll-out repair");
    assert_eq!(site.runs(), ["w2 v2", "w2 v3"]);
}

#[test]
fn a_host_finishes_without_its_coordinator_and_another_member_resumes() {
    let mut site = Site::new();
    let hosts = site.hosts([("w1", &[]), ("w2", &[])]);
    let (mut command, id) = site.held(&["-drain"]);
    let resume = format!("-resume={id}");
    eventually("the roll-out's keys", || {
        let listed = stdout(&hosts[1].run(Which::Ours, "rollout", &["-list"]));
        listed.contains(" running").then_some(()).ok_or(listed)
    });
    rollout(&hosts[1], &resume, "refused", "");
    rollout(&hosts[1], "-node=w2 deploy v3", "refused", "");

    site.lb.process.kill();
    assert_eq!(command.exit_code(), Some(1));
    command.wait_for(&format!("serf rollout -resume {id}"));
    site.let_go();
    hosts[0]
        .process
        .wait_for("This host is taken back in service");
    rollout(&hosts[1], &resume, "succeeded", "succeeded succeeded");
    rollout(
        &hosts[1],
        &format!("-status={id}"),
        "succeeded",
        "succeeded succeeded",
    );
    assert_eq!(site.runs(), ["w1 v2", "w2 v2"]);
}

#[test]
fn an_interrupted_command_starts_no_further_host() {
    let site = Site::new();
    let hosts = site.hosts([("w1", &[]), ("w2", &[])]);
    let (mut command, id) = site.held(&["-drain"]);
    command.signal("INT");
    assert_eq!(command.exit_code(), Some(1));
    command.wait_for("These finish their turn on their own");
    site.lb.process.wait_for("interrupted: its client has gone");
    site.let_go();
    hosts[0].process.wait_for("of 'deploy': succeeded");
    rollout(
        &site.lb,
        &format!("-status={id}"),
        "interrupted",
        "succeeded waiting",
    );
}

#[test]
fn the_status_of_an_interrupted_rollout_is_no_success_although_every_host_has_succeeded() {
    let site = Site::new();
    let hosts = site.hosts([("w1", &[])]);
    let (command, id) = site.held(&["-drain"]);
    command.signal("INT");
    site.lb.process.wait_for("interrupted: its client has gone");
    site.let_go();
    hosts[0].process.wait_for("of 'deploy': succeeded");
    let status = format!("-status={id}");
    rollout(&site.lb, &status, "interrupted", "succeeded");
}

#[test]
fn a_host_that_restarts_is_reported_and_never_runs_the_step_again() {
    crate::support::concurrently([true, false], |has_snapshot| {
        let site = Site::new();
        let snapshot = format!("-snapshot={}", site.files.path("snapshot"));
        let more = &[snapshot.as_str()][..usize::from(has_snapshot)];
        let [first, _second] = site.hosts([("w1", more), ("w2", &[])]);
        let (mut command, id) = site.held(&["-drain"]);
        let ip = first.ip;
        drop(first);
        site.let_go();
        let first = site.host_at(ip, "w1", more);
        assert_eq!(command.exit_code(), Some(1));
        command.wait_for("w1: restarted");
        assert_eq!(health(&first).contains("rollout-drain"), has_snapshot);

        let mut resume = format!("-resume={id}");
        if !has_snapshot {
            rollout(&site.lb, &resume, "refused", "restarted waiting");
            resume += " -skip-unable";
        }
        rollout(&site.lb, &resume, "failed", "restarted waiting");
        resume += " -stop-after=2";
        rollout(&site.lb, &resume, "failed", "restarted succeeded");
        assert_eq!(site.runs(), ["w1 v2", "w2 v2"]);
    });
}

#[test]
fn a_host_that_is_cut_off_is_reported_and_a_step_can_time_out() {
    let site = Site::new();
    let hosts = site.hosts([("w1", &[]), ("w2", &[])]);
    let (mut command, _) = site.held(&["-wait=8s"]);
    hosts[0].process.signal("STOP");
    assert_eq!(command.exit_code(), Some(1));
    let line = command.wait_for("w1: unreachable");
    assert!(line.contains("its result is not known"), "{line}");
    command.wait_for(" -stop-after 2");
    site.let_go();

    site.files.write("hold-w2", "");
    eventually("the failure of w1", || {
        let members = site.lb.members();
        (members[1].1 == "failed")
            .then_some(())
            .ok_or(format!("{members:?}"))
    });
    let report = rollout(
        &site.lb,
        "-node=w2 -timeout=200ms deploy v3",
        "failed",
        "failed",
    );
    assert_eq!(report["hosts"][0]["detail"], "timed out after 200ms");
}

#[test]
fn a_protected_handler_needs_a_signature_and_a_read_only_token_starts_nothing() {
    let site = Site::new();
    let public = site.files.keygen("alice", "ed25519");
    site.files.keygen("bob", "ed25519");
    let signers = site.files.write("signers", &format!("alice {public}"));
    let config = json!({
        "allowed_signers": signers, "require_signature": ["user:deploy"], "signature_cluster": "test",
        "rpc_auth": "full-token", "rpc_read_auth": "read-token",
    });
    let config = site.files.write("signing.json", &config.to_string());
    let [host] = site.hosts([("w1", &["-config-file", &config])]);
    let sign = |key| {
        format!(
            "-node=w1 -cluster=test -sign={} deploy v2",
            site.files.path(key)
        )
    };
    rollout(&site.lb, "-node=w1 deploy v2", "refused", "excluded");
    rollout(&site.lb, &sign("bob"), "refused", "excluded");
    let report = rollout(&site.lb, &sign("alice"), "succeeded", "succeeded");
    let id = report["id"].as_str().unwrap();
    assert_eq!(
        report["hosts"][0]["output"],
        format!("installing v2 for {id} alice\n")
    );

    // A resumed roll-out is signed only as the operator states it.
    let resume = format!("-resume={id} {}", sign("alice"));
    for (given, instead, error) in [
        (" deploy v2", "", "needs the roll-out's name"),
        (" deploy v2", " other v2", "has another name"),
        (" deploy v2", " deploy v3", "has another payload"),
        ("-node=w1", "-node=w2", "has another -node"),
        ("-node=w1", "-node=w1 -tag=role=web", "has another -tag"),
    ] {
        let args = resume.replace(given, instead);
        let args = Vec::from_iter(args.split(' '));
        let output = site.lb.run(Which::Ours, "rollout", &args);
        let said = stdout(&output) + &stderr(&output);
        assert!(!output.status.success() && said.contains(error), "{said}");
    }
    rollout(&site.lb, &resume, "succeeded", "succeeded");

    let read = |args: &[&str]| {
        let args = [&["-rpc-auth=read-token"], args].concat();
        stdout(&host.run(Which::Ours, "rollout", &args))
    };
    eventually("the list", || {
        let listed = read(&["-list"]);
        listed.contains(id).then_some(()).ok_or(listed)
    });
    assert!(read(&["deploy", "v3"]).contains("read-only"));
    assert!(read(&["-resume", id]).contains("read-only"));
    assert_eq!(site.runs(), ["w1 v2"]);
}

#[test]
fn a_query_says_how_a_handler_has_failed() {
    let one = start(
        "one",
        &["-event-handler=query:migrate=echo a; echo the disk is full; exit 3"],
    );
    let two = start("two", &[&format!("-join={}", one.ip)]);
    one.wait_for_members(&[("one", "alive"), ("two", "alive")]);
    let said = stderr(&two.run(Which::Ours, "query", &["-timeout=30s", "migrate"]));
    assert!(
        said.contains("from one: its handler failed: exit status 3: the disk is full\n"),
        "{said}"
    );
    assert!(
        said.contains("from two: no handler produced a response"),
        "{said}"
    );
}

#[tokio::test]
async fn an_embedded_node_that_takes_requests_cannot_take_part() {
    let agent = start("a", &[]);
    let options = Options::new("node").bind(format!("{}:7946", fresh_ip()));
    let (node, _events) = serf_tokio::bind_with_events(options).await.unwrap();
    // A request that reached this subscription would time out.
    let _requests = node.subscribe([EventFilter::Requests]);
    node.join(&[agent.ip.to_string()]).await.unwrap();
    let report = tokio::task::spawn_blocking(move || {
        agent.wait_for_members(&[("a", "alive"), ("node", "alive")]);
        rollout(&agent, "-node=node deploy", "refused", "excluded")
    });
    let report = report.await.unwrap();
    let detail = report["hosts"][0]["detail"].as_str().unwrap();
    assert!(detail.contains("does not handle requests"), "{detail}");
}
