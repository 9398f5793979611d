//! The task that builds snapshots, and the I/O of self-preservation.
//!
//! Events only signal that something changed. The task then reads the node's member list, so neither
//! the order of events nor their loss matters.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::ErrorKind;
use std::mem::take;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serf_core::{Member, Name, NodeState};
use serf_tokio::Handle;
use serf_tokio::files::Store;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::damping::damp;
use super::doubt::{Dialled, Doubt, Missing, Policy};
use super::failures::{Circumstances, Failures};
use super::inbox::Inbox;
use super::saved::SavedMembers;
use super::snapshot::{Directory, Host, Snapshot, Trust};
use super::verification::Verification;
use crate::cluster::catch_up::{CatchUp, Phase};

/// The first change is published at once. Then the task rests for a multiple of the time it took, so
/// that a burst is published together.
const REST_FACTOR: u32 = 4;
const MIN_REST: Duration = Duration::from_millis(2);
const MAX_REST: Duration = Duration::from_secs(1);

/// How often to rebuild while something may end without an event: a suspicion, doubt or flapping.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How often to ask whether a failed member that the node does not know was forced to leave.
const UNLISTED_POLL_INTERVAL: Duration = Duration::from_secs(5);

const DIAL_INTERVAL: Duration = Duration::from_secs(2);
/// Long enough for one lost SYN.
pub(super) const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_CONCURRENT_DIALS: usize = 128;

/// The time between the starts of two rounds of `verify_backends`.
const VERIFY_INTERVAL: Duration = Duration::from_secs(5);

/// A catalogue that starts later than this after its agent has no earlier answers to continue.
const RESUME_WITHIN: Duration = Duration::from_secs(30);

/// Publishes snapshots until the node stops.
pub(super) async fn run(
    handle: Handle,
    inbox: Arc<Inbox>,
    policy: Policy,
    catch_up: CatchUp,
    store: Option<Store>,
    sender: watch::Sender<Arc<Snapshot>>,
) -> Option<()> {
    let states = handle.states().await.ok()?;
    let local = handle.name().clone();
    let for_builder = Arc::clone(&inbox);
    let load = move || Builder::new(&local, policy, store, &for_builder);
    let mut builder = spawn_blocking(load).await.ok()?;
    let mut dials = JoinSet::new();
    let mut next_dial = Instant::now();
    let mut verifications = Verifications::new();
    let mut next_verification = Instant::now();
    let mut next_poll = None;
    let mut due = true;
    loop {
        let began = Instant::now();
        let waiters = take(&mut inbox.lock().waiters);
        due |= take(&mut inbox.lock().stale) || !waiters.is_empty();
        if take(&mut due) {
            // Read first, so that the members and states are at least as recent.
            builder.doubt.caught_up = catch_up.phase() == Phase::CaughtUp;
            let mut removed = BTreeSet::new();
            let unlisted: Vec<_> = builder.failures.unlisted().cloned().collect();
            for name in unlisted {
                if handle.has_pending_leave(&name).await.ok()? {
                    removed.insert(name);
                }
            }
            let members = handle.members().await.ok()?;
            builder.snapshot.states = states.snapshot();
            let inbox = Arc::clone(&inbox);
            // The work is linear in the cluster, and this thread dispatches events.
            builder = spawn_blocking(move || builder.rebuild(members, removed, &inbox))
                .await
                .ok()?;
            next_poll = builder.poll_interval().map(|interval| began + interval);
            verifications.start(builder.verification.take_targets(false));
        }
        builder.snapshot.events = Arc::clone(&inbox.lock().events.by_name);
        publish(&sender, &builder.snapshot);
        drop(waiters);
        if builder.doubt.is_active() && dials.is_empty() && next_dial <= began {
            dials.spawn(dial_all(builder.doubt.targets()));
            next_dial = began + DIAL_INTERVAL;
        }
        sleep((began.elapsed() * REST_FACTOR).clamp(MIN_REST, MAX_REST)).await;
        tokio::select! {
            () = inbox.wake.notified() => {}
            () = sleep_until(next_poll.unwrap_or(began)), if next_poll.is_some() => due = true,
            Some(Ok(round)) = dials.join_next() => {
                builder.doubt.record(&round, inbox.now());
                due = true;
            }
            () = sleep_until(next_verification), if policy.verifies_backends => {
                // A service whose use has ended is dropped by the next snapshot, before it is dialled again.
                due = !builder.verification.covers(&inbox.lock().uses.current(inbox.now()));
                if !due {
                    verifications.start(builder.verification.take_targets(true));
                    next_verification = Instant::now() + VERIFY_INTERVAL;
                }
            }
            Some(results) = verifications.finished() => {
                for (addr, result) in results {
                    due |= builder.verification.record(addr, result);
                }
            }
            Ok(()) = catch_up.finished(), if !builder.doubt.caught_up => due = true,
            () = handle.stopped() => return None,
        }
    }
}

fn publish(sender: &watch::Sender<Arc<Snapshot>>, new: &Snapshot) {
    let old = Arc::clone(&sender.borrow());
    match (old.trust.reason(), new.trust.reason()) {
        (None, Some(reason)) => tracing::warn!(target: "agent", "{reason}"),
        (Some(_), None) => {
            tracing::info!(target: "agent", "No more doubt: self-preservation has ended")
        }
        _ => {}
    }
    if old.directory.hosts.is_empty() && new.trust == Trust::Alone {
        tracing::info!(target: "agent", "Discovery waits until this agent has joined its cluster");
    }
    let unchanged = old.trust == new.trust
        && Arc::ptr_eq(&old.directory, &new.directory)
        && old.verdicts == new.verdicts
        && Arc::ptr_eq(&old.events, &new.events)
        && Arc::ptr_eq(&old.states, &new.states);
    if !unchanged {
        sender.send_replace(Arc::new(Snapshot {
            version: old.version + 1,
            ..new.clone()
        }));
    }
}

/// A host and the inputs that it was parsed from.
struct Parsed {
    member: Member,
    state: Option<Arc<NodeState>>,
    host: Arc<Host>,
}

struct Builder {
    snapshot: Snapshot,
    parsed: HashMap<Name, Parsed>,
    doubt: Doubt,
    verification: Verification,
    saved: Option<SavedMembers>,
    failures: Failures,
    policy: Policy,
}

impl Builder {
    /// Reads the store, which blocks.
    fn new(local: &Name, policy: Policy, store: Option<Store>, inbox: &Inbox) -> Self {
        let saved = store.clone().map(SavedMembers::load);
        let resumed = saved
            .iter()
            .filter(|_| inbox.started.elapsed() < RESUME_WITHIN);
        let members: Vec<Missing> = resumed
            .flat_map(|it| it.members.values().cloned())
            .collect();
        let last_alive = members
            .iter()
            .filter(|it| it.remembered)
            .map(|it| Arc::clone(&it.host));
        let failures = store.map(|store| Failures::load(store, !policy.restored_peers, last_alive));
        Self {
            failures: failures.unwrap_or_default(),
            policy,
            snapshot: Snapshot {
                local: local.to_string(),
                ..Snapshot::default()
            },
            verification: Verification::default(),
            parsed: HashMap::new(),
            doubt: Doubt::new(policy, local, members, inbox.now()),
            saved,
        }
    }

    /// Returns when to rebuild without an event.
    fn poll_interval(&self) -> Option<Duration> {
        let mut hosts = self.snapshot.directory.hosts.iter();
        let is_unsettled = hosts.any(|host| host.suspected || host.flapping);
        if self.doubt.is_active() || self.doubt.is_waiting() || is_unsettled {
            return Some(POLL_INTERVAL);
        }
        self.failures
            .unlisted()
            .next()
            .map(|_| UNLISTED_POLL_INTERVAL)
    }

    /// `removed` are the unlisted failures that were forced to leave.
    fn rebuild(mut self, members: Vec<Member>, removed: BTreeSet<String>, inbox: &Inbox) -> Self {
        let now = inbox.now();
        let score = inbox.lock().health_score;
        let flapping = inbox.lock().flaps.flapping(now);
        let mut announced = self.parse(members);
        let circumstances = Circumstances {
            now,
            limit: self.policy.limit,
            caught_up: self.doubt.caught_up,
            removed,
        };
        self.failures.complete(&mut announced, &circumstances);
        let (mut hosts, trust) = self.doubt.observe(&announced, score, now);
        if self.policy.verifies_backends {
            let used = inbox.lock().uses.current(now);
            let (unreachable, verdicts) =
                self.verification
                    .apply(&mut hosts, used, trust != Trust::Alone);
            self.snapshot.unreachable = Arc::new(unreachable);
            self.snapshot.verdicts = Arc::new(verdicts);
        }
        damp(&mut hosts, &flapping);
        hosts.sort_by(|a, b| a.name.cmp(&b.name));
        if hosts != self.snapshot.directory.hosts {
            self.snapshot.directory = Arc::new(Directory::new(hosts));
        }
        self.snapshot.trust = trust;
        if let Some(saved) = &mut self.saved {
            saved.replace(self.doubt.save());
        }
        self
    }

    /// Returns the hosts ordered by name. Only members that changed are parsed again.
    fn parse(&mut self, members: Vec<Member>) -> Vec<Arc<Host>> {
        let mut previous = take(&mut self.parsed);
        let mut hosts = Vec::with_capacity(members.len());
        self.parsed.reserve(members.len());
        for member in members {
            let name = member.name().clone();
            // The records of a legacy member are left over from an earlier run with another program.
            let has_records = !member.is_legacy() || name.as_str() == self.snapshot.local;
            let state = self
                .snapshot
                .states
                .member(&name)
                .filter(|_| has_records)
                .cloned();
            let host = match previous.remove(&name) {
                Some(it) if it.member == member && it.state == state => it.host,
                _ => Arc::new(Host::new(&member, state.as_deref())),
            };
            hosts.push(Arc::clone(&host));
            self.parsed.insert(
                name,
                Parsed {
                    member,
                    state,
                    host,
                },
            );
        }
        previous.keys().for_each(|name| self.doubt.forget(name));
        hosts.sort_by(|a, b| a.name.cmp(&b.name));
        hosts
    }
}

/// The connections of `verify_backends`. Each result counts at once, so silent instances delay no others.
struct Verifications {
    dials: JoinSet<(SocketAddr, Option<Dialled>)>,
    permits: Arc<Semaphore>,
}

impl Verifications {
    fn new() -> Self {
        Self {
            dials: JoinSet::new(),
            permits: Arc::new(Semaphore::new(MAX_CONCURRENT_DIALS)),
        }
    }

    fn start(&mut self, targets: Vec<SocketAddr>) {
        for addr in targets {
            let permits = Arc::clone(&self.permits);
            self.dials.spawn(async move {
                let _permit = permits.acquire().await;
                (addr, dial(addr).await)
            });
        }
    }

    /// Waits for a result, and returns all that are ready; `None` if no connection is in flight. Cancel safe.
    async fn finished(&mut self) -> Option<Vec<(SocketAddr, Option<Dialled>)>> {
        let first = self.dials.join_next().await?;
        let others = std::iter::from_fn(|| self.dials.try_join_next());
        Some([first].into_iter().chain(others).flatten().collect())
    }
}

async fn dial_all(targets: BTreeSet<SocketAddr>) -> BTreeMap<SocketAddr, Dialled> {
    let mut round = BTreeMap::new();
    let mut dials = JoinSet::new();
    for addr in targets {
        if dials.len() >= MAX_CONCURRENT_DIALS
            && let Some(Ok(result)) = dials.join_next().await
        {
            round.extend(result);
        }
        dials.spawn(async move { Some((addr, dial(addr).await?)) });
    }
    round.extend(dials.join_all().await.into_iter().flatten());
    round
}

/// Returns `None` for a local error, such as a lack of file descriptors.
async fn dial(addr: SocketAddr) -> Option<Dialled> {
    let Ok(connected) = timeout(DIAL_TIMEOUT, TcpStream::connect(addr)).await else {
        return Some(Dialled::Silent);
    };
    match connected.map_err(|error| error.kind()) {
        Ok(_) => Some(Dialled::Accepted),
        Err(ErrorKind::ConnectionRefused) => Some(Dialled::Refused),
        Err(ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable) => Some(Dialled::Silent),
        // A route or a firewall of this host forbids the connection.
        Err(ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => Some(Dialled::Silent),
        Err(_) => None,
    }
}
