//! Integration tests of the agent and its command line.

// These tests bind addresses all over 127.0.0.0/8, which only Linux routes to loopback.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

mod audit;
mod backends;
mod catching_up;
mod cluster;
mod command_line;
mod conditions;
mod containers;
mod drains;
mod endings;
mod event_bursts;
mod eviction;
mod files;
mod foreign_text;
mod handler_input;
mod handler_restarts;
mod handlers;
mod http;
mod http_clients;
mod images;
mod keys;
mod large_events;
mod machines;
mod many_members;
mod mixed;
mod monitoring;
mod names;
mod one_way;
mod operations;
mod oracle;
mod outputs;
mod page;
mod partition;
mod preflight;
mod protocol_versions;
mod python_client;
mod queries;
mod readiness;
mod recording;
mod refusals;
mod registration;
mod released;
mod reload;
mod responders;
mod restarts;
mod rollouts;
mod rotation;
mod rpc_client;
mod rpc_guards;
mod rpc_oracle;
mod rpc_server;
mod rpc_transcripts;
mod scenario;
mod secrets;
mod services;
mod signing;
mod states;
mod storage;
mod support;
mod templates;
mod tokens;
mod waiting_events;
