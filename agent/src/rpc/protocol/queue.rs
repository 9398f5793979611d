//! Messages that list and purge the events that wait for handlers.

use crate::rpc::codec::records;

records! {
    /// Body of `queue`. It selects the waiting runs that match every field that is not empty.
    #[non_exhaustive]
    pub struct QueueRequest {
        /// Whether to remove the selected runs. Only those of user events can be removed.
        "Purge" => purge: bool,
        /// A part of the handler's command.
        "Handler" => handler: String,
        /// The name of the event.
        "Name" => name: String,
        /// The name of the member that sent it.
        "From" => from: String,
        /// Its signer, as in `allowed_signers`.
        "Signer" => signer: String,
    }

    /// Response to `queue`.
    #[non_exhaustive]
    #[derive(serde::Serialize)]
    pub struct QueueResponse {
        /// The number of runs that were selected, or removed.
        "Total" => total: u64,
        /// The first 1,000 of them, in the order of their events.
        "Runs" => runs: Vec<QueuedRun>,
    }

    /// A run of a handler that has not started.
    #[non_exhaustive]
    #[derive(serde::Serialize)]
    pub struct QueuedRun {
        /// The handler's command.
        "Handler" => handler: String,
        /// The kind of event, such as `user` or `member-failed`.
        "Event" => event: String,
        /// The name of a user event or query; otherwise empty.
        "Name" => name: String,
        /// The member that sent a user event; empty if unknown.
        "From" => from: String,
        /// The signer; empty if the event has no verified signature.
        "Signer" => signer: String,
        /// How long the run has waited, in milliseconds. Time before a restart does not count.
        "WaitedMillis" => waited_ms: u64,
    }
}
