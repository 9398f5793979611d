//! Draws faults for a system of named hosts, of which some are spared or aimed at.

use std::time::Duration;

use serf_sim::scenario::Trial;
use serf_sim::scenario::model::{FaultKind, Model};

use crate::faults::{MOST_DISKS, faults_of};
use crate::program::{examples, is_among};

/// The hosts of a system, and the faults to draw for them.
///
/// A name in [`spare`](Self::spare) or [`aim_at`](Self::aim_at) is that of one host, such as `db` or `server-2`, or
/// that of numbered hosts, such as `server`.
///
/// ```
/// use std::time::Duration;
///
/// use serf_sim_runtime::{FaultKind, Faults};
///
/// let faults = Faults::new(Duration::from_secs(60))
///     .hosts("server", 3)
///     .host("db")
///     .hosts("client", 2)
///     .spare("client")
///     .without(&[FaultKind::LostDisk, FaultKind::Leave]);
/// println!("{}", faults.draw(7).to_toml());
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct Faults {
    duration: Duration,
    kinds: Vec<FaultKind>,
    /// The number of hosts with default names, which come first.
    nodes: usize,
    /// The names of the others, with their number if they are numbered.
    named: Vec<(String, Option<usize>)>,
    spared: Vec<String>,
    aimed_at: Vec<String>,
}

impl Faults {
    /// Describes faults of every kind for `duration`, and then a minute without. There are no hosts yet.
    pub fn new(duration: Duration) -> Self {
        Self {
            duration,
            kinds: FaultKind::ALL.to_vec(),
            nodes: 0,
            named: Vec::new(),
            spared: Vec::new(),
            aimed_at: Vec::new(),
        }
    }

    /// Sets the number of hosts that are called `node-0`, `node-1` and so on, as in [`all_faults`](crate::all_faults).
    pub fn nodes(mut self, count: usize) -> Self {
        self.nodes = count;
        self
    }

    /// Adds hosts that are called `NAME-1`, `NAME-2` and so on.
    pub fn hosts(mut self, name: &str, count: usize) -> Self {
        self.named.push((name.to_owned(), Some(count)));
        self
    }

    /// Adds one host with this name.
    pub fn host(mut self, name: &str) -> Self {
        self.named.push((name.to_owned(), None));
        self
    }

    /// Draws only these kinds.
    pub fn only(mut self, kinds: &[FaultKind]) -> Self {
        self.kinds = kinds.to_vec();
        self
    }

    /// Draws none of these kinds.
    pub fn without(mut self, kinds: &[FaultKind]) -> Self {
        self.kinds.retain(|kind| !kinds.contains(kind));
        self
    }

    /// Keeps all faults away from these hosts, and from the links between them.
    ///
    /// They still notice the faults of the hosts that they talk to. Half of the partitions leave them connected to
    /// both sides, so that a client can reach a server which has lost its peers.
    pub fn spare(mut self, hosts: &str) -> Self {
        self.spared.push(hosts.to_owned());
        self
    }

    /// Lets all faults strike these hosts or their links, and those of further calls. As many faults are drawn as
    /// for the whole system. A host that is also spared is no target.
    pub fn aim_at(mut self, hosts: &str) -> Self {
        self.aimed_at.push(hosts.to_owned());
        self
    }

    /// Draws the scenario of a seed, like [`all_faults`](crate::all_faults).
    ///
    /// Only the hosts that were added last can start late, so [`FaultKind::NewMembers`] is drawn only if those are
    /// the targets. A fault of the whole cluster stops all targets.
    ///
    /// # Panics
    /// Panics if a name matches no host or is taken twice, no target is left, or the arguments would make
    /// [`faults_of`] panic.
    #[must_use]
    pub fn draw(&self, seed: u64) -> Trial {
        let mut entries = self.named.clone();
        if !entries.is_empty() {
            entries.splice(..0, (0..self.nodes).map(|it| (format!("node-{it}"), None)));
        }
        let named = self.named.iter().map(|(_, count)| count.unwrap_or(1));
        let hosts = self.nodes + named.sum::<usize>();
        let mut system = Model::new(hosts, self.duration);
        system.name_hosts(&entries);
        if let Err(error) = system.validate() {
            panic!("the hosts are invalid: {error}");
        }
        let names = system.names();
        let spared = select(&self.spared, &names);
        let mut targets = match self.aimed_at.is_empty() {
            true => Vec::from_iter(0..hosts),
            false => select(&self.aimed_at, &names),
        };
        targets.retain(|host| spared.binary_search(host).is_err());
        assert!(!targets.is_empty(), "all targets of the faults are spared");

        let are_last = targets.len() > 1 && targets[0] + targets.len() == hosts;
        let fits = |kind: &FaultKind| match kind {
            FaultKind::NewMembers => are_last,
            FaultKind::ColdStart => hosts <= FaultKind::MOST_COLD,
            _ => true,
        };
        let kinds = Vec::from_iter(self.kinds.iter().copied().filter(fits));
        // A single target takes two places, since it can be cut off from the other hosts.
        let places = targets.len().max(2).min(hosts);
        let mut model = faults_of(&kinds, seed, places, self.duration).model();
        model.roster = system.roster;
        model.deployment.snapshots.take_if(|_| hosts > MOST_DISKS);
        model.aim(hosts, &targets, &spared);
        model.into()
    }
}

/// Returns the indices of the hosts that any of `wanted` stands for, in ascending order.
fn select(wanted: &[String], names: &[String]) -> Vec<usize> {
    for hosts in wanted {
        assert!(
            names.iter().any(|name| is_among(name, hosts)),
            "no host is called '{hosts}': the hosts are {}",
            examples(names)
        );
    }
    let is_wanted = |host: &usize| wanted.iter().any(|it| is_among(&names[*host], it));
    (0..names.len()).filter(is_wanted).collect()
}
