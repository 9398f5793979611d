//! Selects the events of a subscription.

use serf_core::Event;

/// A class of events to [subscribe](crate::Handle::subscribe) to.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum EventFilter {
    /// [`Event::Member`]: joins, leaves, failures, updates and restarts.
    Members,
    /// [`Event::User`] and [`Event::EventsMissed`].
    UserEvents,
    /// [`Event::User`] with this name, and [`Event::EventsMissed`], since a lost event may have had it.
    UserEvent(String),
    /// [`Event::Query`].
    Queries,
    /// [`Event::Query`] with this name.
    Query(String),
    /// [`Event::Message`].
    Messages,
    /// [`Event::Request`]. A node refuses requests while no subscription has this filter.
    Requests,
    /// [`Event::StateChanged`] and [`Event::ClusterStateChanged`].
    State,
    /// All other events, such as suspicions, name conflicts and health changes.
    Diagnostics,
}

impl EventFilter {
    /// What [`Handle::events`](crate::Handle::events) subscribes to.
    pub(crate) const DEFAULT: [Self; 6] = [
        Self::Members,
        Self::UserEvents,
        Self::Queries,
        Self::Messages,
        Self::State,
        Self::Diagnostics,
    ];

    /// Returns the filter for user events with this name.
    pub fn user_event(name: impl Into<String>) -> Self {
        Self::UserEvent(name.into())
    }

    /// Returns the filter for queries with this name.
    pub fn query(name: impl Into<String>) -> Self {
        Self::Query(name.into())
    }

    pub(super) fn matches(&self, event: &Event) -> bool {
        match (event, self) {
            (Event::User(event), Self::UserEvent(name)) => *event.name == **name,
            (Event::Query(query), Self::Query(name)) => *query.name == **name,
            (Event::EventsMissed { .. }, Self::UserEvent(_)) => true,
            _ => *self == Self::of(event),
        }
    }

    pub(super) const fn of(event: &Event) -> Self {
        match event {
            Event::Member(_) => Self::Members,
            Event::User(_) | Event::EventsMissed { .. } => Self::UserEvents,
            Event::Query(_) => Self::Queries,
            Event::Message { .. } => Self::Messages,
            Event::Request(_) => Self::Requests,
            Event::StateChanged { .. } | Event::ClusterStateChanged => Self::State,
            _ => Self::Diagnostics,
        }
    }
}
