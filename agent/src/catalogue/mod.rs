//! What is there now: the members, what they offer and say, and the last event of each name.
//!
//! Whatever follows the cluster reads this one view: templates and names today. It exists from the
//! moment that somebody asks for it; an agent where nobody does pays nothing. Events only tell that
//! something changed. What is true then, the node is asked, so that no order of events matters.

mod doubt;
mod instance;
mod snapshot;
mod view;

use std::sync::Arc;
use std::time::Duration;

use serf_core::Event;
use serf_tokio::{Events, Handle};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

pub(crate) use crate::service::is_name;
use doubt::Doubt;
pub(crate) use doubt::Trust;
pub(crate) use instance::{Instance, State};
pub(crate) use snapshot::{Directory, Endpoint, Host, Service, Snapshot};
pub(crate) use view::LastEvent;
use view::LastEvents;
pub(crate) use view::{AllStates, Node, View};

/// How long further events are waited for, so that a burst costs one look and not hundreds.
const BURST: Duration = Duration::from_millis(50);

/// The latest view, for any number of readers.
#[derive(Debug)]
pub(crate) struct Catalogue {
    views: watch::Sender<Arc<View>>,
}

impl Catalogue {
    /// Follows the node for as long as it runs. `doubt_below` is the share of the members below which
    /// it doubts itself: see [`Trust`].
    pub(crate) fn follow(handle: Handle, doubt_below: f64) -> Self {
        let views = watch::Sender::new(Arc::default());
        tokio::spawn(follow(handle, Doubt::new(doubt_below), views.clone()));
        Self { views }
    }

    /// The views, from the present one on. Before the node was asked for the first time that one has
    /// no member at all; later it has at least this one.
    pub(crate) fn views(&self) -> watch::Receiver<Arc<View>> {
        self.views.subscribe()
    }

    /// Returns a receiver of the current snapshot and all later ones.
    pub(crate) fn snapshots(&self) -> Snapshots {
        let mut views = self.views();
        let (sender, snapshots) = watch::channel(Arc::default());
        tokio::spawn(async move {
            loop {
                let view = Arc::clone(&views.borrow_and_update());
                let hosts = view.members.iter().map(host).map(Arc::new).collect();
                let snapshot = Snapshot {
                    local: view.local.clone(),
                    directory: Arc::new(Directory::new(hosts)),
                    events: Arc::new(view.events.clone()),
                    states: Arc::clone(&view.states),
                    trust: view.trust,
                };
                if sender.send(Arc::new(snapshot)).is_err() || views.changed().await.is_err() {
                    return;
                }
            }
        });
        snapshots
    }

    /// Why others should doubt this node, too, if they should.
    pub(crate) fn doubt(&self) -> Option<String> {
        self.views.borrow().trust.reason()
    }
}

/// Receives snapshots. The initial one has no hosts and is [`Trust::Alone`].
pub(crate) type Snapshots = watch::Receiver<Arc<Snapshot>>;

fn host(node: &Node) -> Host {
    let instance = |offer: &crate::service::Offer| Instance {
        state: match offer.state {
            _ if !node.there => State::Failed,
            crate::service::State::Up => State::Up,
            crate::service::State::Down => State::Down,
            crate::service::State::Out => State::Out,
        },
        ..Instance::new(&offer.name, offer.port)
    };
    Host {
        name: node.name.clone(),
        addr: node.addr,
        status: node.status,
        present: node.there,
        tags: node.tags.clone(),
        instances: node.offers.iter().map(instance).map(Arc::new).collect(),
    }
}

async fn follow(handle: Handle, mut doubt: Doubt, views: watch::Sender<Arc<View>>) {
    let mut events = handle.events();
    let mut last = LastEvents::default();
    let Ok(states) = handle.states().await else {
        return;
    };
    loop {
        let began = Instant::now();
        let Ok(members) = handle.members().await else {
            return;
        };
        let trust = doubt.judge(&members, handle.name());
        let view = View::new(&members, handle.name(), &doubt, trust, &last, states.all());
        views.send_if_modified(|present| {
            let news = **present != view;
            if news {
                present.trust.log_change(view.trust);
                *present = Arc::new(view);
            }
            news
        });
        // In a large cluster a look takes its time. It may have a tenth of it.
        let pause = BURST.max(began.elapsed() * 10);
        if !next(&mut events, &mut last, pause).await {
            return;
        }
    }
}

/// Waits until something may have changed, and then for this long for what else does. False when the
/// node has stopped.
async fn next(events: &mut Events, last: &mut LastEvents, pause: Duration) -> bool {
    let mut until = None;
    loop {
        let event = match until {
            None => events.next().await,
            Some(until) => match timeout_at(until, events.next()).await {
                Ok(event) => event,
                Err(_) => return true,
            },
        };
        let news = match event {
            None => return false,
            Some(Ok(Event::User(event))) => last.note(&event),
            Some(Ok(Event::Member(_) | Event::StateChanged { .. })) => true,
            Some(Ok(_)) => false,
            // Something was missed: it may have been about a member.
            Some(Err(_)) => true,
        };
        if news {
            until.get_or_insert_with(|| Instant::now() + pause);
        }
    }
}

#[cfg(test)]
pub(crate) mod fixture {
    use std::net::SocketAddr;

    use serf_core::{Status, Tags};

    use super::Node;
    use crate::service::offers;

    /// Returns a member with these tags.
    pub(crate) fn host(name: &str, ip: &str, status: Status, tags: &[(&str, &str)]) -> super::Host {
        super::host(&node(name, ip, status, tags))
    }

    /// Returns a trusted snapshot of these members, as seen by `local`.
    pub(crate) fn snapshot(local: &str, hosts: Vec<super::Host>) -> super::Snapshot {
        let hosts = hosts.into_iter().map(Into::into).collect();
        super::Snapshot {
            local: local.to_owned(),
            directory: super::Directory::new(hosts).into(),
            trust: super::Trust::Sure,
            ..Default::default()
        }
    }

    /// A member with these tags.
    pub(crate) fn node(name: &str, ip: &str, status: Status, tags: &[(&str, &str)]) -> Node {
        let own = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let mut tags: Tags = tags.iter().map(own).collect();
        let offers = offers(&mut tags);
        Node {
            name: name.to_owned(),
            addr: SocketAddr::new(ip.parse().unwrap(), 7946),
            status,
            there: status == Status::Alive,
            tags,
            offers,
        }
    }
}
