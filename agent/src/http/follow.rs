//! The cluster's changes as they happen, as server-sent events.
//!
//! Each client begins with everything that is there, and hears from then on what is different. Nothing
//! is kept for a slow one but what it was told last: it hears later, and then what is true by then.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::channel::Sender;
use hyper::body::Bytes;
use hyper::{Method, StatusCode};
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, json};
use serf_core::Event;
use tokio::time::{Instant, sleep_until, timeout};

use super::Server;
use super::answer::{Answer, STALLED, WAITING, failed, stream, written};
use super::read::milliseconds;
use super::roster::Members;
use crate::agent::tell;
use crate::catalogue::Trust;

/// How long further changes are waited for, so that a burst costs one look and not hundreds.
const BURST: Duration = Duration::from_millis(100);

/// How soon to look again while a member is suspected: nothing tells that it no longer is.
const SUSPENSE: Duration = Duration::from_secs(1);

/// How often distances are told, which also shows that the connection is open.
const DISTANCES: Duration = Duration::from_secs(10);

/// Bytes from which on a part is sent.
const PART: usize = 16 << 10;

pub(super) fn changes(server: &Arc<Server>, method: &Method) -> Answer {
    let (reply, sender) = stream("text/event-stream", WAITING);
    if *method == Method::HEAD {
        return reply.into();
    }
    let work = follow(Arc::clone(server), Output::new(sender));
    match server.long(async { drop(work.await) }) {
        Some(work) => Answer {
            reply,
            work: Some(work),
        },
        None => failed(
            StatusCode::SERVICE_UNAVAILABLE,
            "as many as can be are following the cluster already",
        )
        .into(),
    }
}

/// Tells a client everything until it goes or the node stops.
async fn follow(server: Arc<Server>, mut output: Output) -> Result<(), Gone> {
    let agent = &server.agent;
    let mut events = agent.handle.events();
    let mut views = agent.catalogue().snapshots();
    // At first it has not looked yet.
    drop(
        views
            .wait_for(|view| !view.directory.hosts.is_empty())
            .await,
    );
    let mut known = Arc::new(Members::new());
    let mut state = None;
    let mut distances = Instant::now();
    loop {
        let began = Instant::now();
        let trust = views.borrow_and_update().trust;
        let members = server.roster.current();
        for (name, entry) in &*members {
            if known.get(name).is_none_or(|it| !Arc::ptr_eq(it, entry)) {
                output.add("member", entry).await?;
            }
        }
        for name in known.keys().filter(|name| !members.contains_key(*name)) {
            output.add("gone", &json!({ "name": name })).await?;
        }
        known = members;
        let now = (known.len(), trust);
        if state.replace(now) != Some(now) {
            let cluster = json!({
                "node": agent.handle.name(), "members": known.len(), "doubt": trust.reason(),
                "alone": trust == Trust::Alone,
            });
            output.add("cluster", &cluster).await?;
        }
        if distances <= began {
            let near = server.near.of(known.keys().map(String::as_str)).await;
            let near = near
                .iter()
                .map(|(name, it)| (name.clone(), milliseconds(*it).into()));
            output
                .add("distances", &near.collect::<Map<_, _>>())
                .await?;
            distances = began + DISTANCES;
        }
        output.flush().await?;

        let suspense = known.values().any(|entry| entry.suspicion.is_some());
        let mut until = match suspense {
            true => distances.min(began + SUSPENSE),
            false => distances,
        };
        // In a large cluster a look takes its time. It may have a tenth of it.
        let pause = BURST.max(began.elapsed() * 10);
        loop {
            let event = tokio::select! {
                            event = events.next() => event,
                            Ok(()) = views.changed() => {
            until = until.min(Instant::now() + pause);
                                if views.borrow().trust != trust {
                                    until = Instant::now();
                                }
                                continue;
                            }
                            () = sleep_until(until) => break,
                        };
            let mut news = true;
            match event {
                None => return Ok(()),
                Some(Ok(Event::User(event))) => {
                    let payload = String::from_utf8_lossy(&event.payload);
                    let (time, name) = (now_as_text(), &*event.name);
                    let told = json!({ "time": time, "name": name, "payload": payload });
                    output.add("user", &told).await?;
                    output.flush().await?;
                    news = false;
                }
                Some(Ok(event)) => match tell(agent.handle.name(), &event) {
                    Some((node, event, cause)) => {
                        let time = now_as_text();
                        let told =
                            json!({ "time": time, "node": node, "event": event, "cause": cause });
                        output.add("happening", &told).await?;
                        output.flush().await?;
                    }
                    None => news = false,
                },
                // Something was missed: it may have been about a member.
                Some(Err(_)) => {}
            }
            if news {
                until = until.min(Instant::now() + pause);
            }
        }
    }
}

fn now_as_text() -> String {
    format!("{:.3}", Timestamp::now())
}

/// The client went, or reads no more.
struct Gone;

/// Gathers events, and sends them in parts that are worth it.
struct Output {
    sender: Sender<Bytes>,
    waiting: String,
}

impl Output {
    fn new(sender: Sender<Bytes>) -> Self {
        Self {
            sender,
            waiting: String::new(),
        }
    }

    async fn add(&mut self, event: &str, data: &impl Serialize) -> Result<(), Gone> {
        let data = written(data);
        self.waiting += &format!("event: {event}\ndata: {data}\n\n");
        match self.waiting.len() >= PART {
            true => self.flush().await,
            false => Ok(()),
        }
    }

    async fn flush(&mut self) -> Result<(), Gone> {
        let part = std::mem::take(&mut self.waiting);
        if part.is_empty() {
            return Ok(());
        }
        match timeout(STALLED, self.sender.send_data(Bytes::from(part))).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(Gone),
        }
    }
}
