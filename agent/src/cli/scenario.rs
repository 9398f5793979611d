//! `serf scenario`

mod survey;

use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use super::command::{Failure, Run};
use super::output::{complain, complain_lines};
use super::remote::{Remote, failed};
use crate::config::{Document, RawConfig};
use crate::daemon::Source;
use crate::diagnostics::scenario::{self, Setup};
use crate::rpc::ClientError;
use crate::rpc::protocol::{ScenarioResponse, error};
use crate::text;

/// The size of the largest cluster that the simulator accepts.
const MAX_NODES: usize = 100_000;

/// Prints a scenario for serf-sim with the settings, live members, tags, seeds and latencies of a running
/// agent, or with the settings of a configuration for -nodes members. Keys and tokens are never copied.
/// What the scenario leaves out is listed at its top and on standard error.
#[derive(Debug, clap::Parser)]
#[command(name = "serf scenario")]
pub(super) struct Scenario {
    /// JSON file, or directory of *.json files, to take the settings from instead of the agent; repeatable
    #[arg(long, value_name = "PATH", visible_alias = "config-dir")]
    config_file: Vec<PathBuf>,
    /// Any configuration key, as for `serf agent`; repeatable. Needs -config-file or -nodes
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Describe this many members with the given configuration, without asking an agent
    #[arg(long, value_name = "COUNT", conflicts_with_all = ["rpc_addr", "rpc_auth"])]
    nodes: Option<usize>,
    #[command(flatten)]
    remote: Remote,
}

impl Run for Scenario {
    async fn run(self) -> Result<ExitCode, Failure> {
        // Other commands also print errors to standard output, which here is the scenario file.
        match self.describe().await.and_then(|it| print(&it)) {
            Ok(()) => Ok(ExitCode::SUCCESS),
            Err(Failure::Message(text) | Failure::Usage(text)) => {
                complain_lines(text);
                Ok(ExitCode::FAILURE)
            }
        }
    }
}

impl Scenario {
    async fn describe(&self) -> Result<ScenarioResponse, Failure> {
        match self.nodes {
            Some(nodes @ 1..=MAX_NODES) => Ok(scenario::of_size(&self.read_setup()?, nodes)?),
            Some(nodes) => {
                Err(format!("Invalid -nodes: {nodes} (expected 1 to {MAX_NODES})").into())
            }
            None if !self.config_file.is_empty() => self.ask_for_members().await,
            None if !self.set.is_empty() => {
                let text = "-set needs -config-file or -nodes. To vary a running agent's settings, edit [config] in its scenario";
                Err(text.to_owned().into())
            }
            None => self.ask_for_all().await,
        }
    }

    /// Reads the configuration as `serf agent` does.
    fn read_setup(&self) -> Result<Setup, String> {
        let source = Source {
            paths: self.config_file.clone(),
            inline: Document::inline(std::env::vars_os(), &self.set)?,
            flags: RawConfig::default(),
        };
        let (setup, warnings) = Setup::from_document(source.merge()?)?;
        warnings.into_iter().for_each(complain);
        Ok(setup)
    }

    async fn ask_for_all(&self) -> Result<ScenarioResponse, Failure> {
        match self.remote.connect().await?.scenario().await {
            Err(ClientError::Server(text)) if text == error::UNSUPPORTED_COMMAND => {
                let (defaults, _) = Setup::from_document(Document::default())?;
                let gap = "The agent's settings: it is HashiCorp's or an older release, and cannot report them. \
                           These are the defaults; pass its configuration with -config-file";
                // The agent has closed the first connection.
                survey::describe(self.remote.connect().await?, defaults, gap).await
            }
            response => response.map_err(failed("Error")),
        }
    }

    async fn ask_for_members(&self) -> Result<ScenarioResponse, Failure> {
        let setup = self.read_setup()?;
        let client = self.remote.connect().await.map_err(|failure| {
            let (Failure::Message(text) | Failure::Usage(text)) = failure;
            format!("{text}\nTo describe the configuration without an agent, add -nodes COUNT")
        })?;
        let gap = "The agent's own settings and flags, and the seeds behind srv= and exec=: the settings are those of -config-file";
        survey::describe(client, setup, gap).await
    }
}

fn print(scenario: &ScenarioResponse) -> Result<(), Failure> {
    let mut output = io::stdout().lock();
    let written = output.write_all(text::lines(&scenario.text).as_bytes());
    match written.and_then(|()| output.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            return Err(format!("Error writing the scenario: {error}").into());
        }
        _ => {}
    }
    complain("Not carried over:");
    for line in &scenario.omitted {
        complain(format_args!("- {line}"));
    }
    Ok(())
}
