//! `serf service`

use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use serde_json::json;
use serf_tokio::files::json_text;

use super::command::{Failure, Run, read_input};
use super::output::{Format, complain, say, say_json, say_table};
use super::remote::{Remote, failed, failed_unless_known};
use crate::cluster::catalogue::take_instances;
use crate::discovery::service::WHOLE_HOST;
use crate::rpc::protocol::{DrainRequest, ServiceInstance, error};
use crate::rpc::{Client, ClientError};
use crate::text;
use crate::text::duration::GoDuration;

const MAX_FILE_BYTES: u64 = 512 << 10;
const DEFAULT_WAIT: Duration = Duration::from_secs(60);

/// Lists the service instances of all members, or registers, removes or drains those of one agent.
#[derive(Debug, clap::Parser)]
#[command(name = "serf service")]
pub(super) struct Service {
    /// Drain this instance, or all instances of this service on the agent
    #[arg(long, value_name = "ID")]
    out: Option<String>,
    /// Undo -out
    #[arg(long, value_name = "ID")]
    r#in: Option<String>,
    /// Drain the whole host, including instances that are registered later
    #[arg(long)]
    out_all: bool,
    /// Undo -out-all
    #[arg(long)]
    in_all: bool,
    /// With a drain or its undoing: fail unless every live member applies it
    #[arg(long)]
    wait: bool,
    /// With -wait: how long to wait; 1m by default
    #[arg(long, value_name = "DURATION")]
    timeout: Option<GoDuration>,
    /// Register the services defined in this JSON file; - reads standard input
    #[arg(long, value_name = "FILE")]
    register: Option<String>,
    /// Register an instance of this service; needs -port
    #[arg(long, value_name = "NAME")]
    add: Option<String>,
    #[command(flatten)]
    instance: InstanceFlags,
    /// Remove an instance that was registered at run time
    #[arg(long, value_name = "ID")]
    deregister: Option<String>,
    /// Report to the TTL check of this instance that it is healthy
    #[arg(long, value_name = "ID")]
    pass: Option<String>,
    /// Report to the TTL check of this instance that it is unhealthy
    #[arg(long, value_name = "ID")]
    fail: Option<String>,
    /// With -fail, -out or -out-all: the reason that all agents show
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Also list ids, weights, tags and why instances are down
    #[arg(long)]
    detailed: bool,
    /// Output format: text or json
    #[arg(long, default_value = "text")]
    format: String,
    #[command(flatten)]
    remote: Remote,
    /// List only services of this name
    name: Vec<String>,
}

#[derive(Debug, Default, PartialEq, clap::Args)]
struct InstanceFlags {
    /// With -add: the port of the instance
    #[arg(long)]
    port: Option<u16>,
    /// With -add: its id; the name of the service by default
    #[arg(long)]
    id: Option<String>,
    /// With -add: its IP address or host name; that of the agent by default
    #[arg(long, value_name = "HOST")]
    address: Option<String>,
    /// With -add: a tag; can be repeated
    #[arg(long)]
    tag: Vec<String>,
    /// With -add: its relative share of the traffic; 1 by default
    #[arg(long)]
    weight: Option<u16>,
    /// With -add: expect -pass at least this often, such as 30s
    #[arg(long, value_name = "DURATION")]
    ttl: Option<String>,
    /// With -add: check that this URL answers with a 2xx status
    #[arg(long, value_name = "URL")]
    http: Option<String>,
    /// With -add: check that this address accepts connections
    #[arg(long, value_name = "HOST:PORT")]
    tcp: Option<String>,
}

impl InstanceFlags {
    fn definition(&self, name: &str) -> String {
        let checks = [("ttl", &self.ttl), ("http", &self.http), ("tcp", &self.tcp)];
        let checks = checks.into_iter().filter(|(_, value)| value.is_some());
        let checks: Vec<_> = checks.map(|(key, value)| json!({ key: value })).collect();
        let definition = json!({
            "name": name, "port": self.port, "id": self.id, "address": self.address,
            "tags": self.tag, "weight": self.weight, "checks": checks,
        });
        definition.to_string()
    }
}

impl Run for Service {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        if let Some(text) = self.misuse() {
            return Err(Failure::Usage(text.to_owned()));
        }
        let format = Format::parse(&self.format)?;
        let definition = match &self.register {
            Some(path) => {
                Some(read(path).map_err(|error| format!("Error reading '{path}': {error}"))?)
            }
            None => self.add.as_ref().map(|name| self.instance.definition(name)),
        };
        let client = self.remote.connect().await?;
        let refused = failed_unless_known("Error changing service");
        if let Some(definition) = definition {
            let done = client.register_service(&definition).await;
            let done = done.map_err(refused)?;
            done.warnings.iter().for_each(complain);
            for id in done.ids {
                say(format_args!("Service '{id}' is registered"));
            }
        } else if let Some(id) = &self.deregister {
            client.deregister_service(id).await.map_err(refused)?;
            say(format_args!("Service '{id}' is deregistered"));
        } else if let Some(id) = self.pass.as_ref().or(self.fail.as_ref()) {
            let reason = self.reason.as_deref().unwrap_or("");
            let sent = client.service_heartbeat(id, self.fail.as_ref().and(Some(reason)));
            sent.await.map_err(refused)?;
        } else if let Some(name) = self.drained() {
            self.drain(&client, name).await?;
        } else {
            self.list(&client, format).await?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Service {
    /// Returns what is to be drained or restored.
    fn drained(&self) -> Option<&str> {
        let host = (self.out_all || self.in_all).then_some(WHOLE_HOST);
        self.out.as_deref().or(self.r#in.as_deref()).or(host)
    }

    async fn drain(&self, client: &Client, name: &str) -> Result<(), Failure> {
        let refused = failed_unless_known("Error changing service");
        let out = self.out.is_some() || self.out_all;
        let wait = self.timeout.map_or(DEFAULT_WAIT, |it| it.0);
        let wait = wait.as_millis().max(1) as u64;
        let request = DrainRequest {
            name: name.to_owned(),
            undo: !out,
            reason: self.reason.clone().unwrap_or_default(),
            wait_ms: if self.wait { wait } else { 0 },
        };
        let done = if self.wait || self.reason.is_some() {
            client.drain(&request).await.map_err(refused)?
        } else {
            // Agents of earlier releases have only this command.
            client.set_service(name, out).await.map_err(refused)?;
            Default::default()
        };
        let word = if out { "out of" } else { "back in" };
        match name {
            WHOLE_HOST => say(format_args!("This host is taken {word} service")),
            _ => say(format_args!("Service '{name}' is taken {word} service")),
        }
        done.warnings.iter().for_each(complain);
        if self.wait {
            say(format_args!("Applied by {} live member(s)", done.members));
        }
        Ok(())
    }

    fn misuse(&self) -> Option<&'static str> {
        let actions = [
            &self.out,
            &self.r#in,
            &self.register,
            &self.add,
            &self.deregister,
            &self.pass,
            &self.fail,
        ];
        let of_host = usize::from(self.out_all) + usize::from(self.in_all);
        if actions.into_iter().flatten().count() + of_host > 1 {
            Some(
                "Only one of -out, -in, -out-all, -in-all, -register, -add, -deregister, -pass and -fail can be given",
            )
        } else if self.add.is_none() && self.instance != InstanceFlags::default() {
            Some("-port, -id, -address, -tag, -weight, -ttl, -http and -tcp need -add")
        } else if self.reason.is_some()
            && self.fail.is_none()
            && self.out.is_none()
            && !self.out_all
        {
            Some("-reason needs -fail, -out or -out-all")
        } else if self.wait && self.drained().is_none() {
            Some("-wait needs -out, -in, -out-all or -in-all")
        } else if self.timeout.is_some() && !self.wait {
            Some("-timeout needs -wait")
        } else {
            None
        }
    }

    async fn list(&self, client: &Client, format: Format) -> Result<(), Failure> {
        let instances = match client.services().await {
            Err(ClientError::Server(text)) if text == error::UNSUPPORTED_COMMAND => {
                from_tags(&self.remote.connect().await?).await
            }
            instances => instances,
        };
        let mut instances = instances.map_err(failed("Error retrieving members"))?;
        instances.retain(|it| self.name.is_empty() || self.name.contains(&it.service));
        if instances.is_empty() {
            super::remote::warn_of_lag(client).await;
        }
        instances.sort_by(|a, b| (&a.service, &a.node).cmp(&(&b.service, &b.node)));
        let row = |it: ServiceInstance| {
            let mut row = vec![it.service, it.address, it.state, it.node];
            if self.detailed {
                let tags = format!("tags={}", it.tags.join(","));
                let more = [it.id, format!("weight={}", it.weight), tags, it.reason];
                let more = more.iter().filter(|cell| !cell.is_empty());
                row.extend(more.map(|cell| text::line(cell).into_owned()));
            }
            row
        };
        match format {
            Format::Json => say_json(&instances),
            Format::Text => say_table(&instances.into_iter().map(row).collect::<Vec<_>>()),
        }
        Ok(())
    }
}

/// Lists the services through an agent that knows only tags.
async fn from_tags(client: &Client) -> Result<Vec<ServiceInstance>, ClientError> {
    let mut instances = Vec::new();
    let members = client.members().await?;
    for mut member in members.into_iter().filter(|it| it.status != "left") {
        for it in take_instances(&mut member.tags, []) {
            let address = match member.ip() {
                Some(ip) => SocketAddr::new(ip, it.port).to_string(),
                None => format!(":{}", it.port),
            };
            instances.push(ServiceInstance::new(
                &it,
                address,
                &member.name,
                &member.status,
            ));
        }
    }
    Ok(instances)
}

fn read(path: &str) -> io::Result<String> {
    if path.ends_with(".hcl") {
        return Err(io::Error::other("HCL is not supported: use JSON"));
    }
    let bytes = read_input(path, MAX_FILE_BYTES)?;
    Ok(json_text(&bytes).map_err(io::Error::other)?.to_owned())
}
