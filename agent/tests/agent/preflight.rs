//! `-check-config` and `reload` refuse the configurations that a start refuses.

use serde_json::{Value, json};

use crate::support::{Agent, Process, Scratch, Which, fresh_ip, run, stdout};

#[test]
fn a_check_and_a_reload_refuse_what_a_start_refuses() {
    let (files, ip) = (Scratch::new("preflight"), fresh_ip());
    let text = files.write("text", "{ not JSON");
    let write = |name, ip, change: &Value| {
        let mut config = json!({ "node_name": "a", "bind": ip, "rpc_addr": format!("{ip}:7373") });
        let keys = config.as_object_mut().unwrap();
        keys.extend(change.as_object().unwrap().clone());
        files.write(name, &config.to_string())
    };
    let running_ip = fresh_ip();
    let path = write("running.json", running_ip, &json!({}));
    let running = Agent {
        process: Process::start(Which::Ours, &["agent", "-config-file", &path]),
        ip: running_ip,
        rpc_addr: format!("{running_ip}:7373"),
    };
    running.process.wait_for("Log data will now stream in");
    let check = |path: &str| {
        run(
            Which::Ours,
            &["agent", "-check-config", "-config-file", path],
        )
    };
    assert!(check(&path).status.success(), "its own ports are in use");

    for change in [
        json!({ "node_name": "x".repeat(300) }),
        json!({ "tags": { "a": "x".repeat(600) } }),
        json!({ "bind": "192.0.2.1" }),
        json!({ "advertise": "0.0.0.0" }),
        json!({ "rpc_addr": "127.0.0.1" }),
        json!({ "rpc_addr": text }),
        json!({ "http_addr": format!("{ip}:7373") }),
        json!({ "dns_addr": "192.0.2.1:8600" }),
        json!({ "snapshot_path": files.path("none/s") }),
        json!({ "record": files.path("") }),
        json!({ "services_file": text }),
        json!({ "keyring_file": text }),
        json!({ "retry_join": ["a:99999"] }),
    ] {
        let path = write("changed.json", ip, &change);
        let mut start = Process::start(Which::Ours, &["agent", "-config-file", &path]);
        assert_eq!(start.exit_code(), Some(1), "{change}");
        assert_eq!(check(&path).status.code(), Some(1), "{change}");
        write("running.json", ip, &change);
        let reloaded = stdout(&running.run(Which::Ours, "reload", &[]));
        assert!(
            reloaded.contains("keeps its current"),
            "{change}: {reloaded}"
        );
    }
}

#[test]
fn any_host_may_be_in_brackets() {
    let (seed, ip) = (Agent::start(Which::Ours, "seed", &[]), fresh_ip());
    let rpc_addr = format!("-rpc-addr=[{ip}]:7373");
    let (bind, join) = (format!("-bind=[{ip}]:7946"), format!("-join=[{}]", seed.ip));
    let agent = Process::start(Which::Ours, &["agent", "-node=a", &bind, &rpc_addr, &join]);
    agent.wait_for("Join completed");
    assert!(stdout(&run(Which::Ours, &["members", &rpc_addr])).contains("seed"));
}
