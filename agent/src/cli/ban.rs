//! `serf ban`

use std::collections::BTreeMap;
use std::process::ExitCode;

use jiff::Timestamp;

use super::command::{Failure, Run};
use super::output::{Format, complain, say, say_json};
use super::remote::{Remote, failed, failed_unless_known};
use crate::rpc::Client;
use crate::text;

/// Removes members from the cluster and keeps them out, even if they are still running. A ban goes by
/// name and does not stop an intruder who has the encryption key.
#[derive(Debug, clap::Parser)]
#[command(name = "serf ban")]
pub(super) struct Ban {
    /// List the banned names and when each was banned
    #[arg(long)]
    list: bool,
    /// Lift the bans of the named members
    #[arg(long)]
    lift: bool,
    /// Output format of -list: text or json
    #[arg(long, default_value = "text")]
    format: String,
    #[command(flatten)]
    remote: Remote,
    /// Names of the members
    #[arg(value_name = "NAME")]
    names: Vec<String>,
}

impl Run for Ban {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        let format = Format::parse(&self.format)?;
        if self.list != self.names.is_empty() || (self.list && self.lift) {
            return Err(Failure::Usage(
                "Specify either member names or -list.".to_owned(),
            ));
        }
        let client = self.remote.connect().await?;
        if self.list {
            list(&client, format).await?;
        } else if self.lift {
            let lifted = client.lift_bans(&self.names).await;
            lifted.map_err(failed_unless_known("Error lifting the ban"))?;
            say(format_args!("Lifted the ban of {}", self.names.join(", ")));
        } else {
            ban(&client, &self.names).await?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn ban(client: &Client, names: &[String]) -> Result<(), Failure> {
    const ERROR: &str = "Error banning";
    let members = client.members().await.map_err(failed(ERROR))?;
    let stats = client.stats().await.map_err(failed(ERROR))?;
    client
        .ban(names)
        .await
        .map_err(failed_unless_known(ERROR))?;
    say(format_args!("Banned {}", names.join(", ")));
    for name in names {
        if !members.iter().any(|member| member.name == *name) {
            complain(format_args!("Warning: no current member is named '{name}'"));
        }
    }
    let wire = |name: &String| Some(stats.get("wire")?.get(name)?.as_str());
    let unreached = members
        .iter()
        .filter(|member| member.status == "alive" && !names.contains(&member.name))
        .filter(|member| wire(&member.name) == Some("memberlist"))
        .count();
    if unreached > 0 {
        complain(format_args!(
            "Warning: {unreached} member(s) use the memberlist wire format and will not enforce the \
             ban (see `serf members -detailed`)"
        ));
    }
    Ok(())
}

async fn list(client: &Client, format: Format) -> Result<(), Failure> {
    let bans = client
        .bans()
        .await
        .map_err(failed_unless_known("Error listing bans"))?;
    let dated = bans.into_iter().map(|(name, millis)| {
        let time = Timestamp::from_millisecond(millis).unwrap_or(Timestamp::MAX);
        (name, format!("{time:.0}"))
    });
    match format {
        Format::Json => say_json(&dated.collect::<BTreeMap<_, _>>()),
        Format::Text => {
            dated.for_each(|(name, time)| say(format_args!("{}\t{time}", text::line(&name))))
        }
    }
    Ok(())
}
