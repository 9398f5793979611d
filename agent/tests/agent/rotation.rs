//! `serf keys -rotate`.

use serf_core::keyring::{Key, Keyring};
use serf_tokio::{Event, Options};

use crate::conditions::{wait_for_condition, wait_for_end};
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
fn a_member_without_the_primary_key_is_named_until_it_has_it() {
    let scratch = Scratch::new("rotate");
    let file = scratch.write("keyring", &format!("[\"{OLD}\"]"));
    let agent = crate::containers::start("a", &["-keyring-file", &file]);
    let a = Host { agent, scratch };
    a.rotate();
    let _b = Host::start(Which::Ours, "b", Some(&a));
    wait_for_condition(&a.agent, "missed-rotation", "b");
    a.rotate();
    wait_for_end(&a.agent, "missed-rotation");
}

#[test]
fn the_key_is_named_if_a_new_host_shares_none_with_a_member_that_missed_a_rotation() {
    let a = Host::start(Which::Ours, "a", None);
    let mut b = Host::start(Which::Ours, "b", Some(&a));
    a.agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    b.agent.run(Which::Ours, "leave", &[]);
    b.agent.process.exit_code();
    a.agent.wait_for_members(&[("a", "alive"), ("b", "left")]);
    a.rotate();
    let (file, join) = (b.scratch.path("keyring"), a.agent.ip.to_string());
    let args = ["-keyring-file", &file, "-join", &join];
    b.agent = Agent::start_at(Which::Ours, b.agent.ip, "b", &args);
    let current = a.scratch.write("current", &format!("[{:?}]", a.keys()[0]));
    let args = ["-keyring-file", &current, "-join", &join];
    let new = Agent::start(Which::Ours, "new", &args);

    eventually("the explanation", || {
        let said = stdout(&new.run(Which::Ours, "reachability", &["-explain"]));
        let is_true = said.starts_with("The gossip key of b differs") && !said.contains("UDP");
        is_true.then_some(()).ok_or(said)
    });
}

#[test]
fn a_query_names_the_key_of_a_member_that_it_cannot_reach() {
    // With this profile, the member stays listed for half a minute.
    let asker = Agent::start(Which::Ours, "a", &["-profile=wan", "-encrypt", OLD]);
    let scratch = Scratch::new("rotate");
    let file = scratch.write("keyring", &format!("[\"{OLD}\"]"));
    let join = format!("-join={}", asker.ip);
    let other = crate::containers::start("b", &["-keyring-file", &file, &join]);
    for agent in [&asker, &other] {
        agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    }
    scratch.write("keyring", r#"["BBBBBBBBBBBBBBBBBBBBBA=="]"#);
    other.run(Which::Ours, "reload", &[]);
    eventually("the reason", || {
        let said = stderr(&asker.run(Which::Ours, "query", &["-timeout=500ms", "ping"]));
        let expected = "No answer from b: timed out, and its gossip key differs";
        said.contains(expected).then_some(()).ok_or(said)
    });
}

#[test]
fn a_new_host_keeps_the_key_of_a_member_that_only_a_restarted_peer_remembers() {
    let scratch = Scratch::new("rotate");
    let file = scratch.write("keyring", &format!("[\"{OLD}\"]"));
    let args = [
        "-keyring-file",
        &file,
        "-snapshot",
        &scratch.path("snapshot"),
    ];
    let agent = Agent::start(Which::Ours, "a", &args);
    let mut a = Host { agent, scratch };
    let b = Host::start(Which::Ours, "b", Some(&a));
    a.agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
    a.agent.run(Which::Ours, "leave", &[]);
    a.agent.process.exit_code();
    drop(b);
    a.agent = Agent::start_at(Which::Ours, a.agent.ip, "a", &args);
    let c = Host::start(Which::Ours, "c", Some(&a));
    c.agent.wait_for_members(&[("a", "alive"), ("c", "alive")]);
    assert!(c.rotate().contains("absent: b"));
    assert!(a.keys().contains(&OLD.to_owned()));
}

#[test]
fn a_pruned_member_needs_no_key_and_a_new_host_joins_with_a_copy_of_the_keyring() {
    let a = Host::start(Which::Ours, "a", None);
    let b = Host::start(Which::Ours, "b", Some(&a));
    b.agent.run(Which::Ours, "leave", &[]);
    a.agent.run(Which::Ours, "force-leave", &["-prune", "b"]);
    a.agent.wait_for_members(&[("a", "alive")]);
    let _c = Host::start(Which::Ours, "c", Some(&a));
    a.rotate();
    assert_eq!(a.keys().len(), 1);

    let file = a.scratch.write("copy", &format!("[\"{OLD}\"]"));
    let join = format!("-retry-join={}", a.agent.ip);
    let new = crate::containers::start("new", &["-keyring-file", &file, &join]);
    new.process.wait_for("Join failed");
    std::fs::copy(a.scratch.path("keyring"), &file).unwrap();
    assert!(new.run(Which::Ours, "reload", &[]).status.success());
    crate::containers::wait_for_status(&new, "/readyz", 200);
}

#[test]
fn nothing_changes_if_a_member_would_restart_with_the_old_key() {
    let a = Host::start(Which::Ours, "a", None);
    let join = format!("-join={}", a.agent.ip);
    let _pod = Agent::start(Which::Ours, "pod", &["-encrypt", OLD, &join]);
    let text = a.try_rotate().unwrap_err();
    assert!(
        text.contains("lose the new key at a restart: pod"),
        "{text}"
    );
    assert_eq!(a.keys(), [OLD]);
}

/// Rotates beside an embedded node, which only acknowledges the survey, except for this response to the
/// second one.
async fn rotate_beside_a_node(response: Option<&'static str>) -> Result<String, String> {
    let host = Host::start(Which::Ours, "a", None);
    let options = Options::new("node")
        .bind(format!("{}:7946", fresh_ip()))
        .keyring(Keyring::new(Key::from_base64(OLD).unwrap()));
    let (node, mut events) = serf_tokio::bind_with_events(options).await.unwrap();
    node.join(&[host.agent.ip.to_string()]).await.unwrap();
    tokio::spawn(async move {
        let mut responses = [None, response].into_iter();
        while let Some(event) = events.next().await {
            if let Ok(Event::Query(query)) = event
                && let Some(response) = responses.next().flatten()
            {
                node.respond(query.key, response.as_bytes()).await.unwrap();
            }
        }
    });
    let rotation = tokio::task::spawn_blocking(move || {
        let members = [("a", "alive"), ("node", "alive")];
        host.agent.wait_for_members(&members);
        host.try_rotate()
    });
    rotation.await.unwrap()
}

#[tokio::test]
async fn a_member_whose_response_to_the_survey_is_lost_is_asked_again() {
    let response = r#"{"absence": {}, "saves_keys": false}"#;
    let text = rotate_beside_a_node(Some(response)).await.unwrap_err();
    assert!(text.contains("no keyring_file"), "{text}");
}

#[tokio::test]
async fn a_member_that_never_responds_to_the_survey_is_named() {
    let text = rotate_beside_a_node(None).await.unwrap();
    assert!(text.contains("Old keys removed: 1"), "{text}");
    assert!(text.contains("at a restart: node"), "{text}");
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
