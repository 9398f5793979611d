//! `serf rollout`

mod report;

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use jiff::Timestamp;

use super::command::{Failure, Run, interrupts};
use super::output::{Format, complain, say_json, say_table};
use super::remote::{Remote, failed_unless_known, name_and_payload, tags};
use super::sign::Sign;
use crate::agent::operations::rollout::Step;
use crate::rpc::Client;
use crate::rpc::codec::Decode as _;
use crate::rpc::protocol::{RolloutRecord, RolloutRequest, RolloutSummary, rollout};
use crate::security::signing::{Kind, Message};
use crate::text::duration::GoDuration;
use report::Report;

/// How often a roll-out in which nothing changes says which hosts it waits for.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// Runs the handler user:NAME on the selected members in batches, a canary first, and stops at the first
/// failure. Exits with 0 only if every member that took part has succeeded.
#[derive(Debug, clap::Parser)]
#[command(name = "serf rollout")]
pub(super) struct Rollout {
    /// Select this member; repeatable
    #[arg(long, value_name = "NAME")]
    node: Vec<String>,
    /// Select the members whose whole tag matches; repeatable
    #[arg(long, value_name = "KEY=REGEX")]
    tag: Vec<String>,
    /// Finish the members with one value of this tag before those with the next
    #[arg(long, value_name = "KEY")]
    by: Option<String>,
    /// Members that must succeed before batches grow [default: 1]
    #[arg(long, value_name = "COUNT")]
    canary: Option<u64>,
    /// Size of the later batches, such as 5 or 25% [default: 1]
    #[arg(long, value_name = "SIZE")]
    batch: Option<String>,
    /// Number of failures that stops the roll-out [default: 1]
    #[arg(long, value_name = "COUNT")]
    stop_after: Option<u64>,
    /// Usable instances that must remain, of one service or of each; repeatable
    #[arg(long, value_name = "[SERVICE=]COUNT")]
    min: Vec<String>,
    /// Take each host out of service for its step
    #[arg(long)]
    drain: bool,
    /// Time for requests in flight, between a drain and the step [default: 5s]
    #[arg(long, value_name = "DURATION")]
    grace: Option<GoDuration>,
    /// Kill a step after this time [default: each agent's handler_timeout]
    #[arg(long, value_name = "DURATION")]
    timeout: Option<GoDuration>,
    /// How long to wait for a drain, for healthy services, for a minimum and for a silent member [default: 1m]
    #[arg(long, value_name = "DURATION")]
    wait: Option<GoDuration>,
    /// Time between batches, in which finished members must stay healthy [default: 0s]
    #[arg(long, value_name = "DURATION")]
    pause: Option<GoDuration>,
    /// Go on without the members that cannot take part
    #[arg(long)]
    skip_unable: bool,
    /// Only list the members, and whether they can take part
    #[arg(long)]
    dry_run: bool,
    /// Continue this roll-out. Options that are not given keep their values. With -sign, repeat its
    /// -node, -tag, name and payload
    #[arg(long, value_name = "ID")]
    resume: Option<String>,
    /// Show how far each member of this roll-out has come
    #[arg(long, value_name = "ID")]
    status: Option<String>,
    /// List the latest roll-outs
    #[arg(long)]
    list: bool,
    /// Output format: text, or json with the progress on standard error
    #[arg(long, default_value = "text")]
    format: String,
    #[command(flatten)]
    sign: Sign,
    #[command(flatten)]
    remote: Remote,
    /// Name of the handler and optional payload
    #[arg(value_names = ["NAME", "PAYLOAD"], num_args = 0..)]
    args: Vec<String>,
}

impl Run for Rollout {
    // A flag after the name must not become the payload of a deploy.
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        let format = Format::parse(&self.format)?;
        let action = self.action()?;
        let new_step = match action {
            Some(rollout::START | rollout::CHECK) => Some(self.new_step()?),
            _ => None,
        };
        let client = self.remote.connect().await?;
        let Some(action) = action else {
            return list(&client, format).await;
        };
        let step = match new_step {
            Some(step) => step,
            None => self.earlier_step(&client).await?,
        };
        if action == rollout::RESUME && self.sign.has_key() {
            self.confirm(&step)?;
        }
        let mut request = self.request(action, &step);
        if action != rollout::STATUS {
            request.signature = self.signature(&client, &step).await?;
        }
        let report = Report::new(step, action, format, self.sign.has_key());
        follow(&client, &request, report).await
    }
}

impl Rollout {
    /// Returns the action, or `None` for the list.
    fn action(&self) -> Result<Option<&'static str>, Failure> {
        let usage = |text: &str| Err(Failure::Usage(text.to_owned()));
        let selects = !(self.args.is_empty() && self.node.is_empty() && self.tag.is_empty())
            || self.by.is_some();
        match (self.list, &self.resume, &self.status, self.dry_run) {
            (false, None, None, false) => Ok(Some(rollout::START)),
            (false, None, None, true) => Ok(Some(rollout::CHECK)),
            (false, Some(_), None, false) if self.sign.has_key() => {
                if self.args.is_empty() || self.by.is_some() {
                    return usage(
                        "-resume with -sign needs the roll-out's name, payload, -node and -tag again, and no -by.",
                    );
                }
                Ok(Some(rollout::RESUME))
            }
            _ if selects => {
                usage("-status, -list and -resume without -sign take no name, -node, -tag or -by.")
            }
            (true, None, None, false) => Ok(None),
            (false, Some(_), None, false) => Ok(Some(rollout::RESUME)),
            (false, None, Some(_), false) => Ok(Some(rollout::STATUS)),
            _ => usage("Only one of -dry-run, -resume, -status and -list can be given."),
        }
    }

    fn new_step(&self) -> Result<Step, Failure> {
        let (name, payload) = name_and_payload("A handler", &self.args)?;
        Ok(Step {
            id: format!("{:010x}", fastrand::u64(..1 << 40)),
            name: name.to_owned(),
            payload: payload.to_owned(),
            nodes: self.node.clone(),
            tags: tags(&self.tag)?,
        })
    }

    async fn earlier_step(&self, client: &Client) -> Result<Step, Failure> {
        let id = self.resume.as_ref().or(self.status.as_ref());
        let id = id.cloned().unwrap_or_default();
        let known = client.rollouts().await;
        let known = known.map_err(failed_unless_known("Error listing roll-outs"))?;
        let found = known.into_iter().find(|it| it.id == id).ok_or_else(|| {
            format!("Error: unknown roll-out '{id}' (`serf rollout -list` has the ids)")
        })?;
        Ok(Step {
            id,
            name: found.name,
            payload: found.payload,
            nodes: found.nodes,
            tags: found.tags,
        })
    }

    /// Fails unless the arguments describe the stored step. That comes from a cluster key, which has no signature.
    fn confirm(&self, stored: &Step) -> Result<(), Failure> {
        let given = self.new_step()?;
        let nodes = |step: &Step| BTreeSet::from_iter(step.nodes.iter().cloned());
        for (what, is_equal) in [
            ("name", given.name == stored.name),
            ("payload", given.payload == stored.payload),
            ("-node", nodes(&given) == nodes(stored)),
            ("-tag", given.tags == stored.tags),
        ] {
            if !is_equal {
                let id = &stored.id;
                return Err(Failure::Message(format!(
                    "Error: nothing was signed: the roll-out {id} has another {what} than this command"
                )));
            }
        }
        Ok(())
    }

    fn request(&self, action: &str, step: &Step) -> RolloutRequest {
        let millis = |time: Option<GoDuration>| {
            time.map(|GoDuration(time)| u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
        };
        RolloutRequest {
            action: action.to_owned(),
            id: step.id.clone(),
            name: step.name.clone(),
            payload: step.payload.clone(),
            nodes: step.nodes.clone(),
            tags: step.tags.clone(),
            by: self.by.clone().unwrap_or_default(),
            signature: String::new(),
            canary: self.canary,
            batch: self.batch.clone(),
            stop_after: self.stop_after,
            minimums: self.min.clone(),
            drain: self.drain,
            grace_ms: millis(self.grace),
            timeout_ms: millis(self.timeout),
            wait_ms: millis(self.wait),
            pause_ms: millis(self.pause),
            skip_unable: self.skip_unable,
        }
    }

    /// Returns what signing appends to the payload, which is empty without a key.
    async fn signature(&self, client: &Client, step: &Step) -> Result<String, Failure> {
        let scope = step.scope();
        let message = Message {
            kind: Kind::Rollout { scope: &scope },
            name: &step.name,
            payload: step.payload.as_bytes(),
        };
        let signed = self.sign.payload(client, &message).await?;
        Ok(String::from_utf8_lossy(&signed[step.payload.len()..]).into_owned())
    }
}

async fn follow(
    client: &Client,
    request: &RolloutRequest,
    mut report: Report,
) -> Result<ExitCode, Failure> {
    let mut interrupts = interrupts()?;
    let records = client.rollout(request).await;
    let mut records = records.map_err(failed_unless_known("Error starting the roll-out"))?;
    loop {
        let record = tokio::select! {
            record = records.next() => record,
            _ = interrupts.recv() => return Ok(report.end(rollout::INTERRUPTED, "no further member starts")),
            () = tokio::time::sleep(REMINDER_INTERVAL) => {
                report.remind();
                continue;
            }
        };
        let Some(record) = record else {
            let summary = "the connection to the agent is lost, so no further member starts";
            return Ok(report.end(rollout::INTERRUPTED, summary));
        };
        let record = RolloutRecord::decode(record)
            .map_err(|error| format!("Error following the roll-out: {error}"))?;
        match record.kind.as_str() {
            rollout::DONE => return Ok(report.end(&record.result, &record.text)),
            rollout::NOTE => report.note(&record.text),
            _ => record.hosts.into_iter().for_each(|it| report.update(it)),
        }
    }
}

async fn list(client: &Client, format: Format) -> Result<ExitCode, Failure> {
    let rollouts = client.rollouts().await;
    let rollouts = rollouts.map_err(failed_unless_known("Error listing roll-outs"))?;
    match format {
        Format::Json => say_json(&rollouts),
        Format::Text if rollouts.is_empty() => complain("There are no roll-outs"),
        Format::Text => {
            let row = |it: RolloutSummary| {
                let time = Timestamp::from_millisecond(it.time).unwrap_or_default();
                let payload = it.payload.lines().next().unwrap_or_default();
                let payload: String = payload.chars().take(40).collect();
                let step = format!("{} {payload}", it.name);
                let time = format!("{time:.0}");
                vec![it.id, time, it.coordinator, step, it.result, it.summary]
            };
            say_table(&Vec::from_iter(rollouts.into_iter().map(row)));
        }
    }
    Ok(ExitCode::SUCCESS)
}
