//! A sharded cache that follows the membership.
//!
//! Each value is kept by its first two [owners](View::owners), and travels in requests. When a member
//! departs, only its values move, and the other copy serves them meanwhile.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_lite::future::or;
use serf_runtime::{Event, EventFilter, Events, Handle, View};

use crate::{Args, Result, lines, say};

const COPIES: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(2);

struct Cache {
    node: Handle,
    view: View,
    values: RefCell<BTreeMap<String, String>>,
}

impl Cache {
    /// Answers `KEY` with its value, and stores `KEY VALUE`.
    async fn serve(&self, mut requests: Events) -> Result {
        while let Some(Ok(Event::Request(request))) = requests.next().await {
            let text = String::from_utf8_lossy(&request.payload);
            let value = match text.split_once(' ') {
                Some((key, value)) => self.values.borrow_mut().insert(key.into(), value.into()),
                None => self.values.borrow().get(&*text).cloned(),
            };
            // Fails if the requester is gone, which is no reason to stop.
            let _ = self
                .node
                .reply(&request, value.unwrap_or_default().as_bytes())
                .await;
        }
        Ok(self.node.ended().await?)
    }

    /// Stores a value on its owners, and returns those that took it.
    async fn put(&self, key: &str, value: &str) -> Vec<String> {
        let entry = format!("{key} {value}");
        let mut holders = Vec::new();
        for owner in self.view.owners(key, COPIES) {
            match self
                .node
                .request(owner.name(), entry.as_bytes(), TIMEOUT)
                .await
            {
                Ok(_) => holders.push(owner.name().to_string()),
                Err(error) => say(format_args!("{}: {error}", owner.name())),
            }
        }
        holders
    }

    async fn get(&self, key: &str) -> String {
        // A value that is being moved may still be on a former owner.
        for member in self.view.owners(key, usize::MAX) {
            let reply = self
                .node
                .request(member.name(), key.as_bytes(), TIMEOUT)
                .await;
            if let Some(value) = reply.ok().filter(|it| !it.is_empty()) {
                let value = String::from_utf8_lossy(&value);
                return format!("{key} = {value} (from {})", member.name());
            }
        }
        format!("no {key}")
    }

    /// Hands values to their owners after each change. That includes a restart, which empties a member.
    async fn rebalance(&self) -> Result {
        let mut view = self.view.clone();
        while view.changed().await.is_ok() {
            let values = self.values.borrow().clone();
            for (key, value) in values {
                let holders = self.put(&key, &value).await;
                if holders.len() == COPIES && !holders.contains(&self.node.name().to_string()) {
                    self.values.borrow_mut().remove(&key);
                }
            }
        }
        Ok(self.node.ended().await?)
    }

    async fn execute_commands(&self, seeds: &[String]) -> Result {
        if !seeds.is_empty() {
            self.node.join(seeds).await?;
        }
        let lines = lines();
        while let Ok(line) = lines.recv().await {
            say(match *line.splitn(3, ' ').collect::<Vec<_>>() {
                ["put", key, value] => {
                    format!("{key} is on {}", self.put(key, value).await.join(" and "))
                }
                ["get", key] => self.get(key).await,
                ["stats"] => {
                    let members = self.view.alive().len();
                    let values = self.values.borrow().len();
                    format!("{members} members, {values} values here")
                }
                _ => "expected: put KEY VALUE, get KEY, or stats".to_owned(),
            });
        }
        self.node.leave().await?;
        Ok(())
    }
}

/// Executes the commands on standard input until it ends, then leaves.
///
/// # Errors
/// Fails if the cluster cannot be joined, or the node stops unexpectedly.
pub async fn run(args: Args, node: Handle) -> Result {
    let requests = node.subscribe([EventFilter::Requests]);
    let view = node.view().await?;
    let values = RefCell::default();
    let cache = Cache { node, view, values };
    let background = or(cache.serve(requests), cache.rebalance());
    or(cache.execute_commands(&args.seeds), background).await
}
