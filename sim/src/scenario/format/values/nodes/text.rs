//! The text form of node selections.

use std::fmt;

use serde::de::value::SeqAccessDeserializer;
use serde::de::{Error, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{End, Node, Nodes, Part};

pub(in crate::scenario) const ACCEPTED: &str = "a node such as 7 or -1 (the last one), nodes such as [1, 2], \"5..10\", \
                        \"-3..\", \"50%..\", \"10%\", \"any 3\", or \"all\"";

pub(in crate::scenario) fn percent(text: &str) -> Option<f64> {
    let percent: f64 = text.strip_suffix('%')?.trim().parse().ok()?;
    (0.0..=100.0).contains(&percent).then_some(percent)
}

fn end(text: &str) -> Option<End> {
    let at = || Some(End::At(Node(text.parse().ok()?)));
    percent(text).map(End::Percent).or_else(at)
}

pub(in crate::scenario) fn parse(text: &str) -> Option<Nodes> {
    let text = text.trim();
    if text == "all" {
        return Some(Nodes::All);
    }
    if let Some(count) = text.strip_prefix("any ") {
        return count.trim().parse().ok().map(Nodes::Any);
    }
    let Some((from, to)) = text.split_once("..") else {
        return percent(text).map(Nodes::Percent);
    };
    let from = end(from.trim())?;
    Some(match to.trim() {
        "" => Nodes::Range(from, None),
        to => Nodes::Range(from, Some(end(to)?)),
    })
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At(node) => write!(f, "{}", node.0),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

impl fmt::Display for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Percent(percent) => write!(f, "{percent}%"),
            Self::Any(count) => write!(f, "any {count}"),
            Self::Range(from, None) => write!(f, "{from}.."),
            Self::Range(from, Some(to)) => write!(f, "{from}..{to}"),
            Self::These(nodes) => f.debug_list().entries(nodes.iter().map(|it| it.0)).finish(),
        }
    }
}

impl Serialize for Nodes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::These(nodes) => nodes.serialize(serializer),
            other => serializer.collect_str(other),
        }
    }
}

impl<'de> Deserialize<'de> for Nodes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Read;
        impl<'de> Visitor<'de> for Read {
            type Value = Nodes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(ACCEPTED)
            }

            fn visit_i64<E: Error>(self, node: i64) -> Result<Nodes, E> {
                Ok(Nodes::These(vec![Node(node)]))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Nodes, E> {
                parse(text).ok_or_else(|| E::invalid_value(Unexpected::Str(text), &ACCEPTED))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, nodes: A) -> Result<Nodes, A::Error> {
                Deserialize::deserialize(SeqAccessDeserializer::new(nodes)).map(Nodes::These)
            }
        }
        deserializer.deserialize_any(Read)
    }
}

impl Serialize for Part {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Count(count) => count.serialize(serializer),
            Self::Percent(percent) => serializer.collect_str(&format_args!("{percent}%")),
        }
    }
}

impl<'de> Deserialize<'de> for Part {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const ACCEPTED: &str = "a number of nodes such as 20, or a part of them such as \"50%\"";
        struct Read;
        impl Visitor<'_> for Read {
            type Value = Part;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(ACCEPTED)
            }

            fn visit_i64<E: Error>(self, count: i64) -> Result<Part, E> {
                let found = usize::try_from(count).map(Part::Count);
                found.map_err(|_| E::invalid_value(Unexpected::Signed(count), &ACCEPTED))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Part, E> {
                let found = percent(text.trim()).map(Part::Percent);
                found.ok_or_else(|| E::invalid_value(Unexpected::Str(text), &ACCEPTED))
            }
        }
        deserializer.deserialize_any(Read)
    }
}
