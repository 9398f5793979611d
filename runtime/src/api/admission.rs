//! The application's admission rule.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use serf_core::{Member, Node};

/// Log filters name this target, so it does not follow the module's path.
const TARGET: &str = "serf_runtime::admission";

type Rule = dyn Fn(&Member) -> Result<(), String> + Send + Sync;

/// An admission rule for unknown nodes. See [`Options::admit`](crate::Options::admit).
#[derive(Clone)]
pub struct Admission(Arc<Rule>);

impl Admission {
    /// Creates a rule from a closure.
    pub fn new(rule: impl Fn(&Member) -> Result<(), String> + Send + Sync + 'static) -> Self {
        Self(Arc::new(rule))
    }

    /// A panic refuses the newcomer, because the rule's input is remote. Its text stays in the local log.
    pub(crate) fn check(&self, newcomer: &Member) -> Result<(), String> {
        catch_unwind(AssertUnwindSafe(|| (self.0)(newcomer))).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let panic = text.or_else(|| panic.downcast_ref().copied());
            let newcomer = newcomer.name().as_str();
            tracing::error!(target: TARGET, newcomer, panic, "the admission rule panicked");
            Err("the admission rule panicked".to_owned())
        })
    }
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Admission")
    }
}

/// A rule equals only its clones.
impl PartialEq for Admission {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Admission {}

/// Refused newcomers whose reasons are remembered.
const MAX_REJECTIONS: usize = 1024;

/// Why the rule refused newcomers, by address, for the error of a join that admitted none.
#[derive(Debug, Default)]
pub(crate) struct Rejections(BTreeMap<SocketAddr, String>);

impl Rejections {
    pub(crate) fn record(&mut self, addr: SocketAddr, verdict: Result<(), &str>) {
        self.0.remove(&addr);
        if let Err(reason) = verdict {
            if self.0.len() >= MAX_REJECTIONS {
                self.0.pop_first();
            }
            self.0.insert(addr, reason.to_owned());
        }
    }

    /// Returns why a seed that answered a join was refused.
    pub(crate) fn of_seed(&self, seed: SocketAddr, node: &Node) -> Option<String> {
        if let Some(reason) = self.0.get(&seed) {
            return Some(reason.clone());
        }
        // A seed may advertise another address than the one dialled.
        let still_alone = node.alive_count() == 1 && seed != node.local().addr();
        if still_alone {
            self.0.values().next().cloned()
        } else {
            None
        }
    }
}
