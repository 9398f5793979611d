//! `[[work]]` entries with keys that [`Work`] has no field for: bursts, writes and query options.

use std::collections::BTreeMap;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serf_core::{Params, QueryParams, StateScope, StateWrites};

use super::work::{all, is_all};
use super::{Affected, Invalid, Nodes, Share, Span, Work, is_default};
use crate::rng::below;
use crate::{Op, World};

/// The upper limit of `burst` and `state.keys`.
const MAX_COUNT: usize = 100_000;

/// A `[[work]]` entry that uses `burst`, `state`, `message`, `ack`, `filter_nodes` or `filter_tags`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Workload {
    /// The schedule and, except for key-value writes, the kind of work.
    #[serde(flatten)]
    pub work: Work,
    #[serde(flatten)]
    pub(super) options: Options,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Options {
    /// Operations that the chosen node performs at once.
    pub(super) burst: Option<usize>,
    pub(super) state: Option<Writes>,
    pub(super) message: Option<Message>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) ack: bool,
    pub(super) filter_nodes: Option<Nodes>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) filter_tags: BTreeMap<String, String>,
}

impl Options {
    pub(super) const KEYS: &[&str] = &[
        "burst",
        "state",
        "message",
        "ack",
        "filter_nodes",
        "filter_tags",
    ];
}

/// A node sends a direct message to a random node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Message {
    #[serde(default = "all", skip_serializing_if = "is_all")]
    pub(super) nodes: Nodes,
    /// Bytes to which each payload, a serial number, is padded.
    #[serde(default)]
    pub(super) payload: u16,
}

/// A node sets or deletes random keys: its own, or the cluster's.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Writes {
    #[serde(skip_serializing_if = "is_all")]
    pub(super) nodes: Nodes,
    pub(super) keys: usize,
    /// Bytes to which each value, a serial number, is padded.
    pub(super) size: usize,
    pub(super) delete: Share,
    pub(super) ttl: Option<Span>,
    /// Keys drawn for each write.
    pub(super) batch: Option<usize>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) cluster: bool,
}

impl Default for Writes {
    fn default() -> Self {
        Self {
            nodes: all(),
            keys: 8,
            size: 16,
            delete: Share(0.0),
            ttl: None,
            batch: None,
            cluster: false,
        }
    }
}

impl Workload {
    /// Returns the kind of work, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        if self.options.state.is_some() {
            "state"
        } else if self.options.message.is_some() {
            "message"
        } else {
            self.work.kind()
        }
    }

    /// Returns plain work with the same schedule and nodes. Tag changes stand in for writes.
    pub(super) fn plain(&self) -> Work {
        let mut work = self.work.clone();
        let writers = self.options.state.as_ref().map(|it| &it.nodes);
        let senders = self.options.message.as_ref().map(|it| &it.nodes);
        if let Some(nodes) = writers.or(senders).cloned() {
            work.tags = Some(Affected { nodes });
        }
        work
    }

    /// Validates the options; the rest is validated as [`plain`](Self::plain) work.
    pub(super) fn validate(&self, key: &str, nodes: usize, params: &Params) -> Result<(), Invalid> {
        let Options {
            burst,
            state,
            message,
            ack,
            filter_nodes,
            filter_tags,
        } = &self.options;
        let refuse = |problem: &str| Err(Invalid(format!("{key}: {problem}")));
        for (field, count) in [
            ("burst", *burst),
            ("state.batch", state.as_ref().and_then(|it| it.batch)),
            ("state.keys", state.as_ref().map(|it| it.keys)),
        ] {
            if let Some(count) = count.filter(|count| !(1..=MAX_COUNT).contains(count)) {
                return Err(Invalid::new(
                    &format!("{key}.{field}"),
                    count,
                    &format!("1 to {MAX_COUNT}"),
                ));
            }
        }
        if burst.is_some() && matches!(self.kind(), "join" | "leave" | "churn") {
            return refuse("`burst` requires `event`, `query`, `tags`, `state` or `message`");
        }
        if self.work.query.is_none() && (*ack || filter_nodes.is_some() || !filter_tags.is_empty())
        {
            return refuse("`ack`, `filter_nodes` and `filter_tags` require `query`");
        }
        if let Some(filter) = filter_nodes {
            filter.validate(&format!("{key}.filter_nodes"), nodes)?;
        }
        if let Some(message) = message {
            if !self.work.kind().is_empty() || state.is_some() {
                return refuse("`message` needs a [[work]] entry of its own");
            }
            message.nodes.validate(&format!("{key}.message"), nodes)?;
        }
        if let Some(writes) = state {
            if writes.cluster && writes.ttl.is_some() {
                return refuse("cluster keys cannot have a `ttl`");
            }
            if !self.work.kind().is_empty() {
                return refuse("`state` needs a [[work]] entry of its own");
            }
            writes.nodes.validate(&format!("{key}.state"), nodes)?;
            // Allow for the key and the per-entry overhead.
            let needed = writes.size.saturating_add(48).saturating_mul(writes.keys);
            if needed > params.state_size_limit {
                let limit = params.state_size_limit;
                return refuse(&format!(
                    "`state` needs {needed} bytes, but config.state_size_limit is {limit}"
                ));
            }
        }
        Ok(())
    }

    /// Sends the query in a scratch world, to find filters that are invalid or too large.
    pub(super) fn try_query(
        &self,
        key: &str,
        nodes: usize,
        params: &Params,
    ) -> Result<(), Invalid> {
        let Some(query) = self
            .work
            .query
            .as_ref()
            .filter(|_| !is_default(&self.options))
        else {
            return Ok(());
        };
        let mut world = World::builder(0).params(params.clone()).nodes(1).build();
        for _ in 1..nodes {
            world.add();
        }
        let params = self.query_params(&world, &mut super::plan::draws(0, self));
        let sent = world.query(0, "query-9999999999", &vec![b'x'; query.payload], &params);
        sent.map(drop)
            .map_err(|error| Invalid(format!("{key}.query: {error}")))
    }

    fn query_params(&self, world: &World, rng: &mut ChaCha8Rng) -> QueryParams {
        let targets = self
            .options
            .filter_nodes
            .iter()
            .flat_map(|it| it.pick(world.len(), rng));
        QueryParams {
            filter_nodes: targets.map(|node| world.name(node).clone()).collect(),
            filter_tags: self.options.filter_tags.clone(),
            request_ack: self.options.ack,
            ..QueryParams::default()
        }
    }

    pub(super) fn plan(&self, world: &mut World, lasts: Duration, rng: &mut ChaCha8Rng) {
        let turns = self.plain().turns(world.len(), lasts, rng).into_iter();
        let turns =
            turns.flat_map(|turn| std::iter::repeat_n(turn, self.options.burst.unwrap_or(1)));
        for (nth, (at, node)) in turns.enumerate() {
            if let Some(writes) = &self.options.state {
                world.schedule(at, writes.draw(node, nth, rng));
            } else if let Some(message) = &self.options.message {
                let to = below(rng, world.len() as u64) as usize;
                let payload = padded(nth, message.payload.into()).into_bytes();
                world.schedule(at, Op::Send { node, to, payload });
            } else if let Some(query) = &self.work.query {
                let params = self.query_params(world, rng);
                world.schedule(at, query.op(node, format!("query-{nth}"), params));
            } else {
                self.work.plan_one(world, at, node, nth);
            }
        }
    }
}

impl Writes {
    fn draw(&self, node: usize, nth: usize, rng: &mut ChaCha8Rng) -> Op {
        let mut batch = StateWrites::new().ttl(self.ttl.map(|ttl| ttl.0));
        for _ in 0..self.batch.unwrap_or(1) {
            let key = format!("key-{}", below(rng, self.keys as u64));
            batch = if (below(rng, 1_000_000) as f64) < self.delete.0 * 1e6 {
                batch.remove(key)
            } else {
                batch.set(key, padded(nth, self.size))
            };
        }
        let scope = if self.cluster {
            StateScope::Cluster
        } else {
            StateScope::Local
        };
        Op::WriteState { node, scope, batch }
    }
}

fn padded(serial: usize, size: usize) -> String {
    let text = serial.to_string();
    let padding = ".".repeat(size.saturating_sub(text.len()));
    text + &padding
}
