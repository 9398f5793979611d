//! The description of each metric.

use serf_core::Counters;

/// Returns the description of a metric. The core describes the node's counters.
pub(super) fn help(name: &str) -> &'static str {
    match name {
        "agent.invoke" => "Run time of event handlers, by command line.",
        "agent.lagged" => "Times that the agent fell behind its node and lost events.",
        "agent.ipc.accept" => "RPC connections accepted.",
        "agent.ipc.command" => "RPC commands received.",
        "serf.events" => "User events received.",
        "serf.events.by_name" => "User events received, by name.",
        "agent.signature.accepted" => "Events and queries accepted with a valid signature.",
        "agent.signature.refused" => {
            "Events and queries refused for lack of a valid, unused signature."
        }
        "serf.member.failed" => "Members that failed.",
        "serf.member.join" => "Member joins, including rejoins.",
        "serf.member.left" => "Members that left.",
        "serf.member.reap" => "Members removed from the member list.",
        "serf.member.update" => "Updates of member metadata.",
        "serf.queries.by_name" => "Queries received, by name.",
        "member_up" => "Whether a member is alive (1) or has failed (0).",
        "member_flapping" => "1 for each member that fails and returns repeatedly.",
        "members_flapping" => "Members that fail and return repeatedly.",
        "members_preserved" => "Failed members that self-preservation keeps listed.",
        "service_instances" => "Instances of a service in the cluster, in any state.",
        "service_instances_up" => "Instances of a service in the cluster that receive traffic.",
        "service_out" => "Whether an instance of this agent is drained (1).",
        "service_up" => "Whether an instance of this agent is up (1).",
        "template_failing" => "Whether a template is failing (1) or its file is up to date (0).",
        "service_check" => "Duration of the health checks of an instance of this agent.",
        "service_check_failures" => "Failed health checks of an instance of this agent.",
        "rollout_failed" => "Whether the latest roll-out of a handler has failed on a host (1).",
        "rollout_stuck" => {
            "Whether the latest roll-out of a handler is blocked, is interrupted or has a stuck host (1)."
        }
        "root_info" => {
            "Always 1, with the member that broadcasts a large cluster's updates as a label."
        }
        "gossip_fallback" => "1 while a large cluster gossips its membership updates, by reason.",
        "build_info" => "Always 1, with this agent's version as a label.",
        "start_time_seconds" => "When this agent started, in seconds since 1970.",
        "ready" => "Whether /readyz passes (1).",
        "health_reason" => "Whether /healthz reports a reason (1), by its code.",
        "health_warning" => "Whether /healthz reports a warning (1), by its code.",
        "members_by_version" => "Live members, by the version that they run.",
        "state_bytes" => "Size of the key-value state, by scope.",
        "state_limit_bytes" => "Size limit of the key-value state, by scope.",
        "dns_queries" => "DNS queries answered, by response code.",
        "handler_failures" => "Handler runs that failed, timed out or could not start.",
        "handler_failing" => "Whether the last run of a handler failed (1), by command line.",
        "accept_errors" => "Failed accepts, for example when out of file descriptors.",
        "cannot_decrypt" => "Whether all recent incoming traffic failed to decrypt (1).",
        "coordinate_resets" => "Resets of the network coordinate.",
        "handler_backlog" => "Events and queries that wait for a handler, by command line.",
        "handler_dropped" => "Events and queries that a handler will not run on, by command line.",
        "handler_interrupted" => "Handler runs that the last stop or crash interrupted.",
        "health_score" => "Lifeguard's local health score; 0 is healthy.",
        "key_used_ratio" => {
            "Estimated fraction of the primary key's safe message count that has been used."
        }
        "members" => "Known members of any status, including this node.",
        "members_alive" => "Live members, including this node.",
        "members_failed" => "Members that failed.",
        "members_left" => "Members that left.",
        "members_lossy" => "Members that keep missing probes without failing.",
        "member_lossy" => "1 for each member that keeps missing probes without failing.",
        "members_slow" => "Members whose round trips are slow, or whose process keeps stalling.",
        "member_slow" => {
            "1 for each member whose round trips are slow, or whose process keeps stalling."
        }
        "queue_age_seconds" => "Age of the oldest queued broadcast, by queue.",
        "queue_depth" => "Queued broadcasts, by queue.",
        "queue_displaced" => "Broadcasts evicted from a full queue, by queue.",
        "receive_errors" => "Receive errors, mostly ICMP reports about earlier datagrams.",
        "refused_connections" => "Connections closed at once because too many were open.",
        "round_trip" => "Round-trip time of probes.",
        "send_buffer_full" => "Datagrams dropped because the socket's send buffer was full.",
        "send_errors" => "Datagrams that the system refused to send.",
        "snapshot_compactions" => "Snapshot compactions.",
        "snapshot_dropped" => "Snapshot records dropped because the disk was too slow.",
        "snapshot_failures" => "Failures to write the snapshot or the store beside it.",
        "store_failing" => "Whether changes are not reaching the store (1).",
        "store_failures" => "Failures to write the store.",
        "streams_accepted" => "Inbound streams accepted.",
        "streams_dialled" => "Outbound streams opened.",
        "overflowed_streams" => {
            "Streams aborted because their output exceeded the message size limit."
        }
        "subscribers" => "Internal subscriptions to the node's events.",
        "wakes" => "Wake-ups of the node's event loop.",
        of_node => Counters::describe(of_node).unwrap_or_default(),
    }
}
