//! How the keys of several files and of the flags combine.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::text::duration::GoDuration;

/// Combines a value with that of a later source.
pub(super) trait Merge {
    fn merge(&mut self, later: Self);

    /// Sets a key inside this value back to its zero value.
    fn reset_within(&mut self, _key: &str) {}
}

macro_rules! merge_scalars {
    ($($type:ty),*) => {$(
        /// A value other than the zero one wins; nothing can be set back to it.
        impl Merge for $type {
            fn merge(&mut self, later: Self) {
                if later != Self::default() {
                    *self = later;
                }
            }
        }
    )*};
}

merge_scalars!(String, Zeroizing<String>, bool, i64, GoDuration);

impl<T> Merge for Vec<T> {
    fn merge(&mut self, later: Self) {
        self.extend(later);
    }
}

impl<T> Merge for Option<T> {
    fn merge(&mut self, later: Self) {
        *self = later.or(self.take());
    }
}

impl Merge for BTreeMap<String, String> {
    fn merge(&mut self, later: Self) {
        self.extend(later);
    }
}

/// Declares a struct of configuration keys.
macro_rules! config {
    ($(#[$meta:meta])* $vis:vis struct $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Default, PartialEq, serde::Deserialize, serde::Serialize)]
        #[serde(default, deny_unknown_fields)]
        $vis struct $name {
            $($(#[$field_meta])* $vis $field: $type,)*
        }

        impl $name {
            /// Merges a later configuration into this one: its scalars win unless they are
            /// empty, zero or false, its tags win key by key, its lists are appended.
            #[must_use]
            $vis fn merge(mut self, later: Self) -> Self {
                $($crate::config::merge::Merge::merge(&mut self.$field, later.$field);)*
                self
            }

            /// Sets a key back to its zero value, which no merge can. A dot selects a key of an object.
            pub(super) fn reset(&mut self, key: &str) {
                $(match key.split_once('.') {
                    Some((stringify!($field), inner)) => {
                        $crate::config::merge::Merge::reset_within(&mut self.$field, inner);
                    }
                    None if key == stringify!($field) => self.$field = Default::default(),
                    _ => {}
                })*
            }

            /// The keys that are set to something other than their zero value.
            #[must_use]
            #[allow(dead_code, reason = "only the public structs need it")]
            $vis fn set_keys(&self) -> Vec<&'static str> {
                let zero = Self::default();
                let mut keys = Vec::new();
                $(if self.$field != zero.$field {
                    keys.push(stringify!($field));
                })*
                keys
            }
        }
    };
}
pub(super) use config;
