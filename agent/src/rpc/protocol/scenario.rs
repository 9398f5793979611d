//! The message that describes a cluster to the simulator.

use crate::rpc::codec::records;

records! {
    /// Response to `scenario`.
    #[non_exhaustive]
    pub struct ScenarioResponse {
        /// A scenario file for `serf-sim`, in TOML.
        "Text" => text: String,
        /// What the scenario does not carry over, a line each. The file's first comment repeats it.
        "Omitted" => omitted: Vec<String>,
    }
}
