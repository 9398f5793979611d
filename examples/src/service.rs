//! A replicated service: each instance maps keys to owners, broadcasts invalidations and queries its
//! peers.
//!
//! [`serve`] knows no runtime adapter. `bin/service.rs` runs it on real sockets, and `service/tests.rs`
//! in a simulation.

use std::collections::BTreeSet;
use std::time::Duration;

use async_channel::Receiver;
use serf_runtime::{Answer, Event, EventFilter, Handle, JoinOptions, QueryParams};

use crate::Result;

/// Asks all instances how many keys they remember.
async fn ask(node: Handle, say: impl Fn(String)) {
    let asked = node.query("remembered", b"", QueryParams::default()).await;
    let Ok(mut answers) = asked else {
        return say("the node has stopped".into());
    };
    while let Some(answer) = answers.next().await {
        if let Answer::Response { from, payload } = answer {
            let count = String::from_utf8_lossy(&payload);
            say(format!("{from} remembers {count}"));
        }
    }
}

/// Joins `seeds` and executes `commands`. Leaves the cluster when they end.
///
/// # Errors
/// Fails if the node stops unexpectedly, or if a key has no owner.
pub async fn serve(
    node: Handle,
    seeds: &[String],
    commands: Receiver<String>,
    say: impl Fn(String) + Clone + Send + 'static,
) -> Result {
    let mut events = node.subscribe([
        EventFilter::user_event("changed"),
        EventFilter::query("remembered"),
    ]);
    let mut view = node.view().await?;
    // All instances can start at once, in any order.
    let retrying = JoinOptions::new().retry(Duration::from_secs(1));
    node.join_with(seeds, retrying).await?;
    let mut cache = BTreeSet::new();
    loop {
        tokio::select! {
            // A simulation's seed does not control tokio's random order.
            biased;
            Ok(()) = view.changed() => say(format!("{} instances", view.alive().len())),
            event = events.next() => match event {
                Some(Ok(Event::User(event))) => {
                    cache.remove(&*String::from_utf8_lossy(&event.payload));
                }
                Some(Ok(Event::Query(query))) => {
                    // Fails if the query has expired, which is no reason to stop.
                    let _ = node.respond(query.key, cache.len().to_string().as_bytes()).await;
                }
                // `EventsMissed` or `Lagged`: invalidations may have been lost.
                Some(_) => cache.clear(),
                None => return Ok(node.ended().await?),
            },
            command = commands.recv() => {
                let Ok(command) = command else {
                    node.leave().await?;
                    return Ok(());
                };
                match command.split_once(' ').unwrap_or((&command, "")) {
                    ("get", key) => {
                        cache.insert(key.to_owned());
                        let owners = view.owners_where(key, 1, |it| it.tag("draining").is_none());
                        let owner = owners.first().ok_or("all instances are draining")?;
                        say(format!("{key} belongs to {}", owner.name()));
                    }
                    ("changed", key) => drop(node.user_event("changed", key.as_bytes(), false).await?),
                    ("drain", _) => drop(node.set_tag("draining", "1").await?),
                    ("remembered", _) => drop(node.spawn(ask(node.clone(), say.clone()))),
                    _ => say("expected: get KEY, changed KEY, drain, or remembered".into()),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
