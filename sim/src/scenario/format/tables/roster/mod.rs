//! `[[member]]`: the names, tags and network coordinates of the nodes.

mod resize;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serf_core::{Name, Params, Tags, tags};

use super::cluster::Cluster;
use super::preset::Preset;
use super::settings::Settings;
use crate::World;
use crate::network::places::{DIMENSIONS, Place, Places};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;

/// The largest part of a coordinate, in milliseconds.
const FARTHEST: f64 = 60_000.0;

/// One node, or with `count` a number of equal ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::scenario) struct Member {
    name: String,
    /// The nodes are then called `NAME-1`, `NAME-2` and so on.
    count: Option<usize>,
    preset: Option<Preset>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(in crate::scenario) tags: Tags,
    coordinate: Option<Coordinate>,
}

/// A network coordinate in milliseconds. A round trip takes the distance plus both heights.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Coordinate {
    position: Vec<f64>,
    #[serde(default)]
    height: f64,
}

impl Coordinate {
    fn place(&self) -> Place {
        let mut position = [0.0; DIMENSIONS];
        for (to, from) in position.iter_mut().zip(&self.position) {
            *to = *from;
        }
        let height = self.height;
        Place { position, height }
    }
}

/// The members of a scenario, in the order of their indices. Without any, nodes have default names.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Roster(Vec<Member>);

/// One node of a roster.
pub(in crate::scenario) struct Listed<'a> {
    pub(in crate::scenario) name: String,
    pub(in crate::scenario) member: Option<&'a Member>,
}

impl Listed<'_> {
    pub(in crate::scenario) fn tag(&self, key: &str) -> Option<&str> {
        self.member?.tags.get(key).map(String::as_str)
    }
}

impl Roster {
    /// Creates entries that have only a name, and perhaps a count.
    #[cfg(feature = "internal")]
    pub(in crate::scenario) fn of_names(entries: &[(String, Option<usize>)]) -> Self {
        let members = entries.iter().map(|(name, count)| Member {
            name: name.clone(),
            count: *count,
            preset: None,
            tags: Tags::default(),
            coordinate: None,
        });
        Self(members.collect())
    }

    pub(in crate::scenario) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of nodes that the entries state.
    pub(in crate::scenario) fn total(&self) -> usize {
        let counts = self.0.iter().map(|it| it.count.unwrap_or(1));
        counts.fold(0, usize::saturating_add)
    }

    pub(in crate::scenario) fn has_coordinates(&self) -> bool {
        self.0.iter().any(|it| it.coordinate.is_some())
    }

    pub(in crate::scenario) fn presets(&self) -> impl Iterator<Item = Option<Preset>> {
        self.0.iter().map(|it| it.preset)
    }

    /// Returns `true` if there are members, and each states this preset.
    #[must_use]
    pub fn is_all(&self, preset: Preset) -> bool {
        !self.is_empty() && self.presets().all(|own| own == Some(preset))
    }

    /// Returns the number of entries without a `count`.
    fn singles(&self) -> usize {
        self.0.iter().filter(|it| it.count.is_none()).count()
    }

    /// Lists the nodes of a cluster of this size. Counts grow or shrink in proportion to fit it.
    pub(in crate::scenario) fn list(&self, nodes: usize) -> Vec<Listed<'_>> {
        if self.is_empty() {
            let unnamed = |node| Listed {
                name: format!("node-{node}"),
                member: None,
            };
            return (0..nodes).map(unnamed).collect();
        }
        let stated = (self.total() - self.singles()).max(1) as u128;
        let wanted = nodes.saturating_sub(self.singles()) as u128;
        let scaled = |count: u128| (count * wanted / stated) as usize;
        let mut list = Vec::with_capacity(nodes);
        let mut before = 0;
        for member in &self.0 {
            let listed = |name| Listed {
                name,
                member: Some(member),
            };
            let Some(count) = member.count else {
                list.push(listed(member.name.clone()));
                continue;
            };
            let after = before + count as u128;
            let numbers = 1..=scaled(after) - scaled(before);
            list.extend(numbers.map(|nth| listed(format!("{}-{nth}", member.name))));
            before = after;
        }
        list
    }

    pub(in crate::scenario) fn validate(&self, nodes: usize) -> Result<(), Invalid> {
        if self.is_empty() {
            return Ok(());
        }
        for (nth, member) in self.0.iter().enumerate() {
            member.validate(&format!("member.{nth}"))?;
        }
        let singles = self.singles();
        if singles == self.0.len() && nodes != singles {
            let accepted =
                format!("{singles}, the number of [[member]] entries, as none has a `count`");
            return Err(Invalid::new("cluster.nodes", nodes, &accepted));
        }
        if nodes < singles {
            let accepted = format!("at least {singles}, the [[member]] entries without a `count`");
            return Err(Invalid::new("cluster.nodes", nodes, &accepted));
        }
        let mut names = BTreeSet::new();
        for Listed { name, .. } in self.list(nodes) {
            if Name::new(&name).is_err() {
                let value = format!("{} bytes long", name.len());
                return Err(Invalid::new("a member's name", value, "1 to 255 bytes"));
            }
            if !names.insert(name.clone()) {
                return Err(Invalid(format!("two members have the name {name:?}")));
            }
        }
        Ok(())
    }

    /// Configures a world whose nodes have not started.
    pub(in crate::scenario) fn apply(
        &self,
        world: &mut World,
        settings: &Settings,
    ) -> Result<(), Invalid> {
        if self.is_empty() {
            return Ok(());
        }
        self.validate(world.len())?;
        let list = self.list(world.len());
        let names = list.iter().filter_map(|it| Name::new(&it.name).ok());
        world.name_all(names.collect());
        let members = Vec::from_iter(list.iter().filter_map(|it| it.member));
        for (node, member) in members.iter().enumerate() {
            world.configure_tags(node, member.tags.clone());
            if let Some(preset) = member.preset {
                let config = preset.apply(settings.base_of(preset, &world.hosts[node].params));
                let invalid = |error| Invalid(format!("the preset of {}: {error}", member.name));
                world.set_params(node, Params::new(config).map_err(invalid)?);
                world.hosts[node].models_hashicorp |= preset == Preset::Hashicorp;
            }
        }
        let place = |member: &&Member| member.coordinate.as_ref().map(Coordinate::place);
        let known = Vec::from_iter(members.iter().filter_map(place));
        if let Some(centre) = Place::centre(&known) {
            let places = members.iter().map(|it| place(it).unwrap_or(centre));
            world.network.set_places(Places::new(places.collect()));
        }
        Ok(())
    }
}

impl Member {
    fn validate(&self, key: &str) -> Result<(), Invalid> {
        let refuse = |field: &str, value: String, accepted: &str| {
            Err(Invalid::new(&format!("{key}.{field}"), value, accepted))
        };
        if let Some(count) = self.count.filter(|it| !(1..=Cluster::MOST).contains(it)) {
            return refuse("count", count.to_string(), "1 to 100000");
        }
        if let Err(error) = tags::encode(&self.tags) {
            let accepted = format!("up to {} bytes", tags::META_LIMIT);
            return refuse("tags", error.to_string(), &accepted);
        }
        let Some(Coordinate { position, height }) = &self.coordinate else {
            return Ok(());
        };
        if !(1..=DIMENSIONS).contains(&position.len()) {
            let value = format!("{} numbers", position.len());
            return refuse("coordinate.position", value, "1 to 8 numbers");
        }
        let mut parts = position.iter().chain([height]);
        match parts.find(|it| !(-FARTHEST..=FARTHEST).contains(*it)) {
            Some(part) => refuse("coordinate", part.to_string(), "milliseconds, up to 60000"),
            None => Ok(()),
        }
    }
}
