//! What every command implements.

use std::fs::File;
use std::io::{self, Read};
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// One command of the command line.
pub(super) trait Run: CommandFactory + FromArgMatches {
    /// Whether the command ignores its arguments.
    const IGNORES_ARGUMENTS: bool = false;

    /// Whether flags may follow positional arguments.
    const FLAGS_ANYWHERE: bool = false;

    /// Runs the command. An `Err` is printed, and gives exit code 1.
    fn run(self) -> impl Future<Output = Result<ExitCode, Failure>>;
}

/// Why a command failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failure {
    /// A failure with this message.
    Message(String),
    /// Invalid arguments. The message, if any, is followed by the command's help.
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

/// Reads at most `limit` bytes from a file, or from standard input for `-`. More is an error.
pub(super) fn read_input(path: &str, limit: u64) -> io::Result<Vec<u8>> {
    let input: Box<dyn Read> = match path {
        "-" => Box::new(io::stdin()),
        path => Box::new(File::open(path)?),
    };
    let mut bytes = Vec::new();
    if input.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(io::Error::other(format!("it is larger than {limit} bytes")));
    }
    Ok(bytes)
}
