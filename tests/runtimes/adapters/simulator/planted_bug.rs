//! A bug that needs hundreds of nodes and the right fault.
//!
//! Every instance registers with a coordinator, which takes 10 ms to store a registration. Its author has
//! spread the first registrations over time, but has not thought of a new coordinator, with which all
//! instances register at once. The 257th then finds the queue full.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use async_channel::bounded;
use futures_lite::future::or;
use serf_sim_runtime::{Event, EventFilter, Handle, Member, Name, Result, View};
use serf_sim_runtime::{Simulation, random_faults, sweep};

const QUEUE: usize = 256;

#[derive(Clone, Copy, PartialEq)]
enum WhenFull {
    /// The bug: the sender has had its acknowledgement, and does not try again.
    Discard,
    Wait,
}

struct Registry {
    node: Handle,
    view: View,
    registered: RefCell<BTreeSet<Name>>,
}

impl Registry {
    async fn start(node: Handle) -> Result<Self> {
        let view = node.view().await?;
        Ok(Self {
            node,
            view,
            registered: RefCell::default(),
        })
    }

    async fn run(&self, when_full: WhenFull) -> Result {
        or(self.register(), self.coordinate(when_full)).await
    }

    fn coordinator(&self) -> Result<Member> {
        Ok(self
            .view
            .owners("coordinator", 1)
            .pop()
            .ok_or("no member")?)
    }

    /// Registers with each run of each coordinator.
    async fn register(&self) -> Result {
        let jitter = Duration::from_millis(self.node.random() % 5_000);
        self.node.sleep(jitter).await?;
        let mut view = self.view.clone();
        let mut registered_with = None;
        loop {
            let coordinator = self.coordinator()?;
            let run = Some((coordinator.name().clone(), coordinator.run_id()));
            if run == registered_with {
                view.changed().await?;
            } else if self.node.send(coordinator.name(), b"").await.is_ok() {
                registered_with = run;
            } else {
                self.node.sleep(Duration::from_secs(1)).await?;
            }
        }
    }

    async fn coordinate(&self, when_full: WhenFull) -> Result {
        let (queue, queued) = bounded(QUEUE);
        let mut messages = self.node.subscribe([EventFilter::Messages]);
        let receive = async {
            while let Some(Ok(Event::Message { from, .. })) = messages.next().await {
                if !(queue.is_full() && when_full == WhenFull::Discard) {
                    queue.send(from).await?;
                }
            }
            Ok(())
        };
        let store = async {
            loop {
                let name = queued.recv().await?;
                self.node.sleep(Duration::from_millis(10)).await?;
                self.registered.borrow_mut().insert(name);
            }
        };
        or(receive, store).await
    }
}

fn all_are_registered(seed: u64, nodes: usize, when_full: WhenFull) -> Result {
    let run = async move |registry: &Registry| registry.run(when_full).await;
    Simulation::new(Registry::start, run)
        .after_healing(async move |cluster| {
            let (_, any) = cluster.get("node-0").ok_or("it is down")?;
            let name = any.coordinator()?.name().clone();
            let (node, coordinator) = cluster.get(&name).ok_or("it is down")?;
            node.sleep(Duration::from_secs(10)).await?;
            match coordinator.registered.borrow().len() {
                known if known == nodes => Ok(()),
                known => Err(format!("{name} knows {known} of {nodes} instances").into()),
            }
        })
        .run(&random_faults(seed, nodes, Duration::from_secs(40)), seed)?;
    Ok(())
}

#[test]
fn a_sweep_of_large_clusters_finds_the_bug_and_its_seed_replays_it() -> Result {
    // Few seeds replace the coordinator. Skipping the first ones only saves time.
    let found = sweep(11..100, |seed| {
        all_are_registered(seed, 400, WhenFull::Discard)
    });
    let found = found.unwrap_err();
    println!("{found}");
    assert!(found.reason.contains("of 400 instances"), "{found}");

    let replayed = all_are_registered(found.seed, 400, WhenFull::Discard).unwrap_err();
    assert_eq!(replayed.to_string(), found.reason);
    all_are_registered(found.seed, 400, WhenFull::Wait)
}

#[test]
fn small_clusters_do_not_show_it() -> Result {
    Ok(sweep(0..10, |seed| {
        all_are_registered(seed, 40, WhenFull::Discard)
    })?)
}
