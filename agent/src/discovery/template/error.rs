//! Why a template cannot be rendered or installed.

use std::error::Error as _;
use std::io;
use std::path::{Path, PathBuf};

use minijinja::ErrorKind;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("cannot {action} {}: {cause}{}", path.display(), hint(cause))]
    File {
        action: &'static str,
        path: PathBuf,
        cause: io::Error,
    },
    /// The engine's own error holds the template's variables, which may be too deep to drop on
    /// another thread's stack.
    #[error("{message}")]
    Render {
        kind: ErrorKind,
        bad_value: bool,
        message: String,
    },
    #[error("unknown {kind} `{name}` (in {template}:{line})")]
    Unknown {
        kind: &'static str,
        name: String,
        template: String,
        line: usize,
    },
    #[error("a string is compared with a number: convert it with `| int` (in {template}:{line})")]
    Comparison { template: String, line: usize },
    #[error("{template} takes more than {steps} steps to render: look for nested loops")]
    TooManySteps { template: String, steps: u64 },
    #[error("{template} renders to more than {mebibytes} MiB")]
    TooLarge { template: String, mebibytes: usize },
    #[error("{template} has more than {tokens} names, literals and operators")]
    TooLong { template: String, tokens: usize },
    #[error("cannot start a thread to render on: {0}")]
    Thread(io::Error),
    #[error("not changed because `{command}` failed: {output}")]
    Check { command: String, output: String },
    #[error("written, but `{command}` failed: {output}")]
    Command { command: String, output: String },
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

impl From<minijinja::Error> for Error {
    fn from(error: minijinja::Error) -> Self {
        Self::Render {
            kind: error.kind(),
            bad_value: error.source().is_some_and(|it| it.is::<BadValue>()),
            message: error.to_string(),
        }
    }
}

/// A mistake in a template that does not depend on the cluster.
#[derive(Debug, thiserror::Error)]
pub(super) enum BadValue {
    #[error("a value is nested more than {0} levels deep")]
    TooDeep(usize),
    #[error("only data and namespaces can be assigned to a namespace, not a function")]
    NotData,
    #[error("a namespace cannot contain itself")]
    Cyclic,
    #[error("namespaces are assigned to each other too often (the limit is {0} levels in total)")]
    TooManyLinks(usize),
}

impl Error {
    pub(super) fn file(
        action: &'static str,
        path: &Path,
    ) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |cause| Self::File {
            action,
            path,
            cause,
        }
    }
}

fn hint(cause: &io::Error) -> &'static str {
    match cause.kind() {
        io::ErrorKind::ReadOnlyFilesystem => " (under systemd, add it to ReadWritePaths)",
        _ => "",
    }
}
