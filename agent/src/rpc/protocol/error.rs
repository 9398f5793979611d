//! Error texts that clients match on.

/// The first command was not a handshake.
pub const HANDSHAKE_REQUIRED: &str = "Handshake required";
/// The handshake asked for another version.
pub const UNSUPPORTED_VERSION: &str = "Unsupported IPC version";
/// A second handshake.
pub const DUPLICATE_HANDSHAKE: &str = "Handshake already performed";
/// The agent requires a token.
pub const AUTH_REQUIRED: &str = "Authentication required";
/// The token is wrong.
pub const INVALID_AUTH: &str = "Invalid authentication token";
/// The command needs the token of `rpc_auth`, and the client has shown that of `rpc_read_auth`.
pub const READ_ONLY: &str = "Permission denied: the token is read-only";
/// No such command.
pub const UNSUPPORTED_COMMAND: &str = "Unsupported command";
/// A subscription with this `Seq` is open.
pub const STREAM_EXISTS: &str = "Stream with given sequence exists";
/// An element of the filter list is not known.
pub const INVALID_FILTER: &str = "Invalid event filter";
/// One monitor per connection.
pub const MONITOR_EXISTS: &str = "Monitor already exists";
/// The query is unknown or has timed out.
pub const INVALID_QUERY_ID: &str = "No pending queries matching ID";
/// A query could not be answered; the reason follows.
pub const RESPOND_FAILED: &str = "failed to respond to key query";
/// The query's name is reserved.
pub const QUERY_PREFIX: &str = "Queries cannot contain the '_serf_' prefix";
