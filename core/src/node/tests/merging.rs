//! Updates about a member may be reordered and duplicated.

use alloc::vec;

use proptest::prelude::*;

use super::*;
use crate::context::timers::Timer;
use crate::intent::Intent;
use crate::member::VersionRange;
use crate::membership::table::record::State;
use crate::wire::message::{Accusation, Alive, Message, SyncEntry, SyncState};
use crate::wire::native::{PacketWriter, SyncWriter};
use crate::{Counters, LamportTime, Versions, Wires};

#[derive(Debug, Clone, Copy)]
pub(super) enum Update {
    Alive(u32),
    Suspect(u32),
    Dead(u32),
    Left(u32),
}

pub(super) fn deliver(node: &mut Node, input: Update) {
    let subject = name(1);
    let reporter = name(2);
    let accusation = |incarnation, from| Accusation {
        incarnation,
        name: (&subject).into(),
        from,
    };
    let message = match input {
        Update::Alive(incarnation) => Message::Alive(Alive {
            incarnation,
            name: (&subject).into(),
            addr: addr(1),
            versions: Versions::CURRENT,
            meta: &[0xff, 0x80],
        }),
        Update::Suspect(incarnation) => {
            Message::Suspect(accusation(incarnation, (&reporter).into()))
        }
        Update::Dead(incarnation) => Message::Dead(accusation(incarnation, (&reporter).into())),
        Update::Left(incarnation) => Message::Dead(accusation(incarnation, (&subject).into())),
    };
    let mut buf = Vec::new();
    let mut writer = PacketWriter::new(&mut buf, 1400);
    assert!(writer.push(&message));
    writer.finish();
    node.handle_datagram(addr(2), &buf, Instant::ZERO);
}

/// Passes a peer's push/pull to a node.
fn hand_in(node: &mut Node, frame: &[u8]) {
    let id = node.accept_stream(addr(2), Instant::ZERO);
    let id = id.expect("there is room");
    node.handle_stream(id, StreamInput::Data(frame), Instant::ZERO);
}

/// Returns a peer's entry for a member at incarnation 1.
fn entry(state: SyncState, name: &Name, addr: SocketAddr) -> SyncEntry<'_> {
    SyncEntry {
        state,
        intent: Intent::NONE,
        alive: Alive {
            incarnation: 1,
            name: name.into(),
            addr,
            versions: Versions::CURRENT,
            meta: &[0xff, 0x80],
        },
    }
}

/// Returns a push/pull with member 1 at incarnation 1.
pub(super) fn exchange(node: &mut Node, state: SyncState) {
    let mut frame = Vec::new();
    let mut writer = SyncWriter::new(&mut frame, false, VersionRange::EMPTY, 1_000);
    assert!(writer.push(&entry(SyncState::Alive, &name(0), addr(0))));
    assert!(writer.push(&entry(state, &name(1), addr(1))));
    writer.finish(&[]);
    hand_in(node, &frame);
}

#[test]
fn a_push_pull_starts_a_suspicion_but_confirms_none() {
    let accusers = |node: &Node| {
        let member = node
            .members
            .table()
            .find((&name(1)).into())
            .expect("it is known");
        let suspicion = node.members.suspicion_of(member).expect("it is suspected");
        let names = suspicion.accusers().map(|by| node.members.name_of(by));
        names
            .map(|name| name.expect("all have names").clone())
            .collect::<Vec<_>>()
    };
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    deliver(&mut lone, Update::Alive(1));
    // Enough others for a suspicion to wait for confirmations.
    for n in 3..9 {
        let other = Identity::new(name(n), addr(n));
        lone.insert_member(&other, Wires::Auto)
            .expect("it can be reached");
    }
    deliver(&mut lone, Update::Suspect(1));
    exchange(&mut lone, SyncState::Suspect);
    assert_eq!(accusers(&lone), [name(2)]);
    // The peer has already waited for a refutation.
    exchange(&mut lone, SyncState::Dead);
    assert_eq!(accusers(&lone), [name(2), name(0)]);

    let mut other = node(0, Config::lan(), 1, Instant::ZERO);
    deliver(&mut other, Update::Alive(1));
    exchange(&mut other, SyncState::Suspect);
    assert_eq!(accusers(&other), [name(0)]);
}

/// Otherwise it could not confirm their deaths, and would learn of a live one only from its
/// refutation.
#[test]
fn a_newcomer_learns_of_members_that_are_suspected_and_of_none_that_is_dead() {
    let mut newcomer = node(0, Config::lan(), 1, Instant::ZERO);
    exchange(&mut newcomer, SyncState::Dead);
    assert_eq!(newcomer.member(&name(1)), None);
    exchange(&mut newcomer, SyncState::Suspect);
    let member = newcomer.member(&name(1)).expect("it is known");
    assert_eq!((member.status(), member.incarnation()), (Status::Alive, 1));
    assert_eq!(newcomer.counters().suspicions, 1);
}

/// It may have reaped the member, and would pass it back to the peer after that has reaped it too.
#[test]
fn a_node_that_has_joined_adds_no_unknown_suspect() {
    let mut member = node(0, Config::lan(), 1, Instant::ZERO);
    member.events.buffer.follow(member.events.clock.time());
    exchange(&mut member, SyncState::Suspect);
    assert_eq!(member.member(&name(1)), None);
    exchange(&mut member, SyncState::Alive);
    assert!(member.member(&name(1)).is_some());
}

/// The suspect may be a member that this node has just evicted.
#[test]
fn an_unknown_suspect_evicts_no_departed_member() {
    let config = Config {
        max_members: 2,
        ..Config::lan()
    };
    let mut full = node(0, config, 1, Instant::ZERO);
    let mut snapshot = crate::snapshot::State::new(false);
    let (failed, addr) = (name(3), addr(3));
    snapshot.apply(&crate::snapshot::Record::Failed { name: failed, addr });
    full.restore(&snapshot);
    let (entries, suspect) = (|it| [Ok::<_, ()>(it)].into_iter(), name(1));
    for (state, is_added) in [(SyncState::Suspect, false), (SyncState::Alive, true)] {
        let entry = entry(state, &suspect, super::addr(1));
        full.merge_entries(
            entries(entry),
            crate::membership::Source::Local,
            |_, _| false,
            |_, ()| (),
        );
        assert_eq!(full.member(&suspect).is_some(), is_added);
    }
}

/// The peer has run a whole suspicion already. After a cluster restart, many nodes learn of a death
/// this way, and each would wait for the maximum timeout.
#[test]
fn a_member_that_a_peer_lists_as_dead_gets_the_minimum_suspicion_timeout() {
    let ends = |listed: &[SyncState]| {
        let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
        deliver(&mut lone, Update::Alive(1));
        for n in 3..9 {
            let other = Identity::new(name(n), addr(n));
            lone.insert_member(&other, Wires::Auto)
                .expect("it can be reached");
        }
        for &state in listed {
            exchange(&mut lone, state);
        }
        let member = lone
            .members
            .table()
            .find((&name(1)).into())
            .expect("it is known");
        let suspicion = lone.members.suspicion_of(member).expect("it is suspected");
        let end = suspicion.deadline();
        assert_eq!(lone.cx.timers.at(Timer::Suspicion), suspicion.wake());
        deliver(&mut lone, Update::Suspect(1));
        let suspicion = lone.members.suspicion_of(member).expect("it is suspected");
        (end, suspicion.deadline())
    };
    let [short, long] = [4, 24].map(|seconds| Instant::ZERO + Duration::from_secs(seconds));
    assert_eq!(ends(&[SyncState::Dead]), (short, short));
    assert_eq!(ends(&[SyncState::Suspect, SyncState::Dead]), (short, short));
    let (end, confirmed) = ends(&[SyncState::Suspect]);
    assert_eq!(end, long);
    assert!(confirmed < long);
}

fn final_view(input: &[Update]) -> (Status, u32, bool) {
    let mut node = node(0, Config::lan(), 1, Instant::ZERO);
    deliver(&mut node, Update::Alive(1));
    for &input in input {
        deliver(&mut node, input);
    }
    settled_view(node)
}

/// Returns the status, the incarnation and the suspicion of member 1, if nothing more arrives.
pub(super) fn settled_view(mut node: Node) -> (Status, u32, bool) {
    // A dead message takes effect when its verification has gone unanswered.
    while node.cx.timers.is_set(Timer::Suspicion) {
        node.handle_tick(
            node.cx
                .timers
                .at(Timer::Suspicion)
                .min(node.cx.now + SECOND / 2),
        );
    }
    let member = node.member(&name(1)).expect("it is a member");
    (member.status(), member.incarnation(), member.suspected())
}

fn settled() -> impl Strategy<Value = Update> {
    (0..3, 1u32..6).prop_map(|(kind, incarnation)| match kind {
        0 => Update::Alive(incarnation),
        1 => Update::Dead(incarnation),
        _ => Update::Left(incarnation),
    })
}

fn any_updates() -> impl Strategy<Value = Update> {
    prop_oneof![settled(), (1u32..6).prop_map(Update::Suspect)]
}

/// One member's entry in a push/pull.
#[derive(Debug, Clone)]
struct PeerEntry {
    member: usize,
    state: SyncState,
    incarnation: u32,
    intent: Intent,
}

const OTHERS: usize = 6;

/// One about each of the others.
fn entries() -> impl Strategy<Value = Vec<PeerEntry>> {
    let one = (any::<bool>(), 1u32..4, any::<bool>(), 0u64..100);
    prop::collection::vec(one, OTHERS).prop_map(|listed| {
        let listed = (1..).zip(listed);
        let listed = listed.map(|(member, (alive, incarnation, leaves, ltime))| {
            let leave = Intent::leave(LamportTime::new(ltime));
            PeerEntry {
                member,
                state: if alive {
                    SyncState::Alive
                } else {
                    SyncState::Dead
                },
                incarnation,
                intent: if leaves { leave } else { leave.withdrawn() },
            }
        });
        listed.collect()
    })
}

/// Returns the view of a fully informed node after a push/pull.
fn merged(entries: &[PeerEntry]) -> (Vec<(State, u32, Intent)>, Counters) {
    let mut node = node(0, Config::lan(), 1, Instant::ZERO);
    for n in 1..=OTHERS {
        let member = Identity::new(name(n), addr(n));
        node.insert_member(&member, Wires::Auto)
            .expect("it can be reached");
    }
    let mut frame = Vec::new();
    let mut writer = SyncWriter::new(&mut frame, false, VersionRange::EMPTY, 10_000);
    for listed in entries {
        let slot = node.members.table().find((&name(listed.member)).into());
        let record = slot.and_then(|slot| node.members.get(slot));
        let profile = &record.expect("it is known").profile;
        assert!(writer.push(&SyncEntry {
            state: listed.state,
            intent: listed.intent,
            alive: Alive {
                incarnation: listed.incarnation,
                name: (&profile.name).into(),
                addr: profile.addr,
                versions: profile.versions,
                meta: profile.meta(),
            },
        }));
    }
    writer.finish(&[]);
    hand_in(&mut node, &frame);
    let records = node.members.table().iter();
    let records = records.map(|(_, it)| (it.state(), it.incarnation, it.intent));
    (records.collect(), *node.counters())
}

proptest! {
    /// SWIM guarantees this for announcements and deaths, but not for suspicions.
    #[test]
    fn alive_and_dead_messages_yield_the_same_view_in_any_order(
        (input, shuffled) in prop::collection::vec(settled(), 1..12)
            .prop_flat_map(|input| (Just(input.clone()), Just(input).prop_shuffle())),
    ) {
        prop_assert_eq!(final_view(&input), final_view(&shuffled));
    }

    /// Entries in the local table's order take the fast path; in another order all are decoded.
    #[test]
    fn a_push_pull_yields_the_same_view_in_any_order(
        (entries, shuffled) in entries()
            .prop_flat_map(|listed| (Just(listed.clone()), Just(listed).prop_shuffle())),
    ) {
        prop_assert_eq!(merged(&entries), merged(&shuffled));
    }

    #[test]
    fn duplicate_updates_change_nothing(
        input in prop::collection::vec(any_updates(), 1..12), repeats: prop::sample::Index,
    ) {
        let at = repeats.index(input.len());
        let mut node = node(0, Config::lan(), 1, Instant::ZERO);
        deliver(&mut node, Update::Alive(1));
        for &input in &input[..=at] {
            deliver(&mut node, input);
        }
        let before = node.member(&name(1));
        deliver(&mut node, input[at]);
        prop_assert_eq!(node.member(&name(1)), before);
    }

    #[test]
    fn incarnations_never_go_back(input in prop::collection::vec(any_updates(), 1..20)) {
        let mut node = node(0, Config::lan(), 1, Instant::ZERO);
        deliver(&mut node, Update::Alive(1));
        let mut last = 1;
        for input in input {
            deliver(&mut node, input);
            let incarnation = node.member(&name(1)).expect("it is a member").incarnation();
            prop_assert!(incarnation >= last);
            last = incarnation;
        }
    }

    /// No input on datagrams or streams stops the node.
    #[test]
    fn arbitrary_bytes_never_panic(
        datagrams: Vec<Vec<u8>>, streams: Vec<Vec<u8>>, flips: Vec<(usize, u8)>,
    ) {
        let mut node = node(0, Config::lan(), 1, Instant::ZERO);
        let mut buf = vec![];
        for bytes in datagrams {
            node.handle_datagram(addr(1), &bytes, Instant::ZERO);
        }
        for bytes in streams {
            if let Some(id) = node.accept_stream(addr(1), Instant::ZERO) {
                node.handle_stream(id, StreamInput::Data(&bytes), Instant::ZERO);
                node.handle_stream(id, StreamInput::Finished, Instant::ZERO);
            }
        }
        // A corrupted push/pull.
        let mut other = self::node(1, Config::lan(), 1, Instant::ZERO);
        let dialled = other.accept_stream(addr(0), Instant::ZERO).expect("there is room");
        node.join(&[addr(1)], Instant::ZERO).expect("join is accepted");
        loop {
            buf.clear();
            match node.poll_action(&mut buf) {
                Action::OpenStream { id, .. } => {
                    node.handle_stream(id, StreamInput::Opened, Instant::ZERO);
                }
                Action::WriteStream { .. } => {
                    for &(at, bits) in &flips {
                        let at = at % buf.len();
                        buf[at] ^= bits;
                    }
                    other.handle_stream(dialled, StreamInput::Data(&buf), Instant::ZERO);
                }
                Action::Wait(_) => break,
                _ => {}
            }
        }
    }
}
