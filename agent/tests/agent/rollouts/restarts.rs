//! Steps that restart their agent, and a roll-out that an earlier release has left unfinished.

use std::process::Command;

use super::*;

fn snapshot(site: &Site, name: &str) -> String {
    format!("-snapshot={}", site.files.path(&format!("{name}.snapshot")))
}

#[test]
fn hosts_restart_one_at_a_time_and_the_command_outlasts_the_restart_of_its_own_agent() {
    let site = Site::new();
    let snapshots = ["w1", "w2"].map(|name| snapshot(&site, name));
    let [own, other] = site.hosts([("w1", &[&snapshots[0]]), ("w2", &[&snapshots[1]])]);
    let args = "-tag=role=web -restart -drain -grace=0s -batch=100% deploy v2".split(' ');
    let args = Vec::from_iter(
        ["rollout", "-rpc-addr", &own.rpc_addr]
            .into_iter()
            .chain(args),
    );
    let mut command = Process::start(Which::Ours, &args);

    other.process.wait_for("waiting for the restart");
    crate::registration::wait_for(&site.lb, "web", "out", "is in progress");
    let ip = other.ip;
    drop(other);
    assert_eq!(site.runs(), ["w2 v2"]);
    let _other = site.host_at(ip, "w2", &[&snapshots[1]]);

    own.process.wait_for("waiting for the restart");
    let ip = own.ip;
    drop(own);
    let _own = site.host_at(ip, "w1", &[&snapshots[0]]);
    assert_eq!(command.exit_code(), Some(0), "{:#?}", command.lines());
    assert_eq!(site.runs(), ["w2 v2", "w1 v2"]);
    wait_until(&site.lb, |all| all.iter().all(|it| it["state"] == "up"));
}

#[test]
fn a_crash_during_the_step_is_not_taken_for_the_restart() {
    let site = Site::new();
    let snapshots = ["w1", "w2"].map(|name| snapshot(&site, name));
    let [first, _second] = site.hosts([("w1", &[&snapshots[0]]), ("w2", &[&snapshots[1]])]);
    let (mut command, _) = site.held(&["-restart", "-drain"]);
    let ip = first.ip;
    drop(first);
    let _first = site.host_at(ip, "w1", &[&snapshots[0]]);
    command.wait_for("w1: restarted: its agent went down before the step had ended");
    assert_eq!(command.exit_code(), Some(1));
    assert_eq!(site.runs(), ["w1 v2"]);
    crate::registration::wait_for(&site.lb, "web", "out", "has failed here");
}

#[test]
fn a_coordinator_that_has_rebooted_stores_the_result_without_its_client() {
    let site = Site::new();
    let snapshot = snapshot(&site, "w1");
    let [own] = site.hosts([("w1", &[&snapshot])]);
    let args = [
        "rollout",
        "-rpc-addr",
        &own.rpc_addr,
        "-node=w1",
        "-restart",
        "deploy",
    ];
    let command = Process::start(Which::Ours, &args);
    own.process.wait_for("waiting for the restart");
    let ip = own.ip;
    drop((command, own));
    let _own = site.host_at(ip, "w1", &[&snapshot]);
    eventually("the result", || {
        let listed = stdout(&site.lb.run(Which::Ours, "rollout", &["-list"]));
        listed
            .contains("1 of 1 succeeded")
            .then_some(())
            .ok_or(listed)
    });
}

#[test]
fn a_restart_needs_a_store_and_one_that_does_not_come_is_a_failure() {
    let site = Site::new();
    let _hosts = site.hosts([("w1", &[&snapshot(&site, "w1")]), ("w2", &[])]);
    let args = "-tag=role=web -restart -wait=2s -skip-unable deploy v2";
    let report = rollout(&site.lb, args, "failed", "failed excluded");
    assert!(
        report["hosts"][0]["detail"]
            .as_str()
            .unwrap()
            .contains("has not restarted")
    );
}

/// Version 0.1.6 was killed on all three hosts. `w1` had succeeded, `w2` was drained and waited for its check, and `w3`
/// was the coordinator and had not had its turn.
#[test]
fn a_rollout_that_0_1_6_has_left_unfinished_is_resumed() {
    const ID: &str = "0a2198c736";
    let released = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/released/05021b1-rollout"
    );
    let scratch = Scratch::new("released-rollout");
    let ips = [(); 3].map(|()| fresh_ip());
    let start = |index: usize| {
        let (name, ip) = (format!("w{}", index + 1), ips[index]);
        let directory = scratch.path(&name);
        fs::create_dir(&directory).unwrap();
        for file in fs::read_dir(format!("{released}/{name}")).unwrap() {
            let file = file.unwrap();
            fs::copy(
                file.path(),
                std::path::Path::new(&directory).join(file.file_name()),
            )
            .unwrap();
        }
        let mut snapshot = fs::read_to_string(format!("{directory}/snapshot")).unwrap();
        for (number, ip) in (1..).zip(ips) {
            snapshot = snapshot.replace(&format!(" 127.0.0.{number}:"), &format!(" {ip}:"));
        }
        scratch.write(&format!("{name}/snapshot"), &snapshot);

        // The configuration and its handler have relative paths.
        let rpc_addr = format!("{ip}:7373");
        let process = Process::of(
            Command::new(Which::Ours.program())
                .args(["agent", "-node", &name, "-config-file", "agent.json"])
                .args(["-bind", &ip.to_string(), "-rpc-addr", &rpc_addr])
                .current_dir(directory),
        );
        process.wait_for("Log data will now stream in");
        Agent {
            process,
            ip,
            rpc_addr,
        }
    };
    let hosts = [0, 1, 2].map(start);
    hosts[1].process.wait_for("of 'deploy': succeeded");
    wait_until(&hosts[0], |all| {
        all.iter().filter(|it| it["state"] == "up").count() == 3
    });

    let states = "succeeded succeeded waiting";
    rollout(&hosts[0], &format!("-status={ID}"), "interrupted", states);
    let states = "succeeded succeeded succeeded";
    rollout(&hosts[0], &format!("-resume={ID}"), "succeeded", states);
    assert_eq!(fs::read_to_string(scratch.path("runs")).unwrap(), "w3 v2\n");
    // The stored options have applied.
    hosts[2]
        .process
        .wait_for("This host is taken out of service");
}
