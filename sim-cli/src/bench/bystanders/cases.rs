//! The scenarios of `bench bystanders`. A few members are sick, the others send work, and three of those are killed.

use std::ops::Range;
use std::time::Duration;

use serf_core::{Dissemination, Node};
use serf_sim::World;

use crate::BadInput;

/// The seconds at which the ailments begin, in which work counts, and at which a healthy node is killed.
const ONSET: u64 = 5;
pub(super) const MEASURED: Range<u64> = 45..165;
const KILLS: [u64; 3] = [70, 100, 130];

/// The seconds of a run. The ailments last until its end.
const LASTS: u64 = 190;

/// The first sick member.
const FIRST_SICK: usize = 4;

/// After this time, the nodes of a new world agree on their root.
const ROOT_KNOWN: Duration = Duration::from_secs(12);

pub(super) const CALM: &str = "calm";

/// How a scenario spells an ailment.
#[derive(Debug, Clone, Copy)]
enum Keys {
    /// Keys of a `link` fault between the sick members and the rest.
    Link(&'static str),
    /// The kind of a fault, the name of its selection, and further keys of the entry.
    Fault(&'static str, &'static str, &'static str),
    /// Keys of a `[[variant]]`.
    Variant(&'static str),
}

#[rustfmt::skip]
const AILMENTS: [(&str, Keys); 12] = [
    ("far", Keys::Link("latency = '300ms'")),
    ("jitter", Keys::Link("latency = { from = '1ms', to = '600ms' }")),
    ("lossy", Keys::Link("loss = 0.3")),
    // No event or query fits, so such a member acknowledges polls but cannot forward.
    ("small-mtu", Keys::Link("mtu = 400")),
    ("flapping", Keys::Link("loss = 1.0, flap = { down = '3s', up = '3s' }")),
    ("thin", Keys::Fault("narrow", "nodes", "narrow.bytes_per_second = 4000\nnarrow.queue = 16000")),
    ("slow", Keys::Fault("slow", "nodes", "slow.per_input = '40ms'")),
    ("stalling", Keys::Fault("pause", "nodes", "recur = { every = '3s', lasts = '1500ms' }")),
    ("starved", Keys::Fault("starve", "nodes", "")),
    ("firewall", Keys::Fault("firewall", "side", "")),
    ("hasty", Keys::Variant("detection_time = '2s'")),
    ("legacy", Keys::Variant("preset = 'hashicorp'")),
];

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    AILMENTS.into_iter().map(|(name, _)| name)
}

/// Returns the one or two ailments of a case such as `far+slow`.
fn ailments(case: &str) -> Result<Vec<Keys>, BadInput> {
    if case == CALM {
        return Ok(Vec::new());
    }
    let find = |wanted| AILMENTS.into_iter().find(|(name, _)| *name == wanted);
    let found: Option<Vec<_>> = case.split('+').map(|name| Some(find(name)?.1)).collect();
    found.filter(|found| found.len() <= 2).ok_or_else(|| {
        let names = Vec::from_iter(names()).join(", ");
        BadInput(format!(
            "--ailments has {case:?}, expected {CALM}, one of these, or two joined by `+`: {names}"
        ))
    })
}

/// Returns the property of a link that two ailments both set, if any.
fn shared_key(ailments: &[Keys]) -> Option<&'static str> {
    let [Keys::Link(one), Keys::Link(other)] = *ailments else {
        return None;
    };
    let [one, other] = [one, other].map(|keys| keys.split(' ').next());
    one.filter(|_| one == other)
}

/// The part that each node has in a run.
#[derive(Debug, Clone)]
pub(super) struct Roles {
    /// The members of each ailment. A calm cluster has one group too, so that it has as many bystanders.
    groups: Vec<Vec<usize>>,
    ailments: Vec<Keys>,
    pub(super) sick: Vec<usize>,
    pub(super) killed: Vec<usize>,
    pub(super) bystanders: Vec<usize>,
}

impl Roles {
    /// Makes one member in `one_in` sick, and also the `root`. A second ailment gets the members that follow
    /// those, unless the two `overlap`.
    pub(super) fn of(
        case: &str,
        nodes: usize,
        one_in: usize,
        root: Option<usize>,
        overlap: bool,
    ) -> Result<Self, BadInput> {
        let ailments = ailments(case)?;
        if overlap && let Some(key) = shared_key(&ailments) {
            return Err(BadInput(format!(
                "{case}: both ailments set the {key} of a link, so they cannot overlap: leave out the case, or --overlap"
            )));
        }
        let group = |first: usize| (first..nodes).step_by(one_in);
        let mut first = Vec::from_iter(group(FIRST_SICK).chain(root));
        first.sort();
        first.dedup();
        let mut groups = vec![first];
        if ailments.len() > 1 && !overlap {
            let second = group(FIRST_SICK + 1).filter(|&node| Some(node) != root);
            groups.push(second.collect());
        }
        let sick = groups.concat();
        let healthy = || (0..nodes).filter(|node| !sick.contains(node));
        let killed = Vec::from_iter(healthy().skip(1).take(KILLS.len()));
        let bystanders = healthy().filter(|node| !killed.contains(node)).collect();
        Ok(Self {
            groups,
            ailments,
            sick,
            killed,
            bystanders,
        })
    }

    pub(super) fn scenario(&self, nodes: usize) -> String {
        let mut text = format!(
            "lasts = '{LASTS}s'
            cluster = {{ nodes = {nodes}, joined = true }}
            hosts = {{ bytes_per_second = 12500000, per_input = '100us', per_kilobyte = '100us' }}\n"
        );
        let (senders, until) = (&self.bystanders, MEASURED.end);
        for (kind, every) in [("event", "200ms"), ("query", "3s")] {
            text += &format!(
                "[[work]]
                every = '{every}'
                until = '{until}s'
                {kind} = {{ nodes = {senders:?}, payload = 400 }}\n"
            );
        }
        for (at, node) in KILLS.iter().zip(&self.killed) {
            text += &format!("[[fault]]\nat = '{at}s'\ncrash.nodes = {node}\n");
        }
        text + &self.entries()
    }

    /// Returns the entries of the ailments.
    fn entries(&self) -> String {
        match (&self.ailments[..], &self.groups[..]) {
            // Of two faults of the same links, only the later one would apply.
            ([Keys::Link(one), Keys::Link(other)], [members]) => {
                link(members, &format!("{one}, {other}"))
            }
            (ailments, groups) => {
                let both = ailments.iter().zip(groups.iter().cycle());
                both.map(|(keys, members)| keys.entry(members)).collect()
            }
        }
    }
}

impl Keys {
    fn entry(self, members: &[usize]) -> String {
        match self {
            Self::Link(keys) => link(members, keys),
            Self::Fault(kind, selection, keys) => {
                fault(&format!("{kind}.{selection} = {members:?}\n{keys}"))
            }
            Self::Variant(keys) => format!("[[variant]]\nnodes = {members:?}\n{keys}\n"),
        }
    }
}

fn link(members: &[usize], keys: &str) -> String {
    fault(&format!("link = {{ side = {members:?}, {keys} }}"))
}

fn fault(keys: &str) -> String {
    let lasts = LASTS - ONSET;
    format!("[[fault]]\nat = '{ONSET}s'\nfor = '{lasts}s'\n{keys}\n")
}

/// Returns the root of a calm cluster of this size.
pub(super) fn root(nodes: usize) -> Result<usize, BadInput> {
    let mut world = World::builder(0).nodes(nodes).joined().unchecked().build();
    world.run_for(ROOT_KNOWN).expect("it has no checks");
    let root = match world.node(0).map(Node::dissemination) {
        Some(Dissemination::Batches { root }) => world.index_of(&root),
        _ => None,
    };
    root.ok_or_else(|| {
        BadInput(format!(
            "--sick-root needs a cluster with a root, but {nodes} nodes have none: use more"
        ))
    })
}
