//! `serf version`

use std::process::ExitCode;

use serf_core::{BUILD, Versions};

use super::command::{Failure, Run};
use super::output::say;

/// Prints the program version, the protocol version and the build.
#[derive(Debug, clap::Parser)]
#[command(name = "serf version")]
pub(super) struct Version {
    /// Ignored
    #[arg(hide = true)]
    rest: Vec<String>,
}

impl Run for Version {
    const IGNORES_ARGUMENTS: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        say(env!("CARGO_PKG_VERSION"));
        say(format_args!(
            "Agent Protocol: {} (Understands back to: {})",
            Versions::CURRENT.delegate_cur,
            Versions::CURRENT.delegate_min
        ));
        say(format_args!(
            "Build: commit {}, core {BUILD}",
            env!("SERF_COMMIT")
        ));
        Ok(ExitCode::SUCCESS)
    }
}
