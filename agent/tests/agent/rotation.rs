//! `serf keys -rotate`.

use std::fs::File;
use std::time::{Duration, SystemTime};

use crate::support::{
    Agent, Scratch, Which, eventually, fresh_ip, reference_is_installed, stderr, stdout,
};

const OLD: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// An agent with a directory of its own for its keyring file.
struct Host {
    agent: Agent,
    scratch: Scratch,
}

impl Host {
    fn start(which: Which, name: &str, seed: Option<&Self>) -> Self {
        let scratch = Scratch::new("rotate");
        let file = scratch.write("keyring", &format!("[\"{OLD}\"]"));
        let join = seed.map(|it| format!("-join={}", it.agent.ip));
        let mut args = vec!["-keyring-file", &file];
        args.extend(join.as_deref());
        let agent = Agent::start(which, name, &args);
        Self { agent, scratch }
    }

    fn keys(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.scratch.path("keyring")).unwrap();
        serde_json::from_str(&text).unwrap()
    }

    fn try_rotate(&self) -> Result<String, String> {
        let output = self.agent.run(Which::Ours, "keys", &["-rotate"]);
        let text = stdout(&output) + &stderr(&output);
        if output.status.success() {
            Ok(text)
        } else {
            Err(text)
        }
    }

    /// On a loaded machine, a member may answer too late.
    fn rotate(&self) -> String {
        eventually("a rotation", || self.try_rotate())
    }

    fn age_keyring(&self) {
        let file = File::open(self.scratch.path("keyring")).unwrap();
        let last_week = SystemTime::now() - Duration::from_secs(7 * 24 * 3600);
        file.set_modified(last_week).unwrap();
    }
}

#[test]
fn all_members_end_with_one_new_key_that_is_never_printed() {
    let a = Host::start(Which::Ours, "a", None);
    let which = if reference_is_installed() {
        Which::Reference
    } else {
        Which::Ours
    };
    let b = Host::start(which, "b", Some(&a));
    a.agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    let text = a.rotate();
    let keys = a.keys();
    assert!(keys.len() == 1 && keys[0] != OLD && b.keys() == keys);
    assert!(!(text + &a.agent.process.lines().concat()).contains(&keys[0]));
}

#[test]
fn a_member_that_is_down_can_return_and_gets_the_next_key() {
    let a = Host::start(Which::Ours, "a", None);
    let mut b = Host::start(Which::Ours, "b", Some(&a));
    a.agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    b.agent.run(Which::Ours, "leave", &[]);
    b.agent.process.exit_code();
    a.agent.wait_for_members(&[("a", "alive"), ("b", "left")]);
    for count in [2, 3] {
        assert!(a.rotate().contains("absent: b"));
        assert_eq!(a.keys().len(), count);
    }

    let (file, join) = (b.scratch.path("keyring"), a.agent.ip.to_string());
    let args = ["-keyring-file", &file, "-join", &join];
    b.agent = Agent::start_at(Which::Ours, b.agent.ip, "b", &args);
    a.agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    a.rotate();
    assert!(a.keys().len() == 1 && b.keys() == a.keys());
}

#[test]
fn old_keys_do_not_accumulate_while_some_member_is_always_down() {
    let a = Host::start(Which::Ours, "a", None);
    let b = Host::start(Which::Ours, "b", Some(&a));
    b.agent.run(Which::Ours, "leave", &[]);
    a.agent.wait_for_members(&[("a", "alive"), ("b", "left")]);
    for _ in 0..3 {
        let previous = a.keys().remove(0);
        a.age_keyring();
        a.rotate();
        assert_eq!(a.keys()[1..], [previous]);
    }
}

#[test]
fn nothing_changes_if_a_member_cannot_save_the_key() {
    let a = Host::start(Which::Ours, "a", None);
    let b = Host::start(Which::Ours, "b", Some(&a));
    a.agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    drop(b.scratch);
    eventually("the refusal", || {
        let text = a.try_rotate().unwrap_err();
        let named = text.contains("did not install the new key: b (");
        named.then_some(()).ok_or(text)
    });
    assert_eq!(a.keys(), [OLD]);
}

#[test]
fn an_agent_that_has_not_reached_its_seeds_does_not_rotate() {
    let scratch = Scratch::new("rotate");
    let file = scratch.write("keyring", &format!("[\"{OLD}\"]"));
    let seed = fresh_ip().to_string();
    let args = ["-keyring-file", &file, "-retry-join", &seed];
    let agent = Agent::start(Which::Ours, "a", &args);
    let a = Host { agent, scratch };
    let text = a.try_rotate().unwrap_err();
    assert!(text.contains("has not joined"), "{text}");
    assert_eq!(a.keys(), [OLD]);
}

#[test]
fn a_seed_that_rotates_before_the_others_have_found_it_stays_in_the_cluster() {
    let a = Host::start(Which::Ours, "a", None);
    assert!(a.rotate().contains("knows no other member"));
    let _b = Host::start(Which::Ours, "b", Some(&a));
    a.agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
}

#[test]
fn an_agent_that_has_lost_most_members_does_not_rotate() {
    let a = Host::start(Which::Ours, "a", None);
    let others = ["b", "c"].map(|name| Host::start(Which::Ours, name, Some(&a)));
    let all = |status| [("a", "alive"), ("b", status), ("c", status)];
    a.agent.wait_for_members(&all("alive"));
    for mut host in others {
        host.agent.process.kill();
    }
    a.agent.wait_for_members(&all("failed"));
    let text = a.try_rotate().unwrap_err();
    assert!(text.contains("may be cut off"), "{text}");
    assert_eq!(a.keys(), [OLD]);
}

#[test]
fn a_key_from_the_configuration_is_not_rotated() {
    let agent = Agent::start(Which::Ours, "a", &["-encrypt", OLD]);
    let output = agent.run(Which::Ours, "keys", &["-rotate"]);
    let text = stdout(&output) + &stderr(&output);
    assert!(
        !output.status.success() && text.contains("keyring_file"),
        "{text}"
    );
}
