//! A replicated, sharded cache that writes one key a second. It knows no runtime.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use futures_lite::future::{or, zip};
use serf_runtime::{Event, EventFilter, Events, Handle, Member, View};
use serf_sim_runtime::Result;

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);
const REPLICAS: usize = 2;
const SEEDS: [&str; 3] = ["node-0", "node-1", "node-2"];

/// What a node does besides serving requests.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Load {
    /// It only follows the members.
    Idle,
    /// One request a second, to the first owner of a new key.
    Plain,
    /// It writes each key to two owners, and all that it holds again after each change of members.
    Replicated,
}

pub(crate) struct Cache {
    node: Handle,
    view: View,
    values: RefCell<BTreeMap<Vec<u8>, Vec<u8>>>,
    /// The number of requests that were answered.
    pub(crate) replies: Cell<u64>,
}

impl Cache {
    pub(crate) async fn start(node: Handle) -> Result<Self> {
        Ok(Self {
            view: node.view().await?,
            node,
            values: RefCell::default(),
            replies: Cell::new(0),
        })
    }

    pub(crate) async fn run(&self, load: Load) -> Result {
        let requests = self.node.subscribe([EventFilter::Requests]);
        let work = async {
            self.node.join_retrying(&SEEDS, SECOND).await?;
            match load {
                Load::Idle => self.hand_over().await,
                Load::Plain => self.write(1).await,
                Load::Replicated => or(self.hand_over(), self.write(REPLICAS)).await,
            }
        };
        or(self.serve(requests), work).await
    }

    async fn serve(&self, mut requests: Events) -> Result {
        while let Some(Ok(Event::Request(request))) = requests.next().await {
            let (key, value) = request.payload.split_at_checked(8).ok_or("too short")?;
            self.values.borrow_mut().insert(key.into(), value.into());
            // Fails if the requester is gone, which is no reason to stop.
            let _ = self.node.reply(&request, b"").await;
        }
        Ok(self.node.ended().await?)
    }

    /// Stores a value on one or two owners. Returns `true` if they have it.
    async fn put(&self, key: &[u8], value: &[u8], replicas: usize) -> bool {
        let entry = [key, value].concat();
        let store = async |owner: Option<&Member>| {
            let Some(owner) = owner else { return true };
            let reply = self.node.request(owner.name(), &entry, TIMEOUT).await;
            self.replies
                .update(|count| count + u64::from(reply.is_ok()));
            reply.is_ok()
        };
        let owners = self.view.owners(key, replicas);
        zip(store(owners.first()), store(owners.get(1))).await == (true, true)
    }

    async fn write(&self, replicas: usize) -> Result {
        let phase = Duration::from_millis(self.node.random() % 1_000);
        self.node.sleep(phase).await?;
        loop {
            let key = self.node.random().to_le_bytes();
            zip(self.put(&key, b"value", replicas), self.node.sleep(SECOND))
                .await
                .1?;
        }
    }

    /// Hands each value to its owners after a change.
    async fn hand_over(&self) -> Result {
        let mut view = self.view.clone();
        loop {
            view.changed().await?;
            let mut is_done = false;
            while !is_done {
                self.node.sleep(SECOND).await?;
                is_done = true;
                let values = self.values.borrow().clone();
                for (key, value) in values {
                    is_done &= self.put(&key, &value, REPLICAS).await;
                }
            }
        }
    }
}
