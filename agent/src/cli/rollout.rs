//! `serf rollout`

mod advice;
mod follow;
mod report;

use std::collections::BTreeSet;
use std::process::ExitCode;

use jiff::Timestamp;

use super::command::{Failure, Run};
use super::output::{Format, complain, say_json, say_table};
use super::remote::{Remote, failed, failed_unless_known, name_and_payload, tags};
use super::sign::Sign;
use crate::agent::operations::rollout::Step;
use crate::rpc::Client;
use crate::rpc::protocol::{RolloutRequest, RolloutSummary, rollout};
use crate::security::signing::{Kind, Message};
use crate::text::duration::GoDuration;
use report::Report;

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
    /// Drain and judge only this service; repeatable [default: all of each host]
    #[arg(long, value_name = "NAME")]
    service: Vec<String>,
    /// The step restarts the agent or reboots the host: judge each host only once it has returned
    #[arg(long)]
    restart: bool,
    /// Take each host out of service for its step
    #[arg(long)]
    drain: bool,
    /// Time for requests in flight, after a drain and any cached DNS answers [default: 5s]
    #[arg(long, value_name = "DURATION")]
    grace: Option<GoDuration>,
    /// Kill a step after this time [default: each agent's handler_timeout]
    #[arg(long, value_name = "DURATION")]
    timeout: Option<GoDuration>,
    /// How long to wait for a drain, for healthy services, for a minimum, for a restart and for a silent member
    /// [default: 1m, or 5m with -restart]
    #[arg(long, value_name = "DURATION")]
    wait: Option<GoDuration>,
    /// Watch each batch for this long. A finished member that goes down is unhealthy, even if it returns
    /// [default: 0s]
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
    /// Stop this roll-out, and kill its running steps
    #[arg(long, value_name = "ID")]
    stop: Option<String>,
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
        let (step, is_signed) = match new_step {
            Some(step) => (step, false),
            None => self.earlier_step(&client).await?,
        };
        if action == rollout::RESUME && self.sign.has_key() {
            self.confirm(&step)?;
        }
        self.check_version(&client).await?;
        let unknown_key = || is_signed.then(|| vec!["-sign".to_owned(), "KEY".to_owned()]);
        let sign_flags = self.sign.flags().or_else(unknown_key);
        let report = Report::new(step.clone(), action, format, sign_flags);
        self.follow(client, action, &step, report).await
    }
}

impl Rollout {
    /// Returns the action, or `None` for the list.
    fn action(&self) -> Result<Option<&'static str>, Failure> {
        let usage = |text: &str| Err(Failure::Usage(text.to_owned()));
        let selects = !(self.args.is_empty() && self.node.is_empty() && self.tag.is_empty())
            || self.by.is_some();
        let actions = [
            (self.dry_run, Some(rollout::CHECK)),
            (self.resume.is_some(), Some(rollout::RESUME)),
            (self.status.is_some(), Some(rollout::STATUS)),
            (self.stop.is_some(), Some(rollout::STOP)),
            (self.list, None),
        ];
        let given = actions
            .into_iter()
            .filter_map(|(is_given, it)| is_given.then_some(it));
        match Vec::from_iter(given)[..] {
            [] => Ok(Some(rollout::START)),
            [Some(rollout::CHECK)] => Ok(Some(rollout::CHECK)),
            [Some(rollout::RESUME)] if self.sign.has_key() => {
                if self.args.is_empty() || self.by.is_some() {
                    return usage(
                        "-resume with -sign needs the roll-out's name, payload, -node and -tag again, and no -by.",
                    );
                }
                Ok(Some(rollout::RESUME))
            }
            [_] if selects => usage(
                "-status, -stop, -list and -resume without -sign take no name, -node, -tag or -by.",
            ),
            [action] => Ok(action),
            _ => usage("Only one of -dry-run, -resume, -status, -stop and -list can be given."),
        }
    }

    /// Fails if the agent would ignore a flag. It would then restart hosts without waiting for their return.
    async fn check_version(&self, client: &Client) -> Result<(), Failure> {
        if !self.restart && self.service.is_empty() && self.stop.is_none() {
            return Ok(());
        }
        let stats = client
            .stats()
            .await
            .map_err(failed("Error starting the roll-out"))?;
        let version = stats.get("runtime").and_then(|it| it.get("version"));
        match version.is_some_and(|it| it == "serf-0.1.6") {
            true => Err("Error: -restart, -service and -stop need an agent of version 0.1.7 or later, and this one runs 0.1.6"
                .to_owned()
                .into()),
            false => Ok(()),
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

    /// Returns the stored step, and whether it was signed.
    async fn earlier_step(&self, client: &Client) -> Result<(Step, bool), Failure> {
        let id = self
            .resume
            .as_ref()
            .or(self.status.as_ref())
            .or(self.stop.as_ref());
        let id = id.cloned().unwrap_or_default();
        let known = client.rollouts().await;
        let known = known.map_err(failed_unless_known("Error listing roll-outs"))?;
        let found = known.into_iter().find(|it| it.id == id);
        // A host may still run the step of a roll-out that is no longer listed.
        let found = found.or_else(|| self.stop.as_ref().map(|_| RolloutSummary::default()));
        let found = found.ok_or_else(|| {
            format!("Error: unknown roll-out '{id}' (`serf rollout -list` has the ids)")
        })?;
        let step = Step {
            id,
            name: found.name,
            payload: found.payload,
            nodes: found.nodes,
            tags: found.tags,
        };
        Ok((step, found.signed))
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
            services: self.service.clone(),
            restart: self.restart,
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
