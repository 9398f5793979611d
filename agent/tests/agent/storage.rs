//! The store: migration, damage and a full disk.

use std::fs::{self, Permissions};
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Resource, Rlimit, prlimit};

use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, stdout};

fn ask(agent: &Agent, command: &str, args: &[&str]) -> String {
    stdout(&agent.run(Which::Ours, command, args))
}

/// Starts an agent that ignores SIGXFSZ, so that a file size limit makes writes fail as a full disk does.
fn start_for_limits(wrapper: &str, ip: Ipv4Addr, args: &[&str]) -> Agent {
    let (script, rpc_addr) = (
        format!("trap '' XFSZ; exec {wrapper} \"$@\""),
        format!("{ip}:7373"),
    );
    let mut command = Command::new("sh");
    command.args([
        "-c",
        &script,
        "sh",
        Which::Ours.program(),
        "agent",
        "-node=a",
    ]);
    command.args(["-bind", &ip.to_string(), "-rpc-addr", &rpc_addr]);
    let process = Process::of(command.args(args));
    process.wait_for("Log data will now stream in");
    Agent {
        process,
        ip,
        rpc_addr,
    }
}

fn limit_file_size(agent: &Agent, current: Option<u64>) {
    let (pid, maximum) = (Pid::from_raw(agent.process.id().cast_signed()), None);
    prlimit(pid, Resource::Fsize, Rlimit { current, maximum }).unwrap();
}

/// Returns an HTTP response.
pub(crate) fn page(agent: &Agent, path: &str) -> String {
    let (mut stream, mut page) = (TcpStream::connect((agent.ip, 7374)).unwrap(), String::new());
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", agent.ip).unwrap();
    stream.read_to_string(&mut page).unwrap();
    page
}

/// Waits until an HTTP response contains `text`.
pub(crate) fn wait_for_page(agent: &Agent, path: &str, text: &str) {
    eventually(text, || {
        let page = page(agent, path);
        page.contains(text).then_some(()).ok_or(page)
    });
}

#[test]
fn a_command_whose_change_is_not_saved_reports_it() {
    let scratch = Scratch::new("unsaved");
    let agent = start_for_limits("", fresh_ip(), &["-snapshot", &scratch.path("s")]);
    let set = |value| crate::support::stderr(&agent.run(Which::Ours, "state", &["-set", value]));
    assert_eq!(set("k=1"), "");
    limit_file_size(&agent, Some(1));
    assert!(set("k=2").contains("not saved"));
    let ban = agent.run(Which::Ours, "ban", &["intruder"]);
    assert!(
        !ban.status.success() && stdout(&ban).contains("not saved"),
        "{ban:?}"
    );
    assert!(ask(&agent, "ban", &["-list"]).contains("intruder"));
}

#[test]
fn the_files_of_da044f1_migrate_even_if_that_is_interrupted() {
    let scratch = Scratch::new("da044f1");
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/da044f1");
    for file in ["agent.json", "allowed_signers", "services.json", "snapshot"] {
        let mut text = fs::read_to_string(format!("{released}/{file}")).unwrap();
        // The configuration has relative paths.
        for name in ["snapshot", "services.json", "allowed_signers"] {
            text = text.replace(&format!(":{name:?}"), &format!(":{:?}", scratch.path(name)));
        }
        // Keep the restored members away from any agent on this machine.
        for ip in ["127.0.0.1:", "127.0.0.2:"] {
            text = text.replace(ip, &format!("{}:", fresh_ip()));
        }
        scratch.write(file, &text);
    }
    let old = ["bans", "cluster", "events", "state", "replay"].map(|it| format!("snapshot.{it}"));
    let (ip, config) = (fresh_ip(), scratch.path("agent.json"));
    // The second start finds the files again, as after a crash between a commit and their removal.
    for (files, max) in [(&old[..], "10\n"), (&old[..], "11\n"), (&[], "11\n")] {
        for file in files {
            fs::copy(format!("{released}/{file}"), scratch.path(file)).unwrap();
        }
        let mut agent = Agent::start_at(Which::Ours, ip, "n1", &["-config-file", &config]);
        for (key, value) in [
            ("config/max", max),
            ("motd", "grüß dich\n"),
            ("theirs", "yes\n"),
            ("load", "0.4\n"),
            ("gone", ""),
        ] {
            assert_eq!(ask(&agent, "state", &["-get", key]), value, "{key}");
        }
        assert!(ask(&agent, "ban", &["-list"]).contains("stray"));
        // The replay file stays as long as its time is in the future.
        for file in &old[..4] {
            assert!(!Path::new(&scratch.path(file)).exists(), "{file}");
        }
        ask(&agent, "state", &["-set", "config/max=11"]);
        agent.process.signal("TERM");
        agent.process.exit_code();
    }
    let store = fs::read(scratch.path("snapshot.store")).unwrap();
    let latest = 1_798_302_364_111_645_i64.to_le_bytes();
    assert!(store.windows(8).any(|bytes| bytes == latest));
}

#[test]
fn damaged_files_are_set_aside_and_the_agent_learns_from_its_peers() {
    let scratch = Scratch::new("damaged");
    let peer = Agent::start(Which::Ours, "peer", &["-profile=local"]);
    ask(&peer, "ban", &["stray"]);
    ask(&peer, "state", &["-set", "max=10"]);
    let files = ["snapshot.store", "snapshot.bans"];
    for file in files {
        scratch.write(file, &"\0".repeat(64));
    }
    let (snapshot, join) = (scratch.path("snapshot"), peer.ip.to_string());
    let args = ["-profile=local", "-snapshot", &snapshot, "-join", &join];
    let agent = Agent::start(Which::Ours, "a", &args);
    for file in files {
        agent.process.wait_for(&format!("{file}' is damaged"));
        let aside = fs::read(scratch.path(&format!("{file}.damaged")));
        assert_eq!(aside.unwrap(), [0; 64]);
    }
    eventually("the ban and the key", || {
        let known = ask(&agent, "ban", &["-list"]) + &ask(&agent, "state", &["-get", "max"]);
        (known.contains("stray") && known.ends_with("10\n"))
            .then_some(())
            .ok_or(known)
    });
}

#[test]
fn a_failed_write_is_reported_and_retried() {
    let scratch = Scratch::new("full-disk");
    let (ip, snapshot) = (fresh_ip(), scratch.path("snapshot"));
    let http_addr = format!("{ip}:7374");
    let args = ["-snapshot", &snapshot, "-http-addr", &http_addr];
    let mut agent = start_for_limits("", ip, &args);
    ask(&agent, "state", &["-set", "max=old", "-set", "gone=back"]);
    limit_file_size(&agent, Some(0));
    ask(&agent, "state", &["-set", "max=new", "-delete", "gone"]);
    ask(&agent, "ban", &["stray"]);
    agent.process.wait_for("cannot write store");
    wait_for_page(&agent, "/healthz", "store: cannot write store");
    wait_for_page(&agent, "/metrics", "serf_store_failing 1");
    limit_file_size(&agent, None);
    wait_for_page(&agent, "/metrics", "serf_store_failing 0");
    agent.process.signal("TERM");
    agent.process.exit_code();
    let agent = Agent::start_at(Which::Ours, ip, "a", &args);
    assert_eq!(ask(&agent, "state", &["-get", "max"]), "new\n");
    assert_eq!(ask(&agent, "state", &["-get", "gone"]), "");
    assert!(ask(&agent, "ban", &["-list"]).contains("stray"));
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn a_keyring_in_a_read_only_directory_survives_a_failed_write() {
    let scratch = Scratch::new("in-place");
    let (old, new) = ("AAAAAAAAAAAAAAAAAAAAAA==", "AQEBAQEBAQEBAQEBAQEBAQ==");
    let keyring = scratch.write("keyring", &format!("[{old:?}]"));
    let set_mode = |mode| fs::set_permissions(scratch.path(""), Permissions::from_mode(mode));
    let keys = || serde_json::from_slice::<Vec<String>>(&fs::read(&keyring).unwrap()).unwrap();
    // In a user namespace, not even root overrides permissions.
    let agent = start_for_limits("unshare --user", fresh_ip(), &["-keyring-file", &keyring]);
    set_mode(0o555).unwrap();
    for limit in [0, 10, 40] {
        limit_file_size(&agent, Some(limit));
        assert!(
            !agent
                .run(Which::Ours, "keys", &["-install", new])
                .status
                .success()
        );
        assert_eq!(keys(), [old]);
        limit_file_size(&agent, None);
        ask(&agent, "keys", &["-remove", new]);
    }
    ask(&agent, "keys", &["-install", new]);
    assert_eq!(keys(), [old, new]);
    set_mode(0o755).unwrap();
}
