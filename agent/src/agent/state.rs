//! What this node says beyond its tags.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_tokio::{CallError, States, Stopped};

use super::Agent;
use crate::refusal;

/// A key of a member with its value, for people and programs.
#[derive(Debug, Clone, PartialEq, serde::Serialize)]
pub(crate) struct Entry {
    pub(crate) node: String,
    pub(crate) key: String,
    pub(crate) value: String,
    /// Of two values, the one with the higher version is newer.
    pub(crate) version: u64,
}

/// Which entries somebody wants.
#[derive(Debug, Clone, Default)]
pub(crate) struct Wanted {
    /// Whose; of all members if none is named.
    pub(crate) nodes: Vec<String>,
    /// What the keys begin with.
    pub(crate) prefix: String,
    /// The whole key, of which only the newest value is wanted.
    pub(crate) newest: Option<String>,
}

impl Wanted {
    /// By member and key. There may be many.
    pub(crate) fn find(&self, states: &States) -> Vec<Entry> {
        let entry = |node: &str, key: &str, value: &serf_tokio::StateValue| Entry {
            node: node.to_owned(),
            key: key.to_owned(),
            value: value.text().to_owned(),
            version: value.version().get(),
        };
        if let Some(key) = &self.newest {
            let newest = states.newest(key).into_iter();
            return newest.map(|(node, it)| entry(&node, key, &it)).collect();
        }
        let all = states.all();
        let mut found = Vec::new();
        for (node, state) in &*all {
            if self.nodes.is_empty() || self.nodes.iter().any(|it| *node == *it) {
                let wanted = state
                    .iter()
                    .filter(|(key, _)| key.starts_with(&self.prefix));
                found.extend(wanted.map(|(key, value)| entry(node, key, value)));
            }
        }
        found
    }
}

impl Agent {
    /// Removes and then sets keys in the state of this node, for good or for a time.
    ///
    /// # Errors
    /// In words for the operator. What was done before that stays so.
    pub(crate) async fn change_state(
        &self,
        set: BTreeMap<String, String>,
        delete: Vec<String>,
        ttl: Option<Duration>,
    ) -> Result<(), String> {
        let said = |error: CallError| refusal::of_call(&error);
        for key in delete {
            self.handle.remove_state(key).await.map_err(said)?;
        }
        for (key, value) in set {
            let set = match ttl {
                Some(ttl) => self.handle.set_state_for(key, value, ttl).await,
                None => self.handle.set_state(key, value).await,
            };
            set.map_err(said)?;
        }
        Ok(())
    }

    /// Takes over what the configuration says now, and no longer says. A value that is there already
    /// stays as it is, with its version: it is no newer than others for being configured.
    ///
    /// # Errors
    /// As [`change_state`](Self::change_state).
    pub(crate) async fn configure_state(
        &self,
        before: &BTreeMap<String, String>,
        now: &BTreeMap<String, String>,
    ) -> Result<(), String> {
        if before.is_empty() && now.is_empty() {
            return Ok(());
        }
        let own = self.handle.state(self.handle.name()).await;
        let own = own.map_err(|stopped: Stopped| stopped.to_string())?;
        let has = |key: &str, value: &str| {
            let own = own.as_ref().and_then(|own| own.get(key));
            own == Some(value)
        };
        let gone = before.iter();
        let gone = gone.filter(|(key, value)| !now.contains_key(*key) && has(key, value));
        let gone = gone.map(|(key, _)| key.clone()).collect();
        let mut new = now.clone();
        new.retain(|key, value| !has(key, value));
        self.change_state(new, gone, None).await
    }
}
