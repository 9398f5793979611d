//! Writes a scenario as TOML. Names and tags are remote input, so each is escaped for its place.

use std::collections::BTreeSet;

use serf_core::{Coordinate, Tags, Versions};

use super::{Setup, settings};
use crate::rpc::protocol::{self as msg, ScenarioResponse};
use crate::text;

/// The largest part of a coordinate that the simulator accepts, in seconds.
const FARTHEST: f64 = 60.0;

/// The content of a scenario file.
pub(super) struct File<'a> {
    pub(super) about: String,
    pub(super) setup: &'a Setup,
    pub(super) members: Vec<Member>,
    pub(super) seeds: Seeds,
    /// Whether the seeds are looked up, so that they follow a member that moves.
    pub(super) seeds_are_names: bool,
    pub(super) omitted: Vec<String>,
}

/// An entry of `[[member]]`.
#[derive(Default)]
pub(super) struct Member {
    pub(super) name: String,
    /// Set if the entry stands for this many members, which are numbered.
    pub(super) count: Option<usize>,
    pub(super) tags: Tags,
    pub(super) is_hashicorp: bool,
    pub(super) position: Option<Position>,
}

/// The members that are seeds.
pub(super) enum Seeds {
    Named(BTreeSet<String>),
    First(usize),
}

/// A network coordinate in seconds, with the adjustment added to the height.
pub(super) struct Position {
    point: [f64; Coordinate::DIMENSIONS],
    height: f64,
}

impl Position {
    /// Returns `None` for a coordinate that the simulator cannot use.
    pub(super) fn new(coordinate: &msg::Coordinate) -> Option<Self> {
        let point: [f64; Coordinate::DIMENSIONS] = coordinate.vec.as_deref()?.try_into().ok()?;
        let height = coordinate.height + coordinate.adjustment;
        let is_valid = point.iter().chain([&height]).all(|it| it.abs() <= FARTHEST);
        is_valid.then_some(Self { point, height })
    }

    fn toml(&self) -> String {
        let millis = |seconds: f64| format!("{:.3}", seconds * 1000.0);
        let point = self.point.map(millis).join(", ");
        format!(
            "{{ position = [{point}], height = {} }}",
            millis(self.height)
        )
    }
}

impl File<'_> {
    pub(super) fn render(self) -> ScenarioResponse {
        let omitted: Vec<String> = self
            .omitted
            .iter()
            .map(|it| text::line(it).into_owned())
            .collect();
        let mut comment = vec!["# Written by `serf scenario`. Not carried over:".to_owned()];
        comment.extend(omitted.iter().map(|line| format!("# - {line}")));
        let mut sections = vec![
            comment,
            vec![
                format!("about = {}", string(&self.about)),
                "lasts = \"2m\"".to_owned(),
            ],
            table("[cluster]", self.cluster()),
            table("[config]", settings::lines(self.setup)),
            table("[deployment]", self.deployment()),
            table("[[group]]", self.group()),
        ];
        sections.extend(
            self.members
                .iter()
                .map(|it| table("[[member]]", it.lines())),
        );
        sections.retain(|lines| !lines.is_empty());
        let sections: Vec<_> = sections.iter().map(|lines| lines.join("\n")).collect();
        let text = sections.join("\n\n") + "\n";
        ScenarioResponse { text, omitted }
    }

    fn cluster(&self) -> Vec<String> {
        let nodes: usize = self.members.iter().map(|it| it.count.unwrap_or(1)).sum();
        let mut lines = vec![format!("nodes = {nodes}"), "joined = true".to_owned()];
        if self.setup.is_encrypted {
            lines.push("keys = [\"key\"]".to_owned());
        }
        lines
    }

    fn deployment(&self) -> Vec<String> {
        let mut lines = Vec::new();
        match &self.seeds {
            Seeds::Named(names) if names.is_empty() => {}
            Seeds::Named(names) => {
                let names: Vec<_> = names.iter().map(|name| string(name)).collect();
                lines.push(format!("seeds = [{}]", names.join(", ")));
            }
            Seeds::First(0) => {}
            Seeds::First(count) => lines.push(format!("seeds = \"0..{count}\"")),
        }
        if !lines.is_empty() && self.seeds_are_names {
            lines.push("by_name = true".to_owned());
        }
        if self.setup.has_snapshot {
            lines.push("snapshots = \"all\"".to_owned());
        }
        lines
    }

    /// Returns the settings that belong to a node's identity, which `[config]` does not have.
    fn group(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.setup.label.is_empty() {
            lines.push(format!("label = {}", string(&self.setup.label)));
        }
        if self.setup.protocol_version != Versions::CURRENT.delegate_cur {
            lines.push(format!("protocol = {}", self.setup.protocol_version));
        }
        if !lines.is_empty() {
            lines.insert(0, "nodes = \"all\"".to_owned());
        }
        lines
    }
}

impl Member {
    fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!("name = {}", string(&self.name))];
        lines.extend(self.count.map(|count| format!("count = {count}")));
        if !self.tags.is_empty() {
            let pair =
                |(name, value): (&String, &String)| format!("{} = {}", key(name), string(value));
            let pairs: Vec<_> = self.tags.iter().map(pair).collect();
            lines.push(format!("tags = {{ {} }}", pairs.join(", ")));
        }
        if self.is_hashicorp {
            lines.push("preset = \"hashicorp\"".to_owned());
        }
        lines.extend(
            self.position
                .iter()
                .map(|it| format!("coordinate = {}", it.toml())),
        );
        lines
    }
}

/// Puts a header above the lines, if there are any.
fn table(header: &str, mut lines: Vec<String>) -> Vec<String> {
    if !lines.is_empty() {
        lines.insert(0, header.to_owned());
    }
    lines
}

/// Returns a basic string without control characters. JSON's escapes are valid in TOML.
fn string(value: &str) -> String {
    text::json(&serde_json::Value::from(value).to_string()).into_owned()
}

fn key(name: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    match !name.is_empty() && name.chars().all(is_bare) {
        true => name.to_owned(),
        false => string(name),
    }
}
