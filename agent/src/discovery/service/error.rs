//! Why a service definition or an operation on services is refused.

use serf_tokio::CallError;
use serf_tokio::files::{FileError, NotJson};

#[derive(Debug, thiserror::Error)]
pub(crate) enum ServiceError {
    #[error("invalid service definition: {0}")]
    NotJson(#[from] NotJson),
    #[error("invalid service definition: {0}")]
    Syntax(#[from] serde_json::Error),
    #[error("invalid service definition: {0}")]
    Shape(#[from] serde_path_to_error::Error<serde_json::Error>),
    #[error("'{id}': {problem}")]
    Invalid { id: String, problem: Problem },
    #[error("'{0}' is defined twice: give each instance its own id")]
    Duplicate(String),
    #[error("an agent can have at most {0} instances")]
    TooMany(usize),
    #[error(
        "the instances need {needed} bytes of key-value state, but {free} are free: raise state_size_limit on all agents"
    )]
    TooLarge { needed: usize, free: usize },
    #[error("this agent offers no service '{name}' (it offers {known})")]
    Unknown { name: String, known: String },
    #[error("'{0}' is defined in the configuration: change it there, or drain it")]
    Configured(String),
    #[error("the whole host is out of service: undo that first, with -in-all")]
    HostDrained,
    #[error("'{0}' has no TTL check")]
    NoTtl(String),
    #[error("protocol 2 cannot announce services")]
    Protocol,
    #[error(transparent)]
    Load(FileError),
    #[error("the change is in effect, but will not survive a restart: {0}")]
    Save(FileError),
    #[error(transparent)]
    Announce(#[from] CallError),
}

/// What is wrong with one definition.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    #[error("invalid {key} '{value}': expected {expected}")]
    Value {
        key: &'static str,
        value: String,
        expected: &'static str,
    },
    #[error("port is missing or 0: expected 1 to 65535")]
    NoPort,
    #[error("check needs exactly one of http, tcp, command, args and ttl")]
    CheckKind,
    #[error("command, args and tls_ca_file are allowed only in configuration files")]
    ConfigOnly,
    #[error(transparent)]
    CaFile(#[from] std::io::Error),
}

impl Problem {
    pub(super) fn value(key: &'static str, value: impl ToString, expected: &'static str) -> Self {
        let value = value.to_string();
        Self::Value {
            key,
            value,
            expected,
        }
    }
}
