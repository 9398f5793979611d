//! Who a node is to others: its name, its address, its cluster, the versions that it announces.

use std::net::SocketAddr;

use serf_core::wire::label::Label;
use serf_core::{Name, Tags, Versions};

use crate::host::State;
use crate::world::{World, new_home};

impl World {
    /// Gives a stopped node the name of another node, which causes a name conflict if both run.
    pub fn share_name(&mut self, node: usize, with: usize) {
        if node == with || !matches!(self.state(node), State::Down | State::Left) {
            return;
        }
        let name = self.name(with).clone();
        let old = std::mem::replace(&mut self.hosts[node].identity.name, name);
        self.give_up_name(node, &old);
        self.hosts[node].last_word = 0;
        // Whoever has the name in the end claims it from the other's address.
        self.hosts[node].moved = true;
        self.hosts[with].moved = true;
        self.names_shared = true;
        self.network.faults.shared_names += 1;
    }

    /// Gives a stopped node the address of another stopped node, which gets a new one.
    pub fn take_address(&mut self, node: usize, from: usize) {
        let down = |node| matches!(self.state(node), State::Down | State::Left);
        if node == from || !down(node) || !down(from) {
            return;
        }
        let address = self.address_of(from);
        let home = new_home(self.homes.len());
        self.homes.insert(home, from);
        self.hosts[from].identity.addr = home;
        self.homes.insert(address, node);
        self.hosts[node].identity.addr = address;
        self.hosts[from].moved = true;
        self.hosts[node].moved = true;
        self.network.faults.taken_addresses += 1;
    }

    /// Puts a node behind a NAT, or removes the NAT.
    ///
    /// Its datagrams get a different source port after each call and each start. Datagrams sent to
    /// that port are dropped; the advertised address keeps working.
    pub fn set_translated(&mut self, node: usize, translated: bool) {
        self.hosts[node].translated = None;
        if translated {
            self.network.faults.translations += 1;
            let nth = self.network.faults.translations % 10_000;
            let port = 20_000 + nth as u16;
            let source = SocketAddr::new(self.address_of(node).ip(), port);
            // The node is not found there, as that is not its address.
            self.homes.insert(source, node);
            self.hosts[node].translated = Some(source);
        }
    }

    /// Sets a node's cluster label for its next start. Nodes with another label ignore it.
    pub fn set_label(&mut self, node: usize, label: Label) {
        self.hosts[node].identity.label = label;
    }

    /// Sets the protocol versions that a node advertises from its next start.
    pub fn set_versions(&mut self, node: usize, versions: Versions) {
        self.hosts[node].identity.versions = versions;
    }

    /// Sets the tags that a node starts with.
    ///
    /// # Panics
    /// The next start panics if the tags exceed [`META_LIMIT`](serf_core::tags::META_LIMIT).
    pub fn configure_tags(&mut self, node: usize, tags: Tags) {
        self.hosts[node].identity.tags = tags;
    }

    /// Declares these nodes a separate cluster, for [`World::views`] and the checks.
    ///
    /// This does not isolate them. Use keys or labels for that.
    pub fn set_apart(&mut self, nodes: impl IntoIterator<Item = usize>) {
        let highest = self.hosts.iter().map(|host| host.apart).max();
        let apart = highest.unwrap_or(0) + 1;
        for node in nodes {
            self.hosts[node].apart = apart;
        }
    }

    /// True if two nodes are of one cluster.
    pub(crate) fn is_together(&self, one: usize, other: usize) -> bool {
        self.hosts[one].apart == self.hosts[other].apart
    }

    /// The node that another one joins its cluster through: the first other one of it.
    pub(crate) fn door(&self, node: usize) -> usize {
        let mut others = (0..self.len()).filter(|other| *other != node);
        others
            .find(|other| self.is_together(node, *other))
            .unwrap_or(node)
    }

    /// True if another node claims the name of this one, so that one of the two is no member for
    /// the others.
    pub(crate) fn is_contested(&self, node: usize) -> bool {
        self.names_shared && self.shares_name(node)
    }

    fn shares_name(&self, node: usize) -> bool {
        let name = self.name(node);
        let has_it = |other: &usize| *other != node && self.name(*other) == name;
        (0..self.len()).any(|other| has_it(&other))
    }

    /// The node starts: the name is its own, unless somebody else has it and runs.
    pub(crate) fn take_up_name(&mut self, node: usize) {
        if self.names_shared && self.holder(self.name(node)).is_none() {
            let name = self.name(node).clone();
            self.index_of.insert(name, node);
        }
    }

    /// The node has ended: if another one of its name runs, that one has it now.
    pub(crate) fn pass_on_name(&mut self, node: usize) {
        if !self.names_shared || self.holder(self.name(node)).is_some() {
            return;
        }
        let name = self.name(node).clone();
        let heir = self.running().find(|other| *self.name(*other) == name);
        if let Some(heir) = heir {
            self.index_of.insert(name, heir);
        }
    }

    /// A node that is down has taken another name: if a running one has the old one, too, it has
    /// it alone now.
    pub(crate) fn give_up_name(&mut self, node: usize, old: &Name) {
        let said = self.given_up.entry(old.clone()).or_default();
        *said = self.hosts[node].last_word.max(*said);
        if self.index_of.get(old) != Some(&node) {
            return;
        }
        let heir = self.running().find(|other| self.name(*other) == old);
        match heir {
            Some(heir) => self.index_of.insert(old.clone(), heir),
            None => self.index_of.remove(old),
        };
    }

    /// Who has a name and is up.
    fn holder(&self, name: &Name) -> Option<usize> {
        let holder = self.index_of(name)?;
        matches!(self.state(holder), State::Running | State::Paused).then_some(holder)
    }
}
