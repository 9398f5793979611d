//! Bans, and the procedure for a compromised machine in docs/guides/operating/security.md.

use std::fs;

use serde_json::json;

use crate::support::{Agent, Scratch, Which, eventually, run, stderr, stdout};

fn serf(agent: &Agent, command: &str, args: &[&str]) -> String {
    let output = agent.run(Which::Ours, command, args);
    assert!(output.status.success(), "{output:?}");
    stdout(&output)
}

fn wait_for_alive(agent: &Agent, names: &[&str]) {
    let alive: Vec<_> = names.iter().map(|name| (*name, "alive")).collect();
    agent.wait_for_members(&alive);
}

fn wait_for_bans(agent: &Agent, expected: &[&str]) {
    eventually("the bans", || {
        let list = serf(agent, "ban", &["-list"]);
        let names: Vec<_> = list
            .lines()
            .filter_map(|line| line.split('\t').next())
            .collect();
        (names == expected).then_some(()).ok_or(list.clone())
    });
}

fn failed_join(agent: &Agent, seed: &Agent) -> String {
    let output = agent.run(Which::Ours, "join", &[&seed.ip.to_string()]);
    assert!(!output.status.success(), "{output:?}");
    stdout(&output)
}

fn keygen() -> String {
    stdout(&run(Which::Ours, &["keygen"])).trim().to_owned()
}

#[test]
fn a_compromised_machine_never_gets_the_new_key_and_the_others_lose_no_event() {
    let files = Scratch::new("eviction");
    let read = |file: &str| fs::read_to_string(files.path(file)).unwrap_or_default();
    let (old, new) = (keygen(), keygen());
    let start = |name: &str| {
        let keys = files.write(name, &json!([old]).to_string());
        let handler = format!("user=cat >> {keys}.events");
        Agent::start(
            Which::Ours,
            name,
            &["-keyring-file", &keys, "-event-handler", &handler],
        )
    };
    let names = ["a", "b", "c"];
    let (agents, evicted) = (names.map(start), start("x"));
    let [a, b, c] = &agents;
    for agent in [b, c, &evicted] {
        serf(agent, "join", &[&a.ip.to_string()]);
    }
    for agent in &agents {
        wait_for_alive(agent, &["a", "b", "c", "x"]);
    }

    // There is no firewall here: the evicted agent keeps running and reaches the others.
    serf(a, "ban", &["x"]);
    agents
        .iter()
        .for_each(|agent| wait_for_alive(agent, &names));
    serf(&evicted, "event", &["-coalesce=false", "tick", "99"]);
    let mut sent = 0;
    for (round, keys) in (1..).zip([json!([old, new]), json!([new, old]), json!([new])]) {
        for (name, agent) in names.iter().zip(&agents) {
            files.write(name, &keys.to_string());
            agent.process.signal("HUP");
            eventually("the reload", || {
                let log = agent.process.lines().join("\n");
                (log.matches("Reloaded the keyring").count() == round)
                    .then_some(())
                    .ok_or(log)
            });
            serf(
                agent,
                "event",
                &["-coalesce=false", "tick", &sent.to_string()],
            );
            sent += 1;
        }
        if round == 1 {
            let listed = evicted.run(Which::Ours, "keys", &["-list"]);
            assert!(!stdout(&listed).contains(&new));
        }
    }

    let listed = eventually("the keys", || {
        let output = a.run(Which::Ours, "keys", &["-list"]);
        output
            .status
            .success()
            .then(|| stdout(&output))
            .ok_or(stdout(&output))
    });
    assert!(listed.contains(&new) && !listed.contains(&old), "{listed}");
    failed_join(&evicted, a);
    failed_join(&start("renamed"), a);
    assert_eq!(read("x"), json!([old]).to_string());
    assert_eq!(read("x.events"), "99\n");
    for (name, agent) in names.iter().zip(&agents) {
        eventually("every event, once", || {
            let text = read(&format!("{name}.events"));
            let mut seen: Vec<u32> = text.lines().flat_map(str::parse).collect();
            seen.sort_unstable();
            seen.into_iter().eq(0..sent).then_some(()).ok_or(text)
        });
        assert_eq!(read(name), json!([new]).to_string(), "not rewritten");
        assert!(!agent.process.lines().concat().contains("EventMemberFailed"));
    }
}

#[test]
fn sighup_keeps_the_keys_if_the_file_is_unchanged_or_invalid() {
    let files = Scratch::new("keyring-reload");
    let (old, new) = (keygen(), keygen());
    let path = files.write("keys", &json!([old]).to_string());
    let agent = Agent::start(Which::Ours, "a", &["-keyring-file", &path]);
    serf(&agent, "keys", &["-install", &new]);
    agent.process.signal("HUP");
    agent.process.wait_for("Nothing has changed");
    files.write("keys", "[]");
    agent.process.signal("HUP");
    agent.process.wait_for("Keeping the current keys");
    let listed = serf(&agent, "keys", &["-list"]);
    assert!(listed.contains(&old) && listed.contains(&new), "{listed}");
}

#[test]
fn a_ban_outlives_its_issuer_and_a_restart_reaches_late_joiners_and_can_be_lifted() {
    let files = Scratch::new("bans");
    let snapshot = ["-snapshot", &files.path("snapshot")];
    let b = Agent::start(Which::Ours, "b", &snapshot);
    let join = ["-join", &b.ip.to_string()];
    let stray = Agent::start(Which::Ours, "stray", &join);
    let a = Agent::start(Which::Ours, "a", &join);
    assert!(stdout(&a.run(Which::Ours, "ban", &["a"])).contains("is this agent"));
    serf(&a, "ban", &["stray"]);
    wait_for_bans(&b, &["stray"]);
    b.process.wait_for("Received event: member-leave");

    let ip = b.ip;
    drop((a, b));
    let b = Agent::start_at(Which::Ours, ip, "b", &snapshot);
    assert!(failed_join(&stray, &b).contains("banned"));
    let late = Agent::start(Which::Ours, "late", &join);
    wait_for_bans(&late, &["stray"]);
    assert!(failed_join(&stray, &late).contains("banned"));

    serf(&late, "ban", &["-lift", "stray"]);
    wait_for_bans(&b, &[]);
    serf(&stray, "join", &[join[1]]);
    let warned = b.run(Which::Ours, "force-leave", &["stray"]);
    assert!(warned.status.success() && warned.stdout.is_empty());
    assert!(stderr(&warned).contains("still running"), "{warned:?}");
}

#[serf_test_macros::needs(reference)]
#[test]
fn hashicorps_agent_can_be_banned_but_enforces_no_ban() {
    let key = format!("-encrypt={}", keygen());
    let ours = Agent::start(Which::Ours, "ours", &[&key]);
    let theirs = Agent::start(
        Which::Reference,
        "theirs",
        &[&key, "-join", &ours.ip.to_string()],
    );
    let warning = stderr(&ours.run(Which::Ours, "ban", &["other"]));
    assert!(warning.contains("will not enforce"), "{warning}");
    serf(&ours, "ban", &["theirs"]);
    assert!(failed_join(&theirs, &ours).contains("banned"));
    wait_for_alive(&ours, &["ours"]);
}

#[test]
fn an_agent_that_was_down_during_a_ban_lets_nothing_in() {
    let files = Scratch::new("ban-while-down");
    let a = Agent::start(Which::Ours, "a", &[]);
    let (seed, snapshot) = (a.ip.to_string(), files.path("snapshot"));
    let mut b = Agent::start(Which::Ours, "b", &["-join", &seed, "-snapshot", &snapshot]);
    let stray = Agent::start(Which::Ours, "stray", &["-join", &seed]);
    let wait_for_value = |agent: &Agent, text: &str| {
        eventually("the value", || {
            let found = stdout(&agent.run(Which::Ours, "state", &["-get", "max"]));
            (found.trim() == text).then_some(()).ok_or(found)
        });
    };
    serf(&a, "state", &["-set", "max=ours"]);
    wait_for_value(&stray, "ours");
    wait_for_alive(&b, &["a", "b", "stray"]);
    b.process.signal("TERM");
    b.process.exit_code();

    serf(&a, "ban", &["stray"]);
    serf(&stray, "state", &["-set", "max=stray"]);
    serf(&stray, "event", &["-coalesce=false", "from-stray"]);
    let b = Agent::start_at(Which::Ours, b.ip, "b", &["-snapshot", &snapshot]);
    wait_for_bans(&b, &["stray"]);
    wait_for_value(&b, "ours");
    serf(&b, "event", &["-coalesce=false", "from-b"]);
    a.process.wait_for("user-event: from-b");
    wait_for_value(&a, "ours");
    assert!(!a.process.lines().join("\n").contains("from-stray"));
}

#[test]
fn a_banned_agent_names_its_ban_until_that_is_lifted() {
    let a = crate::containers::start("a", &[]);
    serf(&a, "ban", &["x"]);
    let x = crate::containers::start("x", &[&format!("-retry-join={}", a.ip)]);
    for path in ["/healthz", "/readyz"] {
        crate::storage::wait_for_page(&x, path, "banned: ");
    }
    let explained = stdout(&x.run(Which::Ours, "reachability", &["-explain"]));
    assert!(explained.starts_with("This agent is banned"), "{explained}");
    serf(&a, "ban", &["-lift", "x"]);
    for path in ["/healthz", "/readyz"] {
        crate::containers::wait_for_status(&x, path, 200);
    }
}
