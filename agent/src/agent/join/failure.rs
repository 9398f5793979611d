//! The messages for failed joins.

use serf_core::StreamFailure;
use serf_tokio::{JoinError, SeedFailure, SeedFailureReason};

use crate::text;

/// Lists the failures of a join, one per line.
pub(crate) fn describe(error: &JoinError) -> String {
    let JoinError::Unreachable(failures) = error else {
        return error.to_string();
    };
    let mut text = match failures.len() {
        1 => "1 error occurred:\n".to_owned(),
        count => format!("{count} errors occurred:\n"),
    };
    for failure in failures {
        text.push_str(&format!("\t* {}\n", describe_failure(failure)));
    }
    text.push('\n');
    text
}

/// Lists the failures of a join on a single line, for the log.
pub(crate) fn describe_on_a_line(error: &JoinError) -> String {
    let text = describe(error);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join(" ")
}

/// Uses the wording of HashiCorp's agent where it has one.
fn describe_failure(failure: &SeedFailure) -> String {
    let SeedFailure { seed, addr, reason } = failure;
    let Some(addr) = addr else {
        return format!("Failed to resolve {seed}: {reason}");
    };
    let ip = addr.ip();
    match reason {
        SeedFailureReason::Exchange(
            StreamFailure::Refused | StreamFailure::Unreachable | StreamFailure::Prohibited,
        ) => {
            format!("Failed to join {ip}: dial tcp {addr}: connect: {reason}")
        }
        SeedFailureReason::Exchange(StreamFailure::TimedOut) => {
            format!("Failed to join {ip}: dial tcp {addr}: i/o timeout")
        }
        SeedFailureReason::Exchange(StreamFailure::Reset) => format!(
            "Failed to join {ip}: {addr}: {reason}: the peer may be at its connection limit, may \
             have another label, or may not be a Serf agent"
        ),
        // The reason may contain a peer's text.
        _ => format!(
            "Failed to join {ip}: {addr}: {}",
            text::line(&reason.to_string())
        ),
    }
}
