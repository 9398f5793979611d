//! The built-in scenarios.

use std::sync::LazyLock;

use crate::scenario::released::{Scenario, Trial};

/// A built-in scenario.
#[derive(Debug, Clone, Copy)]
pub struct Builtin {
    /// Its name, such as `s01-split-halves`.
    pub name: &'static str,
    /// Its TOML source.
    pub toml: &'static str,
}

impl Builtin {
    /// Returns all built-in scenarios.
    #[must_use]
    pub fn all() -> &'static [Self] {
        ALL
    }

    /// Parses the scenario.
    #[must_use]
    pub fn trial(&self) -> Trial {
        Trial::parse(self.toml).expect("a test parses every built-in scenario")
    }

    /// Parses one of [`builtins`]. Prefer [`Builtin::trial`].
    ///
    /// # Panics
    /// Panics if the scenario has a key that a [`Scenario`] cannot hold.
    #[must_use]
    pub fn scenario(&self) -> Scenario {
        Scenario::parse(self.toml).unwrap_or_else(|error| panic!("{}: {error}", self.name))
    }
}

macro_rules! builtins {
    ($($name:literal),* $(,)?) => {
        [$(Builtin {
            name: $name,
            toml: include_str!(concat!("../../scenarios/", $name, ".toml")),
        }),*]
    };
}

/// Returns the built-in scenarios that fit in a [`Scenario`]. [`Builtin::all`] has the others too.
#[must_use]
pub fn builtins() -> &'static [Builtin] {
    static PLAIN: LazyLock<Vec<Builtin>> = LazyLock::new(|| {
        let fits = |builtin: &Builtin| Scenario::parse(builtin.toml).is_ok();
        ALL.iter().copied().filter(fits).collect()
    });
    &PLAIN
}

static ALL: &[Builtin] = &builtins![
    "at-rest",
    "calm",
    "cut-off-zone",
    "dead-process",
    "flapping-link",
    "lossy-senders",
    "news",
    "s01-alone",
    "s01-split-halves",
    "s02-two-sides-dead",
    "s03-restart-empty",
    "s04-power-loss",
    "s05-rolling-deploy",
    "s05-rolling-restart",
    "s06-one-way-loss",
    "s07-slow-cpu",
    "s08-pause-with-backlog",
    "s09-no-datagrams",
    "s09-no-streams",
    "s10-loss",
    "s11-leave-and-return",
    "s12-force-leave",
    "s13-leave-unheard",
    "s14-equal-halves",
    "s14-name-taken",
    "s15-new-address",
    "s15-replaced-at-once",
    "s16-new-name",
    "s17-address-reuse",
    "s18-crash-loop",
    "s19-late-digest",
    "s20-strangers-accused",
    "s21-churn",
    "s22-joins-and-leaves",
    "s23-events-in-a-storm",
    "s26-stampede",
    "s27-away",
    "s27-replay",
    "s28-duplicates",
    "s29-poisoned-clocks",
    "s31-rotation-in-a-partition",
    "s31-rotation-with-a-node-down",
    "s32-wrong-key",
    "s35-large-events",
    "s35-fetched-events",
    "s36-mixed-wires",
    "s37-damage",
    "s39-forged-deaths",
    "s40-replay",
    "s41-few-nodes",
    "s43-translated",
    "s46-mixed-versions",
    "s47-sick-and-leaving",
    "stale-verdicts",
    "two-regions",
    "two-regions-loss",
    "zone-rejected",
];
