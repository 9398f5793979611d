//! Gives a `network` fault the scenario's values for the keys that it leaves out.
//!
//! Only the file shows whether a key was left out or set to its default, so this happens while it is parsed.

use toml::de::DeValue;

use crate::scenario::format::model::Model;
use crate::scenario::format::tables::network::Network;
use crate::scenario::format::values::units::Share;

impl Model {
    /// Completes the `network` faults that were read from `file`. Versions before 0.1.7 gave their other keys the
    /// defaults, so it warns wherever that makes a difference.
    pub(super) fn inherit_network(&mut self, file: &DeValue<'_>) {
        // A generator has written these, and gave each fault a whole network.
        let is_generated = self.expect.lenient || self.expect.audit;
        for (nth, fault) in self.faults.iter_mut().enumerate() {
            let Some(own) = &mut fault.network else {
                continue;
            };
            let mut left_out = self.network.differences(own);
            left_out.retain(|key| !is_named(file, nth, key));
            if is_named(file, nth, "reorder") && own.reorder == Share::default() {
                left_out.retain(|key| *key != "reorder_by");
            }
            if std::mem::take(&mut own.reset) || left_out.is_empty() {
                continue;
            }
            let mut whole = own.clone();
            whole.copy(&left_out, &self.network);
            let keys = left_out.join(", ");
            // A fault that would otherwise change nothing is meant to remove those keys.
            let warning = if is_generated || whole == self.network {
                format!(
                    "fault.{nth} resets the network's {keys} to the default: give the value that it should have, \
                     or say `network.reset = true`"
                )
            } else {
                *own = whole;
                format!(
                    "fault.{nth} keeps the network's {keys}, which versions before 0.1.7 reset to the default: \
                     repeat the value in the fault, or say `network.reset = true`"
                )
            };
            self.wording.warnings.push(warning);
        }
    }

    /// Returns the scenario with `reset` in each fault that would otherwise be read with other values.
    pub(in crate::scenario) fn with_resets(&self) -> Self {
        let mut model = self.clone();
        let set = self.network.differences(&Network::default());
        for own in model
            .faults
            .iter_mut()
            .filter_map(|fault| fault.network.as_mut())
        {
            let printed = own.differences(&Network::default());
            own.reset = set.iter().any(|key| !printed.contains(key));
        }
        model
    }
}

fn is_named(file: &DeValue<'_>, nth: usize, key: &str) -> bool {
    let value = || {
        let fault = file.get("fault")?.get_ref().get(nth)?;
        fault.get_ref().get("network")?.get_ref().get(key)
    };
    value().is_some()
}
