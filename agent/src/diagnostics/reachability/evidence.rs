//! All that a survey has found: who has answered, and which paths between them are broken.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serf_core::{Name, Tags};

use super::culprits::Culprits;
use super::keys;
use super::report::{Report, Udp};

/// Loss and delay make a path look broken for less than this.
pub(crate) const LASTING: Duration = Duration::from_secs(30);

/// What the agent that asks knows by itself.
#[derive(Debug, Default)]
pub(crate) struct LocalView {
    /// The sentence about its own ban, which explains all else that it sees.
    pub(crate) ban: Option<String>,
    /// The members that it has lost and that nothing has replaced, with the time since their failure.
    pub(crate) lost: BTreeMap<Name, Duration>,
    /// Sentences about problems that no report shows.
    pub(crate) problems: Vec<String>,
    /// Sentences about problems of its own that cause others.
    pub(crate) causes: Vec<String>,
    pub(crate) culprits: Culprits,
    /// The members that keep missing probes or failing, and are no culprits.
    pub(crate) unstable: Vec<Name>,
}

/// What has come back from a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Contact {
    Reported,
    /// It has only acknowledged the query, or was not asked.
    NoReport,
    /// It is listed as alive, but has not acknowledged the query.
    Silent,
    Failed,
}

/// A member that has not left.
#[derive(Debug, Clone)]
pub(super) struct Peer {
    pub(super) name: Name,
    /// `None` if it has been reaped.
    pub(super) ip: Option<IpAddr>,
    pub(super) tags: Tags,
    pub(super) contact: Contact,
    /// Whether its release sends reports.
    pub(super) can_report: bool,
}

impl Peer {
    pub(super) const fn is_reached(&self) -> bool {
        matches!(self.contact, Contact::Reported | Contact::NoReport)
    }
}

/// A broken path between two members that are both reached. Members are indices into [`Evidence::peers`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Path {
    /// The member that has reported it.
    pub(super) from: usize,
    pub(super) to: usize,
    /// The relay is `None` if this agent does not know it.
    pub(super) udp: Udp<Option<usize>>,
    pub(super) lacks_tcp: bool,
    pub(super) age: Duration,
}

impl Path {
    pub(super) fn lacks_udp(&self) -> bool {
        self.udp != Udp::Direct
    }
}

#[derive(Debug)]
pub(super) struct Evidence {
    /// Sorted by name.
    pub(super) peers: Vec<Peer>,
    pub(super) paths: Vec<Path>,
    /// The senders and receivers of the paths that drop large packets.
    pub(super) without_large_packets: Vec<[usize; 2]>,
    /// The members whose gossip keys differ from those of the rest.
    pub(super) with_other_keys: Vec<usize>,
    pub(super) local: LocalView,
    /// Why the other members were not asked.
    pub(super) not_asked: Option<String>,
}

impl Evidence {
    pub(super) fn new(
        mut peers: Vec<Peer>,
        reports: &BTreeMap<Name, Report>,
        local: LocalView,
    ) -> Self {
        peers.sort_by(|one, other| one.name.cmp(&other.name));
        let outsiders = keys::outsiders(reports);
        let has_other_keys =
            Vec::from_iter(peers.iter().map(|it| outsiders.contains(it.name.as_str())));
        let is_culprit = Vec::from_iter(peers.iter().map(|it| local.culprits.includes(&it.name)));
        let indices: BTreeMap<&str, usize> = peers
            .iter()
            .enumerate()
            .filter(|(_, peer)| peer.is_reached())
            .map(|(index, peer)| (peer.name.as_str(), index))
            .collect();
        let index = |name: &str| indices.get(name).copied();
        let mut paths = Vec::new();
        for (reporter, report) in reports {
            for path in &report.paths {
                // A path to a member that answers no agent says nothing about the network.
                if let (Some(from), Some(to)) = (index(reporter), index(&path.peer))
                    && from != to
                {
                    paths.push(Path {
                        from,
                        to,
                        udp: match &path.udp {
                            Udp::Direct => Udp::Direct,
                            Udp::Via(relay) => Udp::Via(index(relay)),
                            Udp::Stream => Udp::Stream,
                            Udp::Failed => Udp::Failed,
                        },
                        lacks_tcp: path.lacks_tcp,
                        age: Duration::from_secs(path.seconds.into()),
                    });
                }
            }
        }
        let mut without_large_packets = Vec::new();
        for (reporter, report) in reports {
            let ends = |peer: &String| Some([index(reporter)?, index(peer)?]);
            without_large_packets.extend(report.without_large_packets.iter().filter_map(ends));
        }
        without_large_packets.retain(|[from, to]| !is_culprit[*from] && !is_culprit[*to]);
        paths.retain(|path| path.lacks_udp() || path.lacks_tcp);
        // A path that fails for a known cause at one of its ends is no fault of the network.
        paths.retain(|path| {
            let at_an_end = |flags: &[bool]| flags[path.from] || flags[path.to];
            let is_due_to_keys = at_an_end(&has_other_keys) && !path.lacks_tcp;
            let is_due_to_loss = at_an_end(&is_culprit) && path.age < LASTING;
            !is_due_to_keys && !is_due_to_loss
        });
        Self {
            with_other_keys: (0..peers.len()).filter(|&it| has_other_keys[it]).collect(),
            peers,
            paths,
            without_large_packets,
            local,
            not_asked: None,
        }
    }

    /// Returns the indices of the members that pass a test.
    pub(super) fn select(&self, test: impl Fn(&Peer) -> bool) -> Vec<usize> {
        let peers = self.peers.iter().enumerate();
        peers
            .filter(|(_, peer)| test(peer))
            .map(|(index, _)| index)
            .collect()
    }

    /// Returns the members with this contact, less those for which a cause is known.
    pub(super) fn unexplained(&self, contact: Contact) -> Vec<usize> {
        let named = &self.local.culprits.named;
        let mut members = self.select(|peer| {
            let is_culprit = named.iter().any(|it| it.member == peer.name);
            peer.contact == contact && (contact == Contact::Failed || !is_culprit)
        });
        members.retain(|member| self.with_other_keys.binary_search(member).is_err());
        members
    }

    /// Returns whether at least as many members are missing as are reached. A member that has failed and
    /// been replaced is not missing.
    pub(super) fn is_minority(&self) -> bool {
        let missing = self.select(|peer| match peer.contact {
            Contact::Silent => true,
            Contact::Failed => self.local.lost.contains_key(&peer.name),
            Contact::Reported | Contact::NoReport => false,
        });
        !missing.is_empty() && missing.len() >= self.select(Peer::is_reached).len()
    }
}
