//! The node's errors in the wording of HashiCorp's agent.

use serf_core::CommandError;
use serf_tokio::{BindError, CallError};

/// Why a call failed.
pub(crate) fn of_call(error: &CallError) -> String {
    match error {
        CallError::Refused(refused) => refusal(refused),
        other => other.to_string(),
    }
}

/// Why a node could not be started.
pub(crate) fn of_start(error: &BindError) -> String {
    match error {
        BindError::Refused(refused) => refusal(refused),
        other => other.to_string(),
    }
}

/// Scripts match HashiCorp's messages to the end of the line, so details go on the next one.
fn refusal(error: &CommandError) -> String {
    let text = error.to_string();
    match error {
        CommandError::TagsTooLarge { .. } | CommandError::NoQueries { .. } => {
            text.replacen(": ", "\n", 1)
        }
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_messages_keep_their_first_line() {
        let refused = |error| of_call(&CallError::Refused(error));
        let size = 600;
        let limit = 512;
        assert_eq!(
            refused(CommandError::TagsTooLarge { size, limit }),
            "Encoded length of tags exceeds limit of 512 bytes\nit is 600"
        );
        let text = refused(CommandError::NoQueries { spoken: 3 });
        assert!(
            text.starts_with("Feature not supported\nqueries need "),
            "{text}"
        );
    }
}
