//! The last user event of each name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Names that are remembered in addition to the pinned ones.
const MAX_UNPINNED_NAMES: usize = 1024;
const MAX_PINNED_NAMES: usize = 1024;

/// The last event of a name.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LastEvent {
    /// Its Lamport time.
    pub(crate) time: u64,
    pub(crate) payload: Arc<[u8]>,
}

/// A bounded map that evicts the oldest name, except for names that occur in a template.
#[derive(Debug, Default)]
pub(super) struct LastEvents {
    pub(super) by_name: Arc<BTreeMap<String, LastEvent>>,
    evictable: BTreeSet<(u64, String)>,
    templates: Vec<String>,
}

impl LastEvents {
    /// Pins the names that occur in these texts, and no others.
    pub(super) fn pin(&mut self, templates: Vec<String>) {
        self.templates = templates;
        let all = self.by_name.iter();
        self.evictable = all.map(|(name, it)| (it.time, name.clone())).collect();
    }

    /// Records an event, unless a later one of that name is known.
    pub(super) fn record(&mut self, name: &str, event: LastEvent) {
        let time = event.time;
        if self.by_name.get(name).is_some_and(|last| last.time > time) {
            return;
        }
        let by_name = Arc::make_mut(&mut self.by_name);
        if let Some(replaced) = by_name.insert(name.to_owned(), event) {
            self.evictable.remove(&(replaced.time, name.to_owned()));
        }
        self.evictable.insert((time, name.to_owned()));
        while self.evictable.len() > MAX_UNPINNED_NAMES
            && let Some((_, oldest)) = self.evictable.pop_first()
        {
            let pinned = self.templates.iter().any(|text| text.contains(&oldest));
            if !pinned || by_name.len() > MAX_UNPINNED_NAMES + MAX_PINNED_NAMES {
                by_name.remove(&oldest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_names_are_evicted_unless_a_template_mentions_them() {
        let event = |time| LastEvent {
            time,
            payload: Arc::default(),
        };
        let mut events = LastEvents::default();
        events.pin(vec!["{{ events.deploy.payload }}".to_owned()]);
        events.record("deploy", event(2));
        events.record("deploy", event(1));
        for time in 3..5000 {
            events.record(&format!("job-{time}"), event(time));
        }
        assert_eq!(events.by_name.len(), MAX_UNPINNED_NAMES + 1);
        assert_eq!(events.by_name["deploy"].time, 2);
    }
}
