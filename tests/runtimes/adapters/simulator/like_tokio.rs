//! Random programs observe the same on the simulator as on tokio with real sockets.
//!
//! A program is a sequence of steps on three nodes. Each step waits for its effects, so that what it observes does not
//! depend on the speed of the machine.

use std::cell::RefCell;
use std::future::{pending, ready};
use std::rc::Rc;
use std::time::Duration;

use futures_lite::future::{or, zip};
use serf_sim_runtime::{
    Answer, Event, EventFilter, Events, Handle, Options, QueryParams, Result, Simulation, Trial,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::SECOND;

const NODES: usize = 3;
const STEPS: u64 = 40;
const PATIENCE: Duration = Duration::from_secs(30);

struct Peer {
    node: Handle,
    events: Events,
}

impl Peer {
    async fn start(node: Handle, seed: &str) -> Result<Self> {
        let events = node.subscribe([
            EventFilter::Members,
            EventFilter::UserEvents,
            EventFilter::Queries,
            EventFilter::Messages,
            EventFilter::Requests,
        ]);
        node.join_retrying(&[seed], SECOND).await?;
        Ok(Self { node, events })
    }

    /// Describes the next event, and answers it if it asks for that.
    async fn next(&mut self) -> Result<String> {
        let event = self.node.timeout(PATIENCE, self.events.next()).await?;
        let name = self.node.name().as_bytes();
        Ok(match event.ok_or("no event is left")?? {
            Event::Member(change) => {
                let member = change.member;
                format!(
                    "{:?}",
                    (
                        change.kind,
                        change.cause,
                        member.name(),
                        member.status(),
                        member.tags()
                    )
                )
            }
            Event::User(event) => format!("{:?}", (event.name, event.payload, event.from)),
            Event::Query(query) => {
                let first = self.node.respond(query.key, name).await;
                let second = self.node.respond(query.key, name).await;
                format!("{:?}", (query.name, query.payload, first, second))
            }
            Event::Request(request) => {
                let replied = self.node.reply(&request, name).await;
                format!("{:?}", (request.from, request.payload, replied))
            }
            other => format!("{other:?}"),
        })
    }
}

async fn next_of_all(peers: &mut [Peer]) -> Result<Vec<String>> {
    let mut seen = Vec::new();
    for peer in peers {
        seen.push(peer.next().await?);
    }
    Ok(seen)
}

/// Performs the step that a random number encodes, and describes its effects.
async fn step(peers: &mut [Peer], random: u64) -> Result<String> {
    let [kind, actor, distance, millis, ..] = random.to_le_bytes().map(usize::from);
    let node = peers[actor % NODES].node.clone();
    let other = &mut peers[(actor + 1 + distance % (NODES - 1)) % NODES];
    let to = other.node.name().clone();
    let value = random.to_string();
    let payload = value.as_bytes();
    let time = Duration::from_millis(millis as u64 % 8);
    let began = node.uptime();
    let has_waited = || node.uptime() - began >= time;
    Ok(match kind % 12 {
        0 => format!("{:?}", (node.sleep(time).await, has_waited())),
        1 => format!(
            "{:?}",
            (node.timeout(time, pending::<()>()).await, has_waited())
        ),
        2 => {
            let never = async { node.sleep(Duration::MAX).await.map(|()| "never") };
            let soon = async { node.sleep(time).await.map(|()| "soon") };
            let at_once = node.timeout(Duration::ZERO, ready(1)).await;
            format!("{:?}", (or(never, soon).await, at_once))
        }
        3 => {
            let handle = node.clone();
            let task = node.spawn(async move { handle.sleep(time).await });
            format!("{:?}", (task.await, has_waited()))
        }
        4 => {
            node.user_event("news", payload, false).await?;
            format!("{:?}", next_of_all(peers).await?)
        }
        5 => {
            node.set_tag("value", value).await?;
            format!("{:?}", next_of_all(peers).await?)
        }
        6 => format!("{:?}", (node.send(&to, payload).await, other.next().await?)),
        7 => format!(
            "{:?}",
            zip(node.request(&to, payload, PATIENCE), other.next()).await
        ),
        8 => {
            let params = QueryParams {
                timeout: Some(PATIENCE),
                ..QueryParams::default()
            };
            let mut answers = node.query("who", payload, params).await?;
            let mut seen = next_of_all(peers).await?;
            while let Some(Answer::Response { from, payload }) = answers.next().await {
                seen.push(format!("{from}: {payload:?}"));
            }
            seen.sort();
            format!("{seen:?}")
        }
        9 => {
            let mut changes = other.node.watch_state(&value).await?;
            node.set_state(&value, "set").await?;
            let change = node.timeout(PATIENCE, changes.next()).await??;
            format!(
                "{:?}",
                (
                    change.member,
                    change.key,
                    node.save_state().await?.is_some()
                )
            )
        }
        10 => {
            let unknown = node.send("nobody", payload).await;
            let too_large = node.user_event("news", &[0; 20_000], false).await;
            format!(
                "{:?}",
                (unknown, too_large.is_err(), node.set_state("", "").await)
            )
        }
        _ => {
            let owners = node.view().await?.owners(payload, 2);
            format!(
                "{:?}",
                Vec::from_iter(owners.iter().map(|owner| owner.name()))
            )
        }
    })
}

async fn program(mut peers: Vec<Peer>, seed: u64) -> Result<Vec<String>> {
    let mut seen = Vec::new();
    for peer in &mut peers {
        let mut joins = [peer.next().await?, peer.next().await?, peer.next().await?];
        // The node's own join comes first, and the others in any order.
        joins[1..].sort();
        seen.extend(joins);
    }
    for number in 0..STEPS {
        seen.push(step(&mut peers, xxh3_64_with_seed(&number.to_le_bytes(), seed)).await?);
    }

    let node = peers.remove(seed as usize % NODES).node;
    node.request_stop();
    let sleeper = node.sleep(3600 * SECOND);
    let (slept, left) = zip(sleeper, node.leave()).await;
    seen.push(format!(
        "{:?}",
        (
            slept,
            left.is_ok(),
            node.ended().await,
            node.stop_requested().await
        )
    ));
    seen.push(format!(
        "{:?}",
        (
            node.timeout(SECOND, pending::<()>()).await,
            node.spawn(ready(1)).await
        )
    ));
    seen.extend(next_of_all(&mut peers).await?);
    Ok(seen)
}

#[tokio::main(flavor = "current_thread")]
async fn on_tokio(seed: u64) -> Result<Vec<String>> {
    let mut peers = Vec::new();
    let mut first = None;
    for index in 0..NODES {
        let node =
            serf_tokio::bind(Options::new(format!("node-{index}")).bind("127.0.0.1:0")).await?;
        let first = first.get_or_insert(node.bind_addr().to_string());
        peers.push(Peer::start(node, first).await?);
    }
    program(peers, seed).await
}

fn on_the_simulator(seed: u64, joined: bool) -> Result<Vec<String>> {
    let scenario = format!("lasts = '1s'\ncluster = {{ nodes = {NODES}, joined = {joined} }}");
    let seen = Rc::new(RefCell::new(Vec::new()));
    let of_check = Rc::clone(&seen);
    let start = async |node| {
        Peer::start(node, "node-0")
            .await
            .map(|peer| RefCell::new(Some(peer)))
    };
    Simulation::new(start, async |_| -> Result { Ok(()) })
        .after_healing(async move |cluster| {
            let peers = cluster.iter().filter_map(|(_, peer)| peer.take()).collect();
            of_check.replace(program(peers, seed).await?);
            Ok(())
        })
        .run(&Trial::parse(&scenario)?, seed)?;
    Ok(seen.take())
}

#[test]
fn random_programs_observe_the_same() {
    // The real nodes mostly wait, so the programs run side by side.
    std::thread::scope(|scope| {
        for seed in 0..8 {
            scope.spawn(move || {
                let real = on_tokio(seed).unwrap();
                for joined in [true, false] {
                    let simulated = on_the_simulator(seed, joined).unwrap();
                    assert_eq!(real.len(), simulated.len());
                    for (line, (real, simulated)) in real.iter().zip(&simulated).enumerate() {
                        assert_eq!(
                            real, simulated,
                            "seed {seed}, joined: {joined}, line {line}"
                        );
                    }
                }
            });
        }
    });
}
