//! Event handlers: commands that the agent runs on events.
//!
//! They run one at a time, in the order of the events and then of the configuration. A handler that
//! holds up the others for too long continues on its own. With a snapshot, the jobs are in the store.
//!
//! - `event`: the events that handlers and RPC clients receive
//! - `script`, `filter`: the configuration
//! - `queue`, `backlog`: jobs for all handlers and for one, their limits, and their entries in the store
//! - `schedule`: which job starts when
//! - `runner`: the task that starts them; `gate`: its last check; `selection`: listing and purging
//! - `responders`: declining a query once no handler and no client can answer it
//! - `command`, `invocation`, `output`: one process, its input and its output
//! - `failure`: tells the sender of a query why its handler has failed

mod backlog;
mod command;
pub(crate) mod event;
pub(crate) mod failure;
mod filter;
mod gate;
mod invocation;
mod output;
mod queue;
mod responders;
mod runner;
mod schedule;
mod script;
mod selection;

pub(crate) use filter::{EventFilter, UnknownFilter};
pub(crate) use gate::Gate;
pub(crate) use responders::{Responder, Responders};
pub(crate) use runner::{Handlers, Reservation, StepRun, Timeouts};
pub use script::{EventScript, InvalidScript};
pub(crate) use selection::{Selection, Waiting};

#[cfg(test)]
mod fixture {
    use std::time::Duration;

    use serf_core::message::{self, UserEvent};
    use serf_core::{LamportTime, MemberEventKind, QueryFlags};
    use serf_tokio::{Member, Options, Tags, bind};

    use crate::handler::event::AgentEvent;

    pub(super) async fn member(name: &str, tags: &[(&str, &str)]) -> Member {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let tags: Tags = tags.iter().map(owned).collect();
        let options = Options::new(name).bind("127.0.0.1:0").tags(tags);
        bind(options).await.unwrap().local().await.unwrap()
    }

    pub(super) fn member_event(kind: MemberEventKind, members: Vec<Member>) -> AgentEvent {
        AgentEvent::Member { kind, members }
    }

    pub(super) fn user_event(name: &str, payload: &str) -> AgentEvent {
        let message = UserEvent {
            ltime: LamportTime::new(7),
            name,
            payload: payload.as_bytes(),
            coalesce: false,
        };
        AgentEvent::User((&message).into(), None)
    }

    pub(super) fn query(name: &str, payload: &str) -> AgentEvent {
        let message = message::Query {
            ltime: LamportTime::new(9),
            id: 1,
            source: ([127, 0, 0, 1], 7946).into(),
            source_name: "b".into(),
            filters: message::Filters::Native(&[]),
            flags: QueryFlags::default(),
            relay_factor: 0,
            timeout: Duration::from_secs(1),
            name,
            payload: payload.as_bytes(),
        };
        AgentEvent::Query((&message).into(), None)
    }
}
