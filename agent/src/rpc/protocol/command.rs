//! The names of the commands.

/// First command on every connection.
pub const HANDSHAKE: &str = "handshake";
/// Authenticates with the RPC token.
pub const AUTH: &str = "auth";
/// Sends a user event.
pub const EVENT: &str = "event";
/// Declares a failed member as left.
pub const FORCE_LEAVE: &str = "force-leave";
/// Bans members or lifts their bans. Not supported by HashiCorp Serf.
pub const BAN: &str = "ban";
/// Lists the bans. Not supported by HashiCorp Serf.
pub const BANS: &str = "bans";
/// Joins a cluster.
pub const JOIN: &str = "join";
/// Lists the members.
pub const MEMBERS: &str = "members";
/// Lists the members that match a filter.
pub const MEMBERS_FILTERED: &str = "members-filtered";
/// Subscribes to events.
pub const STREAM: &str = "stream";
/// Subscribes to the log.
pub const MONITOR: &str = "monitor";
/// Ends a subscription.
pub const STOP: &str = "stop";
/// Leaves the cluster and stops the agent.
pub const LEAVE: &str = "leave";
/// Reloads the configuration. Not supported by HashiCorp's agents.
pub const RELOAD: &str = "reload";
/// Installs an encryption key everywhere.
pub const INSTALL_KEY: &str = "install-key";
/// Makes an installed key the primary one everywhere.
pub const USE_KEY: &str = "use-key";
/// Removes a key everywhere.
pub const REMOVE_KEY: &str = "remove-key";
/// Lists the keys of all members.
pub const LIST_KEYS: &str = "list-keys";
/// Replaces the key of all members with a new one. Not supported by HashiCorp's agents.
pub const ROTATE_KEY: &str = "rotate-key";
/// Changes the agent's tags.
pub const TAGS: &str = "tags";
/// Sends a query.
pub const QUERY: &str = "query";
/// Answers a query.
pub const RESPOND: &str = "respond";
/// Returns the agent's statistics.
pub const STATS: &str = "stats";
/// Returns a member's network coordinate.
pub const GET_COORDINATE: &str = "get-coordinate";
/// Returns a member's history. Not supported by HashiCorp's agents.
pub const WHY: &str = "why";
/// Drains or restores a local service. Not supported by HashiCorp's agents.
pub const SERVICE: &str = "service";
/// As [`SERVICE`], with a reason and a wait for the cluster. Not supported by HashiCorp's agents.
pub const DRAIN: &str = "drain";
/// Lists all service instances. Not supported by HashiCorp's agents.
pub const SERVICES: &str = "services";
/// Registers service instances. Not supported by HashiCorp's agents.
pub const REGISTER_SERVICE: &str = "register-service";
/// Removes a service instance. Not supported by HashiCorp's agents.
pub const DEREGISTER_SERVICE: &str = "deregister-service";
/// Reports to a TTL check. Not supported by HashiCorp's agents.
pub const SERVICE_HEARTBEAT: &str = "service-heartbeat";
/// Renders a template with the agent's current data. Not supported by HashiCorp's agents.
pub const RENDER: &str = "render";
/// Reads the members' key-value state. Not supported by HashiCorp's agents.
pub const STATE: &str = "state";
/// Subscribes to changes of key-value state. Not supported by HashiCorp's agents.
pub const WATCH_STATE: &str = "watch-state";
/// Writes keys for both the agent's node and the cluster (extension).
pub const SET_STATE: &str = "set-state";
/// Like [`SET_STATE`], for the node's own keys only.
pub const SET_LOCAL_STATE: &str = "set-local-state";
/// Like [`SET_STATE`], for the cluster's keys only.
pub const SET_CLUSTER_STATE: &str = "set-cluster-state";
/// Like [`STATE`], for the cluster's keys.
pub const CLUSTER_STATE: &str = "cluster-state";
/// Like [`WATCH_STATE`], for the cluster's keys.
pub const WATCH_CLUSTER_STATE: &str = "watch-cluster-state";
/// Waits until key-value state is on disk. Not supported by HashiCorp's agents.
pub const SAVE_STATE: &str = "save-state";
/// Lists or purges the events that wait for handlers. Not supported by HashiCorp's agents.
pub const QUEUE: &str = "queue";
/// Describes the cluster as a scenario for the simulator. Not supported by HashiCorp's agents.
pub const SCENARIO: &str = "scenario";
/// Says which paths between members are broken. Not supported by HashiCorp's agents.
pub const REACHABILITY: &str = "reachability";
/// Starts, checks, resumes, stops or inspects a staged roll-out. Not supported by HashiCorp's agents.
pub const ROLLOUT: &str = "rollout";
/// Lists the latest roll-outs. Not supported by HashiCorp's agents.
pub const ROLLOUTS: &str = "rollouts";
