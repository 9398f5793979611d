//! The rule by which a node says who may be a member.

use std::fmt;
use std::sync::Arc;

use serf_core::Member;

type Rule = dyn Fn(&Member) -> Result<(), String> + Send + Sync;

/// An admission rule for unknown nodes. See [`Options::admit`](crate::Options::admit).
#[derive(Clone)]
pub struct Admission(Arc<Rule>);

impl Admission {
    /// Creates a rule from a closure.
    pub fn new(rule: impl Fn(&Member) -> Result<(), String> + Send + Sync + 'static) -> Self {
        Self(Arc::new(rule))
    }

    pub(crate) fn judge(&self, newcomer: &Member) -> Result<(), String> {
        (self.0)(newcomer)
    }
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Admission")
    }
}

/// A rule is equal to its clones alone.
impl PartialEq for Admission {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Admission {}
