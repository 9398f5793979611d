//! A node's configured seeds. The core decides when to dial them; this module resolves their names.

use async_channel::{Receiver, Sender};
use futures_lite::future::pending;
use serf_core::{Node, Seeds};

use crate::command::{Kind, Reply, SeedList, WeakCommandSender};
use crate::platform::resolver::Resolver;

/// The driver's record of the seeds.
#[derive(Debug, Default)]
pub(crate) struct SeedConfig {
    permanent: SeedList,
    /// The seeds of a join that is still retrying. They lapse when its caller gives up.
    retrying: Option<(SeedList, Reply<()>)>,
    lookups: Option<Sender<SeedList>>,
}

impl SeedConfig {
    pub(crate) fn set(&mut self, list: SeedList, caller: Option<Reply<()>>, node: &mut Node) {
        match caller {
            Some(caller) => self.retrying = Some((list, caller)),
            None => self.permanent = list,
        }
        self.apply(node);
    }

    /// Removes the seeds of a join that has ended.
    pub(crate) fn expire(&mut self, node: &mut Node) {
        if self.retrying.take_if(|it| it.1.is_abandoned()).is_some() {
            self.apply(node);
        }
    }

    /// Starts to resolve the names, unless a request is already waiting.
    pub(crate) fn resolve(&self) {
        if let Some(lookups) = &self.lookups {
            let _ = lookups.try_send(self.merged());
        }
    }

    pub(crate) fn watcher(&mut self, node: WeakCommandSender, resolver: Resolver) -> SeedWatcher {
        let (sender, lookups) = async_channel::bounded(1);
        self.lookups = Some(sender);
        SeedWatcher {
            lookups,
            node,
            resolver,
        }
    }

    fn merged(&self) -> SeedList {
        let Some(mut list) = self.retrying.as_ref().map(|it| it.0.clone()) else {
            return self.permanent.clone();
        };
        list.addrs.extend_from_slice(&self.permanent.addrs);
        list.names.extend_from_slice(&self.permanent.names);
        list
    }

    fn apply(&self, node: &mut Node) {
        let list = self.merged();
        let mut seeds = Seeds::default();
        seeds.has_names = !list.names.is_empty();
        seeds.addrs = list.addrs;
        seeds.replay = list.replay;
        node.set_seeds(seeds);
    }
}

/// Resolves seed names beside the event loop. It does not keep the node alive.
#[derive(Debug, Clone)]
pub(crate) struct SeedWatcher {
    lookups: Receiver<SeedList>,
    node: WeakCommandSender,
    resolver: Resolver,
}

impl SeedWatcher {
    /// Never returns: the event loop drops it.
    pub(crate) async fn run(self) {
        while let Ok(SeedList { names, reach, .. }) = self.lookups.recv().await {
            let start = |(name, port)| self.resolver.resolve(name, port);
            for lookup in names.into_iter().map(start).collect::<Vec<_>>() {
                let mut found = lookup.await.unwrap_or_default();
                found.retain(|addr| reach.includes(addr));
                if let Some(node) = self.node.upgrade() {
                    let dial = Kind::with_node(move |node, now| node.dial_seeds(&found, now));
                    // Fails only if the node has stopped.
                    let _ = node.send(dial).await;
                }
            }
        }
        pending().await
    }
}
