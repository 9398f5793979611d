//! How a host asks whether its peer still has a connection: while a writer has no room, and for keepalive.

use std::time::Duration;

use serf_sim::Instant;
use serf_sim::hosting::{End, Signal};

use super::errno::Errno;
use super::host::State;
use super::tcp::{Connection, Phase};

/// How often a writer without room asks.
const WINDOW_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
pub(crate) struct Keepalive {
    idle: Duration,
    interval: Duration,
    probes: u32,
}

impl Keepalive {
    /// Linux's own.
    pub(super) const DEFAULT: Self = Self {
        idle: Duration::from_secs(7_200),
        interval: Duration::from_secs(75),
        probes: 9,
    };

    pub(super) fn new(idle: Duration, interval: Duration, probes: u32) -> Result<Self, Errno> {
        let whole = |time: Duration| match time.as_secs() {
            seconds @ 1..=32_767 => Ok(Duration::from_secs(seconds)),
            _ => Err(Errno::INVALID),
        };
        if !(1..=127).contains(&probes) {
            return Err(Errno::INVALID);
        }
        Ok(Self {
            idle: whole(idle)?,
            interval: whole(interval)?,
            probes,
        })
    }
}

#[derive(Debug)]
pub(super) struct Probes {
    awaits_room: bool,
    heard_at: Instant,
    /// The keepalive probes since then.
    unanswered: u32,
    /// When keepalive is due. A job for any other time no longer applies.
    due: Option<Instant>,
}

impl Probes {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            awaits_room: false,
            heard_at: now,
            unanswered: 0,
            due: None,
        }
    }

    pub(super) fn hear_peer(&mut self, now: Instant) {
        self.heard_at = now;
        self.unanswered = 0;
    }
}

impl State {
    /// Probes the peer for as long as it leaves no room, so that a writer learns of a host that has rebooted.
    pub(super) fn probe_while_full(&mut self, end: End) {
        let connection = self.tcp.connections.get_mut(&end);
        let is_due = |it: &&mut Connection| it.room == 0 && !it.probes.awaits_room && !it.is_over();
        let Some(connection) = connection.filter(is_due) else {
            return;
        };
        connection.probes.awaits_room = true;
        self.after(WINDOW_INTERVAL, move |state| {
            if let Some(connection) = state.tcp.connections.get_mut(&end) {
                connection.probes.awaits_room = false;
                if connection.room == 0 && !connection.is_over() {
                    state.signal(end, Signal::Established);
                    state.probe_while_full(end);
                }
            }
        });
    }

    /// Does what is due for a connection's keepalive, if it has that, and arranges for the next call.
    pub(super) fn keep_alive(&mut self, end: End) {
        let now = self.now;
        let Some(connection) = self.tcp.connections.get_mut(&end) else {
            return;
        };
        let is_local = self.ports.is_own(connection.peer.ip().to_canonical());
        let is_open = connection.phase == Phase::Established && !connection.is_over();
        let Some(keepalive) = connection
            .options
            .keepalive
            .filter(|_| is_open && !is_local)
        else {
            return;
        };
        let probes = &mut connection.probes;
        let idle_at = probes.heard_at + keepalive.idle;
        if now < idle_at {
            probes.due = Some(idle_at);
            return self.keep_alive_at(idle_at, end);
        }
        if probes.unanswered >= keepalive.probes {
            connection.fail(Errno::TIMED_OUT);
            return self.signal(end, Signal::Reset);
        }
        let next = now + keepalive.interval;
        probes.unanswered += 1;
        probes.due = Some(next);
        self.signal(end, Signal::Keepalive);
        self.keep_alive_at(next, end);
    }

    fn keep_alive_at(&mut self, due: Instant, end: End) {
        self.after(due.since(self.now), move |state| {
            let connection = state.tcp.connections.get_mut(&end);
            let taken = connection.and_then(|it| it.probes.due.take_if(|at| *at == due));
            if taken.is_some() {
                state.keep_alive(end);
            }
        });
    }
}
