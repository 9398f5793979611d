//! A burst of user events among nodes in one process: the send rate, and whether every node
//! receives all of them.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_lite::future::or;
use serf_runtime::{Event, Events, Options};
use serf_tests::{Runtime, loopback};

use crate::Scale;
use crate::crowd::until;

/// The timeout for delivery.
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) fn run<R: Runtime>(scale: &'static Scale) {
    R::run(measure::<R>(scale));
}

async fn measure<R: Runtime>(scale: &Scale) {
    let (mut nodes, mut subscriptions) = (Vec::new(), Vec::new());
    for i in 0..scale.burst.0 {
        let options = Options::new(format!("node-{i}"))
            .bind(format!("{}:0", loopback()))
            .event_capacity(2 * scale.burst.1 + 1024);
        let (node, events) = R::bind_with_events(options).await.expect("it starts");
        nodes.push(node);
        subscriptions.push(events);
    }
    let seed = [nodes[0].bind_addr()];
    for node in &nodes[1..] {
        node.join_addrs(&seed).await.expect("the seed answers");
    }
    until::<R>(&nodes, |stats| stats.alive == nodes.len()).await;
    until::<R>(&nodes, |stats| stats.queues.members.depth == 0).await;

    let begun = Instant::now();
    for n in 0..scale.burst.1 {
        let payload = n.to_le_bytes();
        let sent = nodes[0].user_event("burst", &payload, false).await;
        sent.expect("it is small");
    }
    let sent = begun.elapsed();
    let mut missed = 0;
    for events in &mut subscriptions {
        missed += scale.burst.1 - heard::<R>(events, scale.burst.1).await;
    }
    println!(
        "  {} events among {} nodes: sent after {:.1} s, at all after {:.1} s, {missed} missed",
        scale.burst.1,
        scale.burst.0,
        sent.as_secs_f64(),
        begun.elapsed().as_secs_f64()
    );
}

/// Counts the distinct events that a node receives.
async fn heard<R: Runtime>(events: &mut Events, all: usize) -> usize {
    let mut heard = BTreeSet::new();
    let listening = async {
        while heard.len() < all
            && let Some(event) = events.next().await
        {
            if let Ok(Event::User(event)) = event {
                heard.insert(event.payload);
            }
        }
    };
    or(listening, R::sleep(PATIENCE)).await;
    heard.len()
}
