//! Adding hosts, and configuring them for their next start.

use serf_core::wire::label::Label;
use serf_core::{Instant, Name, Node, Params, Tags, Versions};

use super::World;
use crate::hosts::Memory;
use crate::hosts::disk::Disk;

impl World {
    /// Adds a node with the settings of the world. It is down until it is started.
    pub fn add(&mut self) -> usize {
        let node = self.len();
        let identity = self.directory.register(node);
        self.hosts.push(identity, self.params.clone());
        node
    }

    /// Replaces the default names of all nodes, none of which has started.
    pub(crate) fn name_all(&mut self, names: Vec<Name>) {
        self.directory.name_all(&mut self.hosts, names);
    }

    /// Starts the first `count` nodes as converged clusters.
    pub(crate) fn start_joined(&mut self, count: usize) {
        // Nodes with the same configuration share the member table of one template.
        let mut templates: Vec<(usize, Node)> = Vec::new();
        for node in 0..count {
            let alike = |(first, _): &(usize, Node)| self.hosts.are_alike(*first, node);
            let index = templates.iter().position(alike).unwrap_or_else(|| {
                templates.push((
                    node,
                    self.hosts.template(node, count, self.seed, self.now()),
                ));
                templates.len() - 1
            });
            self.start_with(node, Memory::Of(&templates[index].1));
            let peer = self.hosts.first_peer(node);
            self.hosts.clusters.join(peer, node);
            self.hosts[node].is_founder = true;
        }
    }

    /// Sets a node's settings for its next start.
    pub fn set_params(&mut self, node: usize, params: Params) {
        self.hosts[node].params = params;
    }

    /// Makes a node write a snapshot from its next start, for [`World::restore`]. A crash can lose
    /// the last half second of it.
    pub fn keep_snapshot(&mut self, node: usize) {
        let disk = &mut self.hosts[node].disk;
        disk.get_or_insert_with(|| Box::new(Disk::empty()));
    }

    /// Sets whether the disk of a node that [keeps a snapshot](World::keep_snapshot) is full. Nothing
    /// is saved meanwhile, so a restart finds an old snapshot.
    pub fn set_disk_full(&mut self, node: usize, full: bool) {
        self.hosts[node].tenant.disk_full_until = if full {
            Instant::FAR_FUTURE
        } else {
            self.now()
        };
        if let Some(disk) = &mut self.hosts[node].disk {
            self.network.faults.full_disks += u64::from(full);
            disk.full = full;
        }
    }

    /// Makes a node record a [journal](World::journal) from its next start.
    pub fn record(&mut self, node: usize) {
        self.hosts[node].journal.get_or_insert_default();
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
        self.hosts.set_apart(nodes);
    }

    /// Gives a node an admission rule from its next start. The rule admits every newcomer that is
    /// not [refused](World::refuse).
    pub fn set_admission_rule(&mut self, node: usize) {
        self.hosts[node].has_rule = true;
    }

    /// Makes all [admission rules](World::set_admission_rule) refuse a node.
    ///
    /// Nodes without a rule may list it with any status. While it runs, the world is not
    /// [healed](World::healed_since).
    pub fn refuse(&mut self, node: usize) {
        self.hosts[node].refused = true;
    }

    /// Makes every node respond to each query with its own name.
    pub fn answer_queries(&mut self) {
        self.hosts.answering = true;
    }

    /// Moves a stopped node to a new address. The old one becomes unreachable.
    pub fn relocate(&mut self, node: usize) {
        if !self.hosts[node].is_up() {
            self.directory.relocate(&mut self.hosts, node);
            self.network.faults.moves += 1;
        }
    }

    /// Gives a stopped node a new name, such as `node-3-b1`.
    pub fn rename(&mut self, node: usize) {
        if !self.hosts[node].is_up() && self.directory.rename(&mut self.hosts, node) {
            self.network.faults.renames += 1;
        }
    }

    /// Gives a stopped node the name of another node, which causes a name conflict if both run.
    pub fn share_name(&mut self, node: usize, with: usize) {
        if node != with && !self.hosts[node].is_up() {
            self.directory.share_name(&mut self.hosts, node, with);
            self.network.faults.shared_names += 1;
        }
    }

    /// Gives a stopped node the address of another stopped node, which gets a new one.
    pub fn take_address(&mut self, node: usize, from: usize) {
        if node != from && !self.hosts[node].is_up() && !self.hosts[from].is_up() {
            self.directory.take_address(&mut self.hosts, node, from);
            self.network.faults.taken_addresses += 1;
        }
    }

    /// Puts a node behind a NAT, or removes the NAT.
    ///
    /// Its datagrams get a different source port after each call and each start. Datagrams sent to
    /// that port are dropped; the advertised address keeps working.
    pub fn set_translated(&mut self, node: usize, translated: bool) {
        if self.hosts[node].translated.take().is_some() {
            self.hosts[node].disturbed = self.now();
        }
        if translated {
            self.network.faults.translations += 1;
            let nth = self.network.faults.translations;
            self.directory.translate(&mut self.hosts, node, nth);
        }
    }
}
