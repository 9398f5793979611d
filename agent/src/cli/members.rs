//! `serf members`

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::ExitCode;

use serde::Serialize;

use super::command::{Failure, Run};
use super::output::{Format, say, say_json, say_table};
use super::remote::{Remote, failed, tags};
use crate::rpc::protocol::{Member, MembersFilteredRequest, Stats};

/// Lists the cluster members known to a running agent.
#[derive(Debug, clap::Parser)]
#[command(name = "serf members")]
pub(super) struct Members {
    /// Also show each member's protocol versions, wire format and version of Serf (text only)
    #[arg(long)]
    detailed: bool,
    /// Also show which version of Serf each member runs
    #[arg(long)]
    versions: bool,
    /// Output format: text or json
    #[arg(long, default_value = "text")]
    format: String,
    /// Only members whose whole name matches
    #[arg(
        long,
        value_name = "REGEX",
        default_value = "",
        hide_default_value = true
    )]
    name: String,
    /// Only members of this role (deprecated: use -tag role=REGEX)
    #[arg(
        long,
        value_name = "REGEX",
        default_value = "",
        hide_default_value = true
    )]
    role: String,
    /// Only members whose status matches: alive, leaving, left, failed
    #[arg(
        long,
        value_name = "REGEX",
        default_value = "",
        hide_default_value = true
    )]
    status: String,
    /// Only members with a matching tag; repeatable
    #[arg(long, value_name = "KEY=REGEX")]
    tag: Vec<String>,
    #[command(flatten)]
    remote: Remote,
    /// Ignored
    #[arg(hide = true)]
    rest: Vec<String>,
}

#[derive(Serialize)]
struct Listing {
    /// Scripts expect null rather than an empty list.
    members: Option<Vec<Entry>>,
}

#[derive(Serialize)]
struct Entry {
    name: String,
    addr: String,
    port: u16,
    tags: BTreeMap<String, String>,
    status: String,
    protocol: BTreeMap<&'static str, u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

impl From<Member> for Entry {
    fn from(member: Member) -> Self {
        let addr = match member.ip() {
            Some(ip) => SocketAddr::new(ip, member.port).to_string(),
            None => format!(":{}", member.port),
        };
        Self {
            addr,
            port: member.port,
            name: member.name,
            tags: member.tags,
            status: member.status,
            protocol: BTreeMap::from_iter([
                ("min", member.delegate_min),
                ("max", member.delegate_max),
                ("version", member.delegate_cur),
            ]),
            version: None,
        }
    }
}

impl Entry {
    /// Returns a row of the table. `wires` has the wire format of each member, if the agent reports it.
    fn row(&self, detailed: bool, wires: &BTreeMap<String, String>) -> Vec<String> {
        let tags: Vec<String> = self.tags.iter().map(|(k, v)| format!("{k}={v}")).collect();
        let mut row = vec![
            self.name.clone(),
            self.addr.clone(),
            self.status.clone(),
            tags.join(","),
        ];
        if detailed {
            let protocol = |key| self.protocol.get(key).copied().unwrap_or_default();
            row.push(format!("Protocol Version: {}", protocol("version")));
            row.push(format!(
                "Available Protocol Range: [{}, {}]",
                protocol("min"),
                protocol("max")
            ));
            // The agent itself has no wire format, but needs the column.
            let wire = wires.get(&self.name).map(|wire| format!("Wire: {wire}"));
            row.push(wire.unwrap_or_default());
            row.extend(self.version.iter().map(|it| format!("Agent: {it}")));
        } else {
            row.extend(self.version.clone());
        }
        row
    }
}

impl Run for Members {
    async fn run(self) -> Result<ExitCode, Failure> {
        let mut tags = tags(&self.tag)?;
        if !self.role.is_empty() {
            say("Deprecation warning: 'Role' has been replaced with 'Tags'");
            tags.insert("role".to_owned(), self.role);
        }
        let client = self.remote.connect().await?;
        let filter = MembersFilteredRequest {
            tags,
            status: self.status,
            name: self.name,
        };
        let members = client
            .members_filtered(&filter)
            .await
            .map_err(failed("Error retrieving members"))?;
        let mut entries: Vec<Entry> = members.into_iter().map(Entry::from).collect();
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        let format = Format::parse(&self.format)?;
        // Member records must equal those of HashiCorp's agent, so the extensions are statistics.
        let mut stats = Stats::new();
        if self.versions || (self.detailed && format == Format::Text) {
            let fetched = client.stats().await;
            stats = fetched.map_err(failed("Error retrieving members"))?;
        }
        if self.versions && !stats.contains_key("versions") {
            let text = "This agent does not report versions: ask one that runs 0.1.4 or later";
            return Err(Failure::Message(text.to_owned()));
        }
        let mut versions = stats.remove("versions").unwrap_or_default();
        for entry in &mut entries {
            entry.version = versions.remove(&entry.name);
        }
        match format {
            Format::Text => {
                let wires = stats.remove("wire").unwrap_or_default();
                let rows: Vec<_> = entries
                    .iter()
                    .map(|entry| entry.row(self.detailed, &wires))
                    .collect();
                say_table(&rows);
            }
            Format::Json => say_json(&Listing {
                members: (!entries.is_empty()).then_some(entries),
            }),
        }
        Ok(ExitCode::SUCCESS)
    }
}
