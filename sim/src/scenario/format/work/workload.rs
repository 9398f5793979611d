//! The key-value writes, direct messages and query options of `[[work]]`.

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serf_core::{Params, QueryParams, StateScope, StateWrites};

use super::{Work, all, is_all};
use crate::rng::below;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::draws;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::{Share, Span};
use crate::{Op, World};

/// The upper limit of `burst` and `state.keys`.
const MAX_COUNT: usize = 100_000;

/// A node sends a direct message to a random node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Message {
    /// The possible senders.
    #[serde(default = "all", skip_serializing_if = "is_all")]
    pub nodes: Nodes,
    /// Bytes to which each payload, a serial number, is padded.
    #[serde(default)]
    pub payload: u16,
}

/// A node sets or deletes random keys: its own, or the cluster's.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Writes {
    /// The possible writers.
    #[serde(skip_serializing_if = "is_all")]
    pub nodes: Nodes,
    /// The number of distinct keys.
    pub keys: usize,
    /// Bytes to which each value, a serial number, is padded.
    pub size: usize,
    /// The share of writes that delete their key.
    pub delete: Share,
    /// The time after which a value expires.
    pub ttl: Option<Span>,
    /// Keys drawn for each write.
    pub batch: Option<usize>,
    /// Whether the keys are the cluster's instead of the node's own.
    #[serde(skip_serializing_if = "is_default")]
    pub cluster: bool,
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

impl Work {
    /// Validates bursts, writes and the options of queries.
    pub(super) fn validate_options(
        &self,
        key: &str,
        nodes: usize,
        params: &Params,
    ) -> Result<(), Invalid> {
        let Self {
            burst,
            state,
            ack,
            filter_nodes,
            filter_tags,
            ..
        } = self;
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
        if self.query.is_none() && (*ack || filter_nodes.is_some() || !filter_tags.is_empty()) {
            return refuse("`ack`, `filter_nodes` and `filter_tags` require `query`");
        }
        if let Some(filter) = filter_nodes {
            filter.validate(&format!("{key}.filter_nodes"), nodes)?;
        }
        if let Some(writes) = state {
            if writes.cluster && writes.ttl.is_some() {
                return refuse("cluster keys cannot have a `ttl`");
            }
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
    pub(in crate::scenario) fn try_query(
        &self,
        key: &str,
        nodes: usize,
        params: &Params,
    ) -> Result<(), Invalid> {
        let has_filters = self.filter_nodes.is_some() || !self.filter_tags.is_empty();
        let Some(query) = self.query.as_ref().filter(|_| has_filters) else {
            return Ok(());
        };
        let mut world = World::builder(0).params(params.clone()).nodes(1).build();
        for _ in 1..nodes {
            world.add();
        }
        let params = self.query_params(&world, &mut draws(0, self));
        let sent = world.query(0, "query-9999999999", &vec![b'x'; query.payload], &params);
        sent.map(drop)
            .map_err(|error| Invalid(format!("{key}.query: {error}")))
    }

    pub(super) fn query_params(&self, world: &World, rng: &mut ChaCha8Rng) -> QueryParams {
        let targets = self
            .filter_nodes
            .iter()
            .flat_map(|it| it.pick(world.len(), rng));
        QueryParams {
            filter_nodes: targets.map(|node| world.name(node).clone()).collect(),
            filter_tags: self.filter_tags.clone(),
            request_ack: self.ack,
            ..QueryParams::default()
        }
    }
}

impl Message {
    pub(in crate::scenario) fn draw(
        &self,
        node: usize,
        nth: usize,
        count: usize,
        rng: &mut ChaCha8Rng,
    ) -> Op {
        let to = below(rng, count as u64) as usize;
        let payload = padded(nth, self.payload.into()).into_bytes();
        Op::Send { node, to, payload }
    }
}

impl Writes {
    pub(in crate::scenario) fn draw(&self, node: usize, nth: usize, rng: &mut ChaCha8Rng) -> Op {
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
