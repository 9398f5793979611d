//! The program of the clients' hosts: random reads and writes, which all go into one history.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serf_raft_store::client::{self, Outcome, Request};
use serf_sim_runtime::{Handle, Result};
use tokio::time::sleep;

use crate::SERVERS;
use crate::history::History;

const KEYS: u8 = 4;

/// What all clients of a run share.
#[derive(Default)]
pub struct Shared {
    history: Mutex<History>,
    last_value: AtomicU64,
}

impl Shared {
    pub fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap()
    }
}

#[derive(Clone)]
pub struct Client {
    pub host: Handle,
    pub shared: Arc<Shared>,
}

impl Client {
    /// Stays with a server that answers, but now and then tries another, as a client does that reconnects.
    pub async fn run(&self) -> Result {
        let mut server = self.any_server();
        loop {
            sleep(Duration::from_millis(self.below(400))).await;
            let key = self.below(KEYS.into()) as u8;
            let request = match self.below(2) {
                0 => Request::Get { key },
                _ => self.new_write(key),
            };
            if !self.call(server, request).await || self.below(10) == 0 {
                server = self.any_server();
            }
        }
    }

    /// Reads every key and writes one, each until that succeeds.
    pub async fn finish(self) {
        for key in 0..KEYS {
            while !self.call(self.any_server(), Request::Get { key }).await {
                sleep(Duration::from_millis(50)).await;
            }
        }
        while !self.call(self.any_server(), self.new_write(0)).await {
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Returns `true` if the request is known to have taken effect.
    async fn call(&self, server: &str, request: Request) -> bool {
        let call = self.shared.history().begin(request);
        let outcome = client::call(server, request).await;
        self.shared.history().end(call, outcome);
        matches!(outcome, Outcome::Done(_))
    }

    fn new_write(&self, key: u8) -> Request {
        let value = 1 + self.shared.last_value.fetch_add(1, Relaxed);
        Request::Put { key, value }
    }

    fn any_server(&self) -> &'static str {
        SERVERS[self.below(SERVERS.len() as u64) as usize]
    }

    fn below(&self, bound: u64) -> u64 {
        self.host.random() % bound
    }
}
