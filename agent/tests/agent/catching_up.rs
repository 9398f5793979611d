//! An agent that has just started reports neither less nor worse than its cluster knows.

use std::fs;

use serde_json::json;

use crate::storage::{page, wait_for_page};
use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, stderr, stdout};
use crate::templates::follower;

#[test]
fn an_export_fails_until_the_agent_has_caught_up() {
    let seed_ip = fresh_ip();
    let join = format!("-retry-join={seed_ip}");
    let new = Agent::start(Which::Ours, "new", &[&join, "-retry-interval=1s"]);
    let export = |agent: &Agent| agent.run(Which::Ours, "state", &["-export"]);
    let refused = export(&new);
    assert!(!refused.status.success() && stdout(&refused).is_empty());
    assert!(stderr(&refused).contains("has not joined"), "{refused:?}");
    let listed = new.run(Which::Ours, "service", &[]);
    assert!(stderr(&listed).contains("may be incomplete"), "{listed:?}");

    let seed = Agent::start_at(Which::Ours, seed_ip, "seed", &[]);
    seed.run(Which::Ours, "state", &["-set", "k=v"]);
    eventually("the export", || {
        let exported = stdout(&export(&new));
        exported.contains("\"k\"").then_some(()).ok_or(exported)
    });
}

#[test]
fn a_cluster_of_one_exports_its_keys_but_not_their_absence() {
    let agent = Agent::start(Which::Ours, "a", &[]);
    let export = || agent.run(Which::Ours, "state", &["-export"]);
    assert!(!export().status.success());
    agent.run(Which::Ours, "state", &["-set", "k=v"]);
    assert!(export().status.success());
}

#[test]
fn the_members_of_a_snapshot_raise_no_alarm_before_the_agent_has_met_its_cluster() {
    let (scratch, ip) = (Scratch::new("no-alarm"), fresh_ip());
    let snapshot = scratch.write("s", &format!("alive: peer {}:7946\n", fresh_ip()));
    let args = ["-snapshot", &snapshot, &format!("-http-addr={ip}:7374")];
    let agent = Agent::start_at(Which::Ours, ip, "a", &args);
    let metrics = page(&agent, "/metrics");
    assert!(metrics.contains("serf_members_alive 1"), "{metrics}");
    for alarm in ["serf_member_up", "serf_members_failed"] {
        assert!(!metrics.contains(alarm), "{metrics}");
    }
}

#[test]
fn a_dead_host_stays_a_target_across_a_restart_until_it_is_forced_to_leave() {
    crate::support::concurrently([true, false], |leaves| {
        let (scratch, ip) = (Scratch::new("dead-target"), fresh_ip());
        let seed = Agent::start(Which::Ours, "seed", &["-profile=local"]);
        let start = |ip, name: &str, mut config: serde_json::Value| {
            config["profile"] = "local".into();
            config["start_join"] = json!([seed.ip]);
            let config = scratch.write(name, &config.to_string());
            Agent::start_at(Which::Ours, ip, name, &["-config-file", &config])
        };
        let config = json!({
            "http_addr": format!("{ip}:7374"),
            "snapshot_path": scratch.path("s"),
            "leave_on_terminate": leaves,
        });
        let _other = start(fresh_ip(), "other", json!({}));
        let mut monitor = start(ip, "monitor", config.clone());
        let service = json!({ "name": "pg", "id": "primary", "port": 5432 });
        let db = start(fresh_ip(), "db", json!({ "services": [service] }));
        let (targets, alarm) = ("/v1/targets?service=pg", "instances_up{service=\"pg\"} 0");
        wait_for_page(&monitor, targets, "primary");
        drop(db);
        wait_for_page(&monitor, "/metrics", alarm);
        monitor.process.signal("TERM");
        monitor.process.exit_code();

        let monitor = start(ip, "monitor", config);
        wait_for_page(&monitor, "/metrics", alarm);
        assert!(page(&monitor, targets).contains("primary"));
        seed.run(Which::Ours, "force-leave", &["db"]);
        wait_for_page(&monitor, targets, "[]");
    });
}

#[test]
fn an_unjoined_agent_writes_nothing_and_an_isolated_one_keeps_its_backends() {
    let scratch = Scratch::new("harmless");
    let http = fresh_ip();
    let http = format!("{http}:8080");
    let list = scratch.write("list", "from before\n");
    // It offers the service itself, but waits for the cluster that it is to join.
    let seed = format!("-retry-join={}", fresh_ip());
    let args = [&seed, "-tag", "svc:web=80", "-http-addr", &http];
    let lb = follower(&scratch, &json!({}), &args);
    lb.run(Which::Ours, "tags", &["-set", "x=1"]);
    let tried = scratch.write("try.j2", "{{ node.tags.x }}");
    eventually("the view of the change", || {
        let output = stdout(&lb.run(Which::Ours, "render", &[&tried]));
        (output == "1").then_some(()).ok_or(output)
    });
    assert_eq!(fs::read_to_string(&list).unwrap(), "from before\n");

    let join = lb.ip.to_string();
    let args = ["-profile=local", "-tag", "svc:web=8080", "-join", &join];
    let mut all = ["a", "b", "c"].map(|name| Agent::start(Which::Ours, name, &args));
    // The services outlive their agents.
    let listen = |agent: &Agent| std::net::TcpListener::bind((agent.ip, 8080)).unwrap();
    let _services = all.each_ref().map(listen);
    let full = || fs::read_to_string(&list).unwrap().lines().count() == 4;
    eventually("all services", || {
        full().then_some(()).ok_or("not yet".to_owned())
    });
    for agent in &mut all {
        agent.process.kill();
    }
    lb.wait_for_members(&[
        ("a", "failed"),
        ("b", "failed"),
        ("c", "failed"),
        ("lb", "alive"),
    ]);
    lb.process
        .wait_for("of 3 other members failed or fell silent at once");
    eventually("all services again", || {
        full().then_some(()).ok_or("not yet".to_owned())
    });
    let health = eventually("the health", || {
        let mut stream = std::net::TcpStream::connect(&http).map_err(|e| e.to_string())?;
        std::io::Write::write_all(&mut stream, b"GET /healthz HTTP/1.0\r\n\r\n").unwrap();
        std::io::read_to_string(stream).map_err(|e| e.to_string())
    });
    assert!(
        health.contains("503") && health.contains("doubt: "),
        "{health}"
    );
    // An operator knows better.
    for name in ["a", "b", "c"] {
        lb.run(Which::Ours, "force-leave", &[name]);
    }
    eventually("what is left", || {
        let list = fs::read_to_string(&list).unwrap();
        (list.lines().count() == 1).then_some(()).ok_or(list)
    });
}
