//! The names of members.

use alloc::string::String;
use core::borrow::Borrow;
use core::fmt;
use core::ops::Deref;
use core::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, de};
use smol_str::SmolStr;

/// The name of a member: UTF-8 of 1 to [`Name::MAX_LEN`] bytes, cheap to clone.
///
/// It can be compared with strings, and looked up by `&str` in maps.
///
/// ```
/// use std::collections::HashMap;
/// use serf_core::Name;
///
/// let name: Name = "web-1".parse()?;
/// assert_eq!(name, "web-1");
/// let weights = HashMap::from([(name, 7)]);
/// assert_eq!(weights.get("web-1"), Some(&7));
/// # Ok::<(), serf_core::InvalidName>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Name(SmolStr);

impl Name {
    /// The maximum length in bytes. It leaves room for tags in a packet.
    pub const MAX_LEN: usize = 255;

    /// Creates a name.
    ///
    /// # Errors
    /// Fails if `name` is empty or longer than [`Name::MAX_LEN`].
    pub fn new(name: &str) -> Result<Self, InvalidName> {
        match name.len() {
            0 => Err(InvalidName::Empty),
            1..=Self::MAX_LEN => Ok(Self(SmolStr::new(name))),
            len => Err(InvalidName::TooLong { len }),
        }
    }

    /// Returns the name as a string slice.
    #[must_use]
    #[inline]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<&str> for Name {
    type Error = InvalidName;

    fn try_from(name: &str) -> Result<Self, InvalidName> {
        Self::new(name)
    }
}

impl TryFrom<RawName<'_>> for Name {
    type Error = InvalidName;

    fn try_from(name: RawName<'_>) -> Result<Self, InvalidName> {
        Self::new(str::from_utf8(name.as_bytes()).map_err(|_| InvalidName::NotUtf8)?)
    }
}

impl FromStr for Name {
    type Err = InvalidName;

    fn from_str(name: &str) -> Result<Self, InvalidName> {
        Self::new(name)
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let name = SmolStr::deserialize(from)?;
        Self::new(&name).map_err(de::Error::custom)
    }
}

impl Deref for Name {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        &self.0
    }
}

/// Allows lookups by `&str`: both types have the same order and hash.
impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// Compares a name with each kind of string, in both directions.
macro_rules! compares_with {
    ($($text:ty),*) => {$(
        impl PartialEq<$text> for Name {
            fn eq(&self, other: &$text) -> bool {
                self.as_bytes() == other.as_bytes()
            }
        }

        impl PartialEq<Name> for $text {
            fn eq(&self, other: &Name) -> bool {
                other == self
            }
        }
    )*};
}

compares_with!(str, &str, String);

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

/// The reason why a name is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum InvalidName {
    /// The name is empty.
    #[error("a node name must not be empty")]
    Empty,
    /// The name is not UTF-8.
    #[error("a node name must be UTF-8")]
    NotUtf8,
    /// The name exceeds [`Name::MAX_LEN`] bytes.
    #[error("a node name has at most {} bytes, this one has {len}", Name::MAX_LEN)]
    TooLong {
        /// The length in bytes.
        len: usize,
    },
}

/// An unvalidated member name from the network. Use [`Name::try_from`] to validate it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RawName<'a>(
    #[serde(borrow, serialize_with = "crate::wire::native::field::bytes")] &'a [u8],
);

impl<'a> RawName<'a> {
    /// Wraps bytes without validating them.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Returns the raw bytes.
    #[must_use]
    pub const fn as_bytes(self) -> &'a [u8] {
        self.0
    }
}

impl<'a> From<&'a str> for RawName<'a> {
    fn from(name: &'a str) -> Self {
        Self(name.as_bytes())
    }
}

impl<'a> From<&'a Name> for RawName<'a> {
    fn from(name: &'a Name) -> Self {
        Self(name.as_bytes())
    }
}

impl PartialEq<Name> for RawName<'_> {
    fn eq(&self, name: &Name) -> bool {
        self.0 == name.as_bytes()
    }
}

impl fmt::Debug for RawName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn a_name_is_parsed_printed_compared_and_found_as_text() {
        let name: Name = "web-1".parse().expect("a valid name");
        assert_eq!(name.to_string(), "web-1");
        assert_eq!(name, "web-1");
        assert_eq!("web-1", name);
        assert_eq!(name, String::from("web-1"));
        assert_eq!(String::from("web-1"), name);
        assert_eq!(alloc::format!("{name:>7}|{name:<7}|"), "  web-1|web-1  |");
        let map: BTreeMap<Name, u8> = [(name, 1)].into();
        assert_eq!((map.get("web-1"), map.get("web-2")), (Some(&1), None));
        assert_eq!("".parse::<Name>(), Err(InvalidName::Empty));
    }

    #[test]
    fn names_are_read_from_text_that_has_to_be_unescaped_and_checked() {
        let read = serde_json::from_str::<Name>;
        assert_eq!(read(r#""\u0061""#).ok().as_deref(), Some("a"));
        let refused = read(r#""""#).expect_err("no name").to_string();
        assert!(refused.contains("must not be empty"), "{refused}");
    }
}
