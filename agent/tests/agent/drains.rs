//! Drains of instances and hosts, and waiting for the cluster to apply them.

use std::fs::read_to_string;

use serde_json::json;

use crate::registration::{service, start, wait_for};
use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, stderr, stdout};

#[test]
fn a_drain_waits_until_every_template_is_installed() {
    let scratch = Scratch::new("drain-wait");
    let instance = |id| json!({ "name": "web", "id": id, "port": 80 });
    let config = json!({ "services": [instance("blue"), instance("green")] });
    let web = start(&scratch, fresh_ip(), &config);
    let [file, loaded, broken] = ["file", "loaded", "broken"].map(|it| scratch.path(it));
    let source = "{% for s in services.web | default([]) %}{{ s.id }} {% endfor %}";
    let config = json!({ "templates": [{
        "source": scratch.write("source", source), "destination": file, "wait": "200ms",
        "command": format!("test ! -e {broken} && cp {file} {loaded}"),
    }] });
    let config = scratch.write("lb.json", &config.to_string());
    let join = format!("-join={}", web.ip);
    let _lb = Agent::start(Which::Ours, "lb", &[&join, "-config-file", &config]);
    web.wait_for_members(&[("a", "alive"), ("lb", "alive")]);

    for (args, listed) in [("-out green", "blue "), ("-in green", "blue green ")] {
        let said = service(&web, &format!("{args} -wait"));
        assert!(said.ends_with("Applied by 2 live member(s)\n"), "{said}");
        assert_eq!(read_to_string(&loaded).unwrap(), listed);
    }

    scratch.write("broken", "");
    let output = web.run(
        Which::Ours,
        "service",
        &["-out-all", "-wait", "-timeout=3s"],
    );
    assert_eq!(output.status.code(), Some(1));
    assert!(stdout(&output).ends_with(" lb\n"), "{}", stdout(&output));
    std::fs::remove_file(&broken).unwrap();
    service(&web, "-out-all -wait");
    assert_eq!(read_to_string(&loaded).unwrap(), "");
}

#[serf_test_macros::needs(reference)]
#[test]
fn a_drain_names_the_members_that_cannot_confirm_it() {
    let ours = Agent::start(Which::Ours, "a", &["-tag=svc:web=80"]);
    let theirs = Agent::start(Which::Reference, "old", &["-join", &ours.ip.to_string()]);
    ours.wait_for_members(&[("a", "alive"), ("old", "alive")]);
    let output = ours.run(Which::Ours, "service", &["-out-all", "-wait"]);
    assert!(output.status.success(), "{}", stdout(&output));
    assert!(stderr(&output).ends_with(": old\n"), "{}", stderr(&output));
    wait_for(&theirs, "web", "out", "");
}

#[test]
fn a_drain_names_a_member_that_fails_during_the_wait() {
    let config = json!({ "detection_time": "8s" });
    let ours = start(&Scratch::new("drain-failure"), fresh_ip(), &config);
    let other = Agent::start(Which::Ours, "b", &["-join", &ours.ip.to_string()]);
    ours.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    other.process.signal("STOP");
    let output = ours.run(Which::Ours, "service", &["-out-all", "-wait"]);
    assert!(output.status.success(), "{}", stdout(&output));
    assert!(stderr(&output).ends_with("failed before they confirmed the change: b\n"));
}

#[test]
fn a_drained_host_stays_out_after_a_restart_with_later_instances() {
    let (scratch, ip) = (Scratch::new("drain-host"), fresh_ip());
    let config = json!({
        "services": [{ "name": "web", "port": 80 }], "tags": { "svc:db": "5432" },
        "services_file": scratch.path("services.json"),
    });
    let agent = start(&scratch, ip, &config);
    let said = service(&agent, "-out-all -reason kernel");
    assert_eq!(said, "This host is taken out of service\n");
    drop(agent);

    let agent = start(&scratch, ip, &config);
    let other = Agent::start(Which::Ours, "b", &["-join", &ip.to_string()]);
    service(&agent, "-add node_exporter -id jobs/1 -port 9100");
    for (id, reason) in [("web", "kernel"), ("jobs/1", "kernel"), ("db", "")] {
        wait_for(&other, id, "out", reason);
    }
    service(&agent, "-in-all");
    eventually("all instances", || {
        let listed = service(&other, "-detailed");
        (listed.matches(" up ").count() == 3)
            .then_some(())
            .ok_or(listed)
    });
}
