//! `[[work]]` entries with keys that [`Work`] has no field for: bursts, writes and query options.

use std::collections::BTreeMap;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serf_core::{Params, QueryParams};

use super::work::{all, is_all};
use super::{Invalid, Nodes, Share, Span, Whom, Work, is_default};
use crate::rng::below;
use crate::{Op, World};

/// The upper limit of `burst` and `state.keys`.
const MAX_COUNT: usize = 100_000;

/// A `[[work]]` entry that uses `burst`, `state`, `ack`, `filter_nodes` or `filter_tags`.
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
    #[serde(skip_serializing_if = "is_default")]
    pub(super) ack: bool,
    pub(super) filter_nodes: Option<Nodes>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) filter_tags: BTreeMap<String, String>,
}

impl Options {
    pub(super) const KEYS: &[&str] = &["burst", "state", "ack", "filter_nodes", "filter_tags"];
}

/// A node sets or deletes a random key of its own state.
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
}

impl Default for Writes {
    fn default() -> Self {
        Self {
            nodes: all(),
            keys: 8,
            size: 16,
            delete: Share(0.0),
            ttl: None,
        }
    }
}

impl Workload {
    /// Returns the kind of work, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        if self.options.state.is_some() {
            "state"
        } else {
            self.work.kind()
        }
    }

    /// Returns plain work with the same schedule and nodes. Tag changes stand in for writes.
    pub(super) fn plain(&self) -> Work {
        let mut work = self.work.clone();
        if let Some(writes) = &self.options.state {
            work.tags = Some(Whom {
                nodes: writes.nodes.clone(),
            });
        }
        work
    }

    /// Validates the options; the rest is validated as [`plain`](Self::plain) work.
    pub(super) fn validate(&self, key: &str, nodes: usize, params: &Params) -> Result<(), Invalid> {
        let Options {
            burst,
            state,
            ack,
            filter_nodes,
            filter_tags,
        } = &self.options;
        let refuse = |problem: &str| Err(Invalid(format!("{key}: {problem}")));
        for (field, count) in [
            ("burst", *burst),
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
            return refuse("`burst` requires `event`, `query`, `tags` or `state`");
        }
        if self.work.query.is_none() && (*ack || filter_nodes.is_some() || !filter_tags.is_empty())
        {
            return refuse("`ack`, `filter_nodes` and `filter_tags` require `query`");
        }
        if let Some(filter) = filter_nodes {
            filter.validate(&format!("{key}.filter_nodes"), nodes)?;
        }
        if let Some(writes) = state {
            if !self.work.kind().is_empty() {
                return refuse("`state` needs a [[work]] entry of its own");
            }
            writes.nodes.validate(&format!("{key}.state"), nodes)?;
            // Room for the key, and for what a node adds to each entry.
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

    /// Has a node of a scratch world send the query, to find filters that are invalid or too large.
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
        let params = self.query_params(&world, &mut super::run::draws(0, self));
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
        let key = format!("key-{}", below(rng, self.keys as u64));
        if (below(rng, 1_000_000) as f64) < self.delete.0 * 1e6 {
            return Op::RemoveState { node, key };
        }
        let mut value = nth.to_string();
        value += &".".repeat(self.size.saturating_sub(value.len()));
        Op::SetState {
            node,
            key,
            value,
            ttl: self.ttl.map(|ttl| ttl.0),
        }
    }
}
