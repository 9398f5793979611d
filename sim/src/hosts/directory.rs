//! Which host has which address and name.
//!
//! A host's current address and name are in its identity. The directory maps them back to hosts,
//! and makes every change to them. Those changes apply only to stopped hosts.

use std::net::{Ipv4Addr, SocketAddr};

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serf_core::{Identity, Name};

use super::{Host, State};

/// The address of node 0: 10.0.0.1.
const FIRST_ADDRESS: u32 = 0x0a00_0001;

/// The first address for nodes that move: 11.0.0.1.
const FIRST_NEW_ADDRESS: u32 = 0x0b00_0001;

const PORT: u16 = 7946;

#[derive(Debug, Default)]
pub(crate) struct Directory {
    /// The addresses that were assigned later, including those of NATs. While there are none,
    /// addresses follow from indices.
    reassigned: HashMap<SocketAddr, usize, FixedState>,
    owners: HashMap<Name, usize, FixedState>,
    /// The names that replace the default ones, if there are any.
    given: Vec<Name>,
    /// Whether any node has changed its name. Until then, names follow from indices.
    renamed: bool,
    /// Whether two nodes have ever had the same name.
    pub(crate) has_conflicts: bool,
    /// For each name, the highest incarnation of its former owners.
    former_incarnations: HashMap<Name, u32, FixedState>,
}

impl Directory {
    /// Returns the identity of a new host.
    ///
    /// # Panics
    /// Panics if 10.0.0.0/8 is exhausted.
    pub(crate) fn register(&mut self, node: usize) -> Identity {
        let name = Name::new(&format!("node-{node}")).expect("short enough");
        self.owners.insert(name.clone(), node);
        Identity::new(name, initial_address(node))
    }

    /// Replaces the default names of hosts that have never run. The names must differ.
    pub(crate) fn name_all(&mut self, hosts: &mut [Host], names: Vec<Name>) {
        self.renamed = true;
        self.owners.clear();
        self.given.clone_from(&names);
        for (node, name) in names.into_iter().enumerate() {
            self.owners.insert(name.clone(), node);
            hosts[node].identity.name = name;
        }
    }

    /// Returns a node's address. For an index without a node, it is one that no host listens on.
    pub(crate) fn address_of(hosts: &[Host], node: usize) -> SocketAddr {
        let current = hosts.get(node).map(|host| host.identity.addr);
        current.unwrap_or_else(|| initial_address(node))
    }

    /// Returns the source address that other nodes see on a node's datagrams.
    #[inline(always)]
    pub(crate) fn source_of(&self, hosts: &[Host], node: usize) -> SocketAddr {
        if self.reassigned.is_empty() {
            return initial_address(node);
        }
        hosts[node].translated.unwrap_or(hosts[node].identity.addr)
    }

    /// Returns the node that listens on an address.
    #[inline(always)]
    pub(crate) fn node_at(&self, hosts: &[Host], addr: SocketAddr) -> Option<usize> {
        if self.reassigned.is_empty() {
            initial_node_at(addr, hosts.len())
        } else {
            self.moved_node_at(hosts, addr)
        }
    }

    #[inline(never)]
    fn moved_node_at(&self, hosts: &[Host], addr: SocketAddr) -> Option<usize> {
        let node = self.reassigned.get(&addr).copied();
        node.or_else(|| initial_node_at(addr, hosts.len()))
            .filter(|node| hosts[*node].identity.addr == addr)
    }

    /// Moves a node to an unused address.
    pub(crate) fn relocate(&mut self, hosts: &mut [Host], node: usize) {
        let ip = Ipv4Addr::from_bits(FIRST_NEW_ADDRESS + self.reassigned.len() as u32);
        self.assign(hosts, node, SocketAddr::new(ip.into(), PORT));
    }

    /// Gives `node` the address of `from`, which moves to an unused one.
    pub(crate) fn take_address(&mut self, hosts: &mut [Host], node: usize, from: usize) {
        let addr = hosts[from].identity.addr;
        self.relocate(hosts, from);
        self.assign(hosts, node, addr);
    }

    /// Gives a node an address that no other node has.
    pub(crate) fn assign(&mut self, hosts: &mut [Host], node: usize, addr: SocketAddr) {
        self.reassigned.insert(addr, node);
        hosts[node].identity.addr = addr;
        hosts[node].moved = true;
    }

    /// Gives a node's datagrams the source port of the `nth` NAT mapping.
    pub(crate) fn translate(&mut self, hosts: &mut [Host], node: usize, nth: u64) {
        let port = 20_000 + (nth % 10_000) as u16;
        let source = SocketAddr::new(hosts[node].identity.addr.ip(), port);
        // `node_at` still does not find the node there, because it is not the node's address.
        self.reassigned.insert(source, node);
        hosts[node].translated = Some(source);
    }

    /// Returns the owner of a name: in a conflict, the earliest claimant that is still running.
    #[inline]
    pub(crate) fn owner(&self, name: &Name) -> Option<usize> {
        match self.renamed {
            true => self.owners.get(name).copied(),
            false => initial_owner(name.as_bytes()).filter(|&node| node < self.owners.len()),
        }
    }

    /// Returns a number that changes whenever an address is reassigned.
    pub(crate) fn version(&self) -> usize {
        self.reassigned.len()
    }

    /// Gives a node an unused name. Returns `false` if it has not run since its last renaming.
    pub(crate) fn rename(&mut self, hosts: &mut [Host], node: usize) -> bool {
        let extended = |base| Name::new(&format!("{base}-b{}", hosts[node].starts));
        let name = extended(self.first_name(node)).or_else(|_| extended(format!("node-{node}")));
        let name = name.expect("short enough");
        if hosts[node].identity.name == name {
            return false;
        }
        self.owners.insert(name.clone(), node);
        self.replace_name(hosts, node, name);
        true
    }

    /// Returns the name that a node started with.
    pub(crate) fn first_name(&self, node: usize) -> String {
        let given = self.given.get(node);
        given.map_or_else(|| format!("node-{node}"), Name::to_string)
    }

    /// Gives `node` the name of `with`.
    pub(crate) fn share_name(&mut self, hosts: &mut [Host], node: usize, with: usize) {
        let name = hosts[with].identity.name.clone();
        self.replace_name(hosts, node, name);
        // The winner of the conflict takes the name over from the other node's address.
        hosts[node].moved = true;
        hosts[with].moved = true;
        self.has_conflicts = true;
    }

    fn replace_name(&mut self, hosts: &mut [Host], node: usize, name: Name) {
        self.renamed = true;
        let old = std::mem::replace(&mut hosts[node].identity.name, name);
        let incarnation = std::mem::take(&mut hosts[node].past_incarnation);
        let highest = self.former_incarnations.entry(old.clone()).or_default();
        *highest = incarnation.max(*highest);
        if self.owner(&old) == Some(node) {
            match running_claimant(hosts, &old) {
                Some(successor) => self.owners.insert(old, successor),
                None => self.owners.remove(&old),
            };
        }
    }

    /// Makes a starting node the owner of its name, unless the current owner is up.
    pub(crate) fn claim_name(&mut self, hosts: &[Host], node: usize) {
        let name = &hosts[node].identity.name;
        if self.is_vacant(hosts, name) {
            self.owners.insert(name.clone(), node);
        }
    }

    /// Passes the name of a stopped node to a running node that also claims it.
    pub(crate) fn release_name(&mut self, hosts: &[Host], node: usize) {
        let name = &hosts[node].identity.name;
        if self.is_vacant(hosts, name)
            && let Some(successor) = running_claimant(hosts, name)
        {
            self.owners.insert(name.clone(), successor);
        }
    }

    fn is_vacant(&self, hosts: &[Host], name: &Name) -> bool {
        self.has_conflicts && self.owner(name).is_none_or(|owner| !hosts[owner].is_up())
    }

    /// Returns `true` if another node has the same name, so that peers list only one of the two.
    pub(crate) fn is_contested(&self, hosts: &[Host], node: usize) -> bool {
        self.has_conflicts && claimants(hosts, &hosts[node].identity.name).count() > 1
    }

    /// Returns the highest incarnation that any node has announced under this node's name.
    pub(crate) fn highest_claimed(&self, hosts: &[Host], node: usize) -> u32 {
        if !self.has_conflicts {
            return hosts[node].highest_incarnation();
        }
        let name = &hosts[node].identity.name;
        let current = claimants(hosts, name).map(|other| hosts[other].highest_incarnation());
        let former = self.former_incarnations.get(name).copied();
        current.chain(former).max().unwrap_or_default()
    }
}

fn claimants(hosts: &[Host], name: &Name) -> impl Iterator<Item = usize> {
    (0..hosts.len()).filter(move |node| hosts[*node].identity.name == *name)
}

fn running_claimant(hosts: &[Host], name: &Name) -> Option<usize> {
    claimants(hosts, name).find(|node| hosts[*node].state == State::Running)
}

/// Returns the index in a name such as `node-7`. It runs for every event, and is faster than a lookup.
#[inline]
fn initial_owner(name: &[u8]) -> Option<usize> {
    let digits = name.strip_prefix(b"node-")?;
    let canonical = matches!(digits, [b'0'] | [b'1'..=b'9', ..]) && digits.len() <= 8;
    let append = |sum: usize, digit: &u8| {
        let digit = usize::from(digit.wrapping_sub(b'0'));
        (digit < 10).then(|| sum.wrapping_mul(10).wrapping_add(digit))
    };
    canonical.then(|| digits.iter().try_fold(0, append))?
}

#[inline(always)]
fn initial_address(node: usize) -> SocketAddr {
    assert!(node < 0x00ff_fffe, "a world has at most 16,777,214 nodes");
    let ip = Ipv4Addr::from_bits(FIRST_ADDRESS + node as u32);
    SocketAddr::new(ip.into(), PORT)
}

/// The inverse of [`initial_address`], in a world of `nodes` nodes.
#[inline(always)]
fn initial_node_at(addr: SocketAddr, nodes: usize) -> Option<usize> {
    let ip = match addr {
        SocketAddr::V4(addr) => *addr.ip(),
        SocketAddr::V6(addr) => addr.ip().to_ipv4_mapped()?,
    };
    let node = ip.to_bits().checked_sub(FIRST_ADDRESS)? as usize;
    (node < nodes && addr.port() == PORT).then_some(node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_name_of_a_registered_node_has_an_owner() {
        let mut directory = Directory::default();
        for node in 0..120 {
            let name = directory.register(node).name;
            assert_eq!(directory.owner(&name), Some(node));
        }
        let long = format!("node-{}", "9".repeat(30));
        for name in [
            "node-120",
            "node-07",
            "node-",
            "node-+7",
            "node-7-b1",
            "7",
            &long,
        ] {
            assert_eq!(directory.owner(&Name::new(name).unwrap()), None, "{name}");
        }
    }
}
