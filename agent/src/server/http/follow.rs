//! `/v1/changes`: the cluster as server-sent events.
//!
//! One task watches the node and encodes each change once for all followers. A follower that reads
//! slowly skips frames, and gets the difference between the last one it saw and the current one.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http_body_util::channel::Sender;
use hyper::Method;
use hyper::body::Bytes;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value, json};
use serf_core::{Event, Name};
use tokio::sync::{Notify, broadcast, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::answer::{Answer, Refusal, deliver, stream, written};
use super::limits::Streams;
use super::read::milliseconds;
use super::roster::{Members, Roster};
use crate::agent::events::accepted::AcceptedEvents;
use crate::agent::reports::story::tell;
use crate::cluster::catalogue::Trust;
use crate::cluster::distance::{DISTANCE_LIFETIME, DistanceCache};

/// The shortest time between two frames. A change after a quiet period is sent at once.
const FRAME_INTERVAL: Duration = Duration::from_millis(5);

/// Events that a follower may fall behind before it loses some.
const EVENT_BACKLOG: usize = 512;

/// What all followers share.
pub(super) struct Feed {
    local: Name,
    roster: Arc<Roster>,
    distance_cache: Arc<DistanceCache>,
    /// `None` while there are no followers.
    frames: watch::Sender<Option<Arc<Frame>>>,
    events: broadcast::Sender<Bytes>,
    subscribed: Notify,
}

impl Feed {
    pub(super) fn new(
        local: Name,
        roster: Arc<Roster>,
        distance_cache: Arc<DistanceCache>,
    ) -> Self {
        Self {
            local,
            roster,
            distance_cache,
            frames: watch::Sender::new(None),
            events: broadcast::Sender::new(EVENT_BACKLOG),
            subscribed: Notify::new(),
        }
    }

    /// Sends an encoded event to the current followers, if any.
    pub(super) fn send(&self, event: String) {
        let _ = self.events.send(event.into());
    }
}

/// The cluster at one moment. Frame 0 is the empty one that a new follower starts from.
#[derive(Default)]
struct Frame {
    number: u64,
    members: Arc<Members>,
    cluster: Value,
    /// The encoded event. It is repeated even if equal, which keeps the connection alive.
    distances: Arc<String>,
    since_empty: OnceLock<Bytes>,
    since_previous: OnceLock<Bytes>,
}

impl Frame {
    /// Returns the events that bring a follower from `known` to this frame.
    fn since(&self, known: &Self) -> Bytes {
        let cache = match known.number {
            0 => &self.since_empty,
            number if number + 1 == self.number => &self.since_previous,
            _ => return self.difference(known),
        };
        cache.get_or_init(|| self.difference(known)).clone()
    }

    fn difference(&self, known: &Self) -> Bytes {
        let mut text = String::new();
        for (name, entry) in &*self.members {
            if known
                .members
                .get(name)
                .is_none_or(|it| !Arc::ptr_eq(it, entry))
            {
                text += &encode("member", &**entry);
            }
        }
        for name in known.members.keys() {
            if !self.members.contains_key(name) {
                text += &encode("gone", &json!({ "name": name }));
            }
        }
        if self.cluster != known.cluster {
            text += &encode("cluster", &self.cluster);
        }
        if !Arc::ptr_eq(&self.distances, &known.distances) {
            text += &self.distances;
        }
        text.into()
    }
}

pub(super) fn changes(
    feed: &Arc<Feed>,
    followers: &Streams,
    method: &Method,
) -> Result<Answer, Refusal> {
    let (reply, client) = stream("text/event-stream", 1);
    if *method == Method::HEAD {
        return Ok(reply.into());
    }
    let work = Some(followers.admit(follow(Arc::clone(feed), client))?);
    Ok(Answer { reply, work })
}

/// Forwards the feed to one client until it disconnects or stalls.
async fn follow(feed: Arc<Feed>, mut client: Sender<Bytes>) {
    let mut frames = feed.frames.subscribe();
    let mut events = feed.events.subscribe();
    frames.mark_changed();
    feed.subscribed.notify_one();
    let mut known = Arc::<Frame>::default();
    loop {
        let part = tokio::select! {
            event = events.recv(), if known.number > 0 => event.unwrap_or_default(),
            _ = frames.changed() => {
                let Some(frame) = frames.borrow_and_update().clone() else { continue };
                let previous = std::mem::replace(&mut known, frame);
                known.since(&previous)
            }
        };
        if !part.is_empty() && !deliver(&mut client, part).await {
            return;
        }
    }
}

/// Fills the feed whenever it has followers, until the node stops.
pub(super) async fn publish(feed: Arc<Feed>, events: AcceptedEvents) {
    loop {
        feed.subscribed.notified().await;
        tokio::select! {
            biased;
            () = feed.frames.closed() => {}
            () = publish_events(&feed, &events) => return,
            _ = publish_frames(&feed) => return,
        }
        feed.frames.send_replace(None);
    }
}

async fn publish_events(feed: &Feed, events: &AcceptedEvents) {
    let mut events = events.subscribe();
    while let Some(event) = events.next().await {
        if let Some(text) = event.ok().and_then(|it| describe(&feed.local, &it)) {
            feed.send(text);
        }
    }
}

async fn publish_frames(feed: &Feed) -> Option<()> {
    let mut snapshots = feed.roster.snapshots.clone();
    snapshots
        .wait_for(|it| !it.directory.hosts.is_empty())
        .await
        .ok()?;
    let mut distances = Arc::default();
    let mut distances_due = Instant::now();
    let mut number = 0;
    loop {
        let began = Instant::now();
        let snapshot = Arc::clone(&snapshots.borrow_and_update());
        let members = feed.roster.current();
        // In a large cluster, listing the members may use a fifth of the time.
        let pause = FRAME_INTERVAL.max(began.elapsed() * 4);
        if distances_due <= began {
            let measured = feed
                .distance_cache
                .get(members.keys().map(String::as_str))
                .await;
            let measured = measured
                .iter()
                .map(|(name, it)| (name.clone(), milliseconds(*it).into()));
            distances = Arc::new(encode("distances", &measured.collect::<Map<_, _>>()));
            distances_due = Instant::now() + DISTANCE_LIFETIME;
        }
        let cluster = json!({
            "node": snapshot.local, "members": members.len(), "doubt": snapshot.trust.reason(),
            "alone": snapshot.trust == Trust::Alone,
        });
        number += 1;
        feed.frames.send_replace(Some(Arc::new(Frame {
            number,
            members,
            cluster,
            distances: Arc::clone(&distances),
            ..Frame::default()
        })));

        sleep(pause).await;
        let catalogue_changed = snapshots.wait_for(|it| {
            it.trust != snapshot.trust || !Arc::ptr_eq(&it.directory, &snapshot.directory)
        });
        tokio::select! {
            changed = catalogue_changed => drop(changed.ok()?),
            () = sleep_until(distances_due) => {}
        }
    }
}

/// Encodes a user event or an event about a member. Returns `None` for all others.
fn describe(local: &Name, event: &Event) -> Option<String> {
    let time = format!("{:.3}", Timestamp::now());
    if let Event::User(event) = event {
        let payload = String::from_utf8_lossy(&event.payload);
        let data = json!({ "time": time, "name": &*event.name, "payload": payload });
        return Some(encode("user", &data));
    }
    let (node, event, cause) = tell(local, event)?;
    let data = json!({ "time": time, "node": node, "event": event, "cause": cause });
    Some(encode("happening", &data))
}

pub(super) fn encode(event: &str, data: &impl Serialize) -> String {
    format!("event: {event}\ndata: {}\n\n", written(data))
}
