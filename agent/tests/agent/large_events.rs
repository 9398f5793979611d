//! User events that exceed a packet, between our agents and HashiCorp's.

use crate::support::{Agent, Scratch, Which, eventually, reference_is_installed};

/// An agent that takes such events and writes each to a file.
fn start(scratch: &Scratch, which: Which, name: &'static str, join: Option<&Agent>) -> Agent {
    let config = scratch.write("limit.json", r#"{"user_event_size_limit": 9216}"#);
    let handler = format!("user:large=cat >> {}", scratch.path(name));
    let join = join.map(|agent| agent.ip.to_string());
    let mut args = vec!["-profile=local", "-config-file", &config];
    args.extend(["-event-handler", &handler]);
    if let Some(join) = &join {
        args.extend(["-join", join]);
    }
    Agent::start(which, name, &args)
}

#[test]
fn an_event_of_nine_kilobytes_reaches_all_agents_whole_and_once() {
    let scratch = Scratch::new("large-events");
    let first = start(&scratch, Which::Ours, "first", None);
    let mut agents = vec![("second", Which::Ours), ("third", Which::Ours)];
    if reference_is_installed() {
        agents.extend([("go-1", Which::Reference), ("go-2", Which::Reference)]);
    }
    let others = agents.iter();
    let others: Vec<_> = others
        .map(|&(name, which)| start(&scratch, which, name, Some(&first)))
        .collect();
    let mut members: Vec<_> = agents.iter().map(|(name, _)| (*name, "alive")).collect();
    members.push(("first", "alive"));
    members.sort_unstable();
    for agent in others.iter().chain([&first]) {
        agent.wait_for_members(&members);
    }
    // From an agent of each kind.
    let senders = [Some(&first), others.get(2)];
    let mut expected = String::new();
    for (sender, letter) in senders.into_iter().flatten().zip(["a", "b"]) {
        let payload = letter.repeat(9_000);
        let output = sender.run(
            Which::Ours,
            "event",
            &["-coalesce=false", "large", &payload],
        );
        assert!(output.status.success(), "{output:?}");
        expected += &format!("{payload}\n");
        for (name, _) in &members {
            eventually("the event", || {
                let heard = std::fs::read_to_string(scratch.path(name)).unwrap_or_default();
                (heard == expected)
                    .then_some(())
                    .ok_or_else(|| format!("{name}: {} bytes", heard.len()))
            });
        }
    }
}
