//! What every command implements.

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// One command of the command line.
pub(super) trait Run: CommandFactory + FromArgMatches {
    /// Whether it takes no notice of its arguments, whatever they are.
    const IGNORES_ARGUMENTS: bool = false;

    /// Whether flags may also stand behind other arguments.
    const FLAGS_ANYWHERE: bool = false;

    /// Carries it out. `Err` is printed and means exit code 1.
    fn run(self) -> impl Future<Output = Result<ExitCode, Failure>>;
}

/// Why a command failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failure {
    /// In these words.
    Message(String),
    /// The arguments make no sense: these words (if any), then the command's help.
    Usage(String),
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self::Message(text)
    }
}

/// Catches Ctrl-C from now on. `tokio::signal::ctrl_c` would catch it only while it is being awaited.
pub(super) fn interrupts() -> Result<Signal, Failure> {
    signal(SignalKind::interrupt()).map_err(|error| format!("Cannot catch signals: {error}").into())
}
