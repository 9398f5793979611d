//! The checks that are on by default.

use serde::{Deserialize, Serialize};

use crate::world::Check;

macro_rules! standard {
    ($($name:ident),*) => {
        /// A standard [check](crate::check). Scenario files use its type name in kebab case, such
        /// as `false-failures`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[allow(missing_docs, reason = "each is the type of that name")]
        pub enum Standard {
            $($name,)*
        }

        impl Standard {
            /// Returns the check's name.
            #[must_use]
            pub fn name(self) -> &'static str {
                self.create().name()
            }

            pub(crate) fn create(self) -> Box<dyn Check> {
                match self {
                    $(Self::$name => Box::new(super::$name::default()),)*
                }
            }

            /// All standard checks.
            pub const ALL: &[Self] = &[$(Self::$name),*];
        }
    };
}

standard!(
    Agreement,
    Bounds,
    Clocks,
    Deadlines,
    Delivery,
    Differences,
    FalseFailures,
    Incarnations,
    Packets,
    Queries,
    Returns,
    Traffic
);
