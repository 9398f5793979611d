//! What an operator has to know or do once `serf rollout` has ended.

use crate::agent::operations::rollout::{SUPERSEDED, Step};
use crate::rpc::protocol::{RolloutHost, rollout};
use crate::system::shell::quote;
use crate::text::{self, list};

pub(super) fn is_active(host: &RolloutHost) -> bool {
    matches!(host.state.as_str(), "preparing" | "running" | "checking")
}

/// Returns whether a host counts as a failure also in a resumed roll-out, which tries only skipped hosts again.
pub(super) fn has_failed(host: &RolloutHost) -> bool {
    matches!(
        &*host.state,
        "failed" | "unhealthy" | "restarted" | "unreachable"
    )
}

/// Returns a line for each group of hosts that the roll-out leaves in a special state.
pub(super) fn warnings(hosts: &[&RolloutHost]) -> Vec<String> {
    let group = |text: &str, test: fn(&RolloutHost) -> bool| {
        let names = Vec::from_iter(hosts.iter().filter(|it| test(it)).map(|it| &it.name));
        (!names.is_empty()).then(|| format!("{text}: {}", list(&names)))
    };
    let groups = [
        group(
            "These finish their turn on their own, and end their drain if it succeeds",
            is_active,
        ),
        group(
            "These stay drained until the handler that has failed there succeeds, or until `serf service -in-all` there",
            |host| host.drained && !is_active(host) && host.state != "unreachable",
        ),
        group("These do not answer, and may be drained", |host| {
            host.state == "unreachable"
        }),
    ];
    groups.into_iter().flatten().collect()
}

/// Returns the command that continues a roll-out, if one is of use.
pub(super) fn continuation(
    step: &Step,
    sign_flags: Option<&[String]>,
    (result, summary): (&str, &str),
    hosts: &[&RolloutHost],
) -> Option<String> {
    let is_open = |host: &&RolloutHost| {
        is_active(host) || matches!(&*host.state, "waiting" | "skipped" | "unreachable")
    };
    let condition = match result {
        // It is no longer listed.
        _ if step.name.is_empty() => return None,
        rollout::INTERRUPTED if !summary.starts_with(SUPERSEDED) && !hosts.is_empty() => "",
        rollout::FAILED | rollout::STOPPED if hosts.iter().any(is_open) => "",
        rollout::BLOCKED => " once more instances are usable",
        _ => return None,
    };
    let mut command = format!("serf rollout -resume {}", step.id);
    let failures = hosts.iter().filter(|it| has_failed(it)).count();
    if failures > 0 {
        command += &format!(" -stop-after {}", failures + 1);
    }
    // A host that has failed may not answer. It then still counts as a failure, so this hides nothing.
    if failures > 0 || hosts.iter().any(|it| it.state == "excluded") {
        command += " -skip-unable";
    }
    if let Some(flags) = sign_flags {
        let words = Vec::from_iter(flags.iter().chain(&arguments(step)).map(|it| quote(it)));
        let words = words.join(" ");
        // A line break in the payload would be shown escaped, and so be signed as another payload.
        command += &match text::line(&words) == words {
            true => format!(" {words}"),
            false => ", with the same -sign, -cluster, -node, -tag, name and payload".to_owned(),
        };
    }
    Some(format!("To continue{condition}, on any member: {command}"))
}

/// Returns the arguments that describe a step.
fn arguments(step: &Step) -> Vec<String> {
    let nodes = step
        .nodes
        .iter()
        .map(|node| ["-node".to_owned(), node.clone()]);
    let tags = step.tags.iter();
    let tags = tags.map(|(key, pattern)| ["-tag".to_owned(), format!("{key}={pattern}")]);
    let mut words = Vec::from_iter(nodes.chain(tags).flatten());
    if step.name.starts_with('-') || step.payload.starts_with('-') {
        words.push("--".to_owned());
    }
    words.push(step.name.clone());
    words.extend(Some(step.payload.clone()).filter(|it| !it.is_empty()));
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_that_continues_a_signed_rollout_is_complete_and_quoted() {
        let step = Step {
            id: "r1".to_owned(),
            name: "deploy".to_owned(),
            payload: "-v 2".to_owned(),
            nodes: Vec::new(),
            tags: [("role".to_owned(), "web|db".to_owned())].into(),
        };
        let host = RolloutHost {
            state: "waiting".to_owned(),
            ..RolloutHost::default()
        };
        let flags = ["-sign".to_owned(), "key".to_owned()];
        let line = continuation(&step, Some(&flags), (rollout::STOPPED, ""), &[&host]).unwrap();
        let command = "serf rollout -resume r1 -sign key -tag 'role=web|db' -- deploy '-v 2'";
        assert!(line.ends_with(command), "{line}");
    }
}
