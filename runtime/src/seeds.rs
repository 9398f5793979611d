//! Resolves seed names again after a join, so that islands merge.
//!
//! Instances that start together may each find only themselves, or a few others, under the name of
//! their service. The core redials seed addresses, but knows no names.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use async_channel::{Receiver, Sender};
use futures_lite::future::{or, pending};
use serf_core::Status;

use crate::adapter::Resolver;
use crate::address::{Address, Host};
use crate::command::{Call, Kind, WeakAsker};
use crate::error::Stopped;
use crate::sockets::canonical;

/// The first pause between lookups; each further one is twice as long.
const FIRST_LOOKUP_PAUSE: Duration = Duration::from_secs(1);

/// The longest pause per live member, so that a cluster's lookup rate does not grow with its size.
const LOOKUP_PAUSE_PER_MEMBER: Duration = Duration::from_secs(10);

/// Addresses dialled after one lookup.
const MAX_DIALS: usize = 64;

/// The host names and ports among the seeds of a join.
#[derive(Debug)]
pub(crate) struct SeedNames {
    names: Vec<(String, u16)>,
    replay: bool,
}

impl SeedNames {
    /// Returns `None` if no seed is a name.
    pub(crate) fn new(seeds: &[impl AsRef<str>], default_port: u16, replay: bool) -> Option<Self> {
        let addresses = seeds
            .iter()
            .flat_map(|seed| Address::parse_seed(seed.as_ref()));
        let names: Vec<_> = addresses
            .filter_map(|address| match address.host {
                Host::Name(name) => Some((name, address.port.unwrap_or(default_port))),
                Host::Ip(_) => None,
            })
            .collect();
        (!names.is_empty()).then_some(Self { names, replay })
    }
}

/// Follows the latest seed names. Runs beside the event loop and does not keep the node alive.
#[derive(Debug, Clone)]
pub(crate) struct SeedWatcher {
    updates: Receiver<SeedNames>,
    node: WeakAsker,
    resolver: Resolver,
}

impl SeedWatcher {
    pub(crate) fn new(node: WeakAsker, resolver: Resolver) -> (Sender<SeedNames>, Self) {
        let (sender, updates) = async_channel::bounded(1);
        (
            sender,
            Self {
                updates,
                node,
                resolver,
            },
        )
    }

    /// Never returns: the event loop drops it.
    pub(crate) async fn run(self) {
        let mut latest = self.updates.recv().await.ok();
        while let Some(seeds) = latest {
            let replaced = async { self.updates.recv().await.ok() };
            let stopped = async {
                let Err(Stopped) = self.follow(&seeds).await;
                None
            };
            latest = or(replaced, stopped).await;
        }
        pending().await
    }

    async fn follow(&self, seeds: &SeedNames) -> Result<Infallible, Stopped> {
        let (mut backoff, mut waited) = (FIRST_LOOKUP_PAUSE, Duration::ZERO);
        loop {
            // In steps, because the pause shrinks when members are lost.
            let step = (backoff - waited).min(LOOKUP_PAUSE_PER_MEMBER);
            self.node.ask(|reply| Kind::Pause(step, reply)).await?;
            waited += step;
            let alive = self.node.ask(Kind::Stats).await?.alive;
            let limit = LOOKUP_PAUSE_PER_MEMBER * u32::try_from(alive).unwrap_or(u32::MAX);
            if waited >= backoff.min(limit) {
                self.join_unknown(seeds).await?;
                (backoff, waited) = (waited * 2, Duration::ZERO);
            }
        }
    }

    /// Joins the addresses behind the names at which no member is known.
    async fn join_unknown(&self, seeds: &SeedNames) -> Result<(), Stopped> {
        let mut found = Vec::new();
        for (name, port) in &seeds.names {
            let lookup = self.resolver.resolve(name.clone(), *port);
            found.extend(lookup.await.unwrap_or_default());
        }
        let members = self.node.ask(Kind::Members).await?;
        // A new instance may have taken the address of one that left.
        let members = members
            .iter()
            .filter(|member| member.status() != Status::Left);
        let mut known: BTreeSet<SocketAddr> = members.map(|member| member.addr()).collect();
        // Skipping past events would make a node with peers drop those still in flight.
        let replay = seeds.replay || known.len() > 1;
        found.retain(|addr| known.insert(canonical(*addr)));
        found.truncate(MAX_DIALS);
        if !found.is_empty() {
            let join = Call::Join {
                seeds: found,
                replay,
            };
            let outcome = self.node.ask(|reply| Kind::Call(join, reply)).await?;
            tracing::debug!(?outcome, "dialled new addresses of the seed names");
        }
        Ok(())
    }
}
