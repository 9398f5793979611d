//! The budget that all recovery traffic towards a site shares. `docs/internals/timeouts.md` explains the design.
//!
//! A cut and a full queue look alike until an ack arrives. Whatever a node sends until then is a guess, and all other
//! nodes make the same guess. So each guess is paid for here, and refunded only if its answer shows that the path had
//! room for it. This follows gRPC's retry throttling (gRFC A6), but counts bytes.
//!
//! - `silence`: a link from which no answer comes

mod silence;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::silence::Silence;
use super::Cx;
use super::bucket::TokenBucket;
use super::timers::Timer;
use crate::member::region_at;
use crate::time::Instant;

/// The bytes in a full budget. All nodes of a site may spend that much at once.
const CAPACITY: usize = 4_000;

/// The bytes that a budget gains by itself in each second, or in each probe interval if that is shorter. They keep a silent
/// path tested, and are about what a node's probes cost.
const FLOOR: u32 = 300;

/// What a small datagram costs, with its headers.
pub(crate) const PACKET_COST: usize = 70;

/// What a new stream costs, in such datagrams.
pub(crate) const PACKETS_TO_DIAL: usize = 4;

/// The polls that the prompt ack of a probe or a guess pays for. That suffices on a path that loses half of its round trips.
pub(crate) const POLLS_PER_ANSWER: usize = 2;

/// The same for a first transmission on a lossy link, whose losses also need a bypass now and then.
pub(crate) const POLLS_PER_DELIVERY: usize = 4;

/// The least by which a guess towards another site is dearer. Each direction of the link between two sites carries the
/// guesses of one, and the answers to those of the other.
const MIN_WEIGHT: usize = 2;

/// The most by which a guess towards a smaller site is dearer. With more, a few lost polls would use up the whole budget.
const MAX_WEIGHT: usize = 16;

/// Probe intervals for which a lost packet explains why another site does not answer.
const DROP_MEMORY_PROBES: u32 = 10;

/// The sites that have a budget of their own. Further ones share the last.
const MAX_SITES: usize = 32;

/// How much of the budget a guess has to leave to more important ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    /// The first polls and bypasses. Accepted work waits for them, so they may use all of it.
    Retry,
    /// What follows from evidence of a fault, such as a request for a gap.
    Evidence,
    /// The rounds of a search. They wait on a timer, and so would take whatever the floor adds. What they leave is enough for
    /// one whole round and for evidence.
    Search,
    /// What may turn out not to be needed, or only saves time.
    Speculative,
    /// The polls of a peer that keeps failing. They come last, so that sick peers cannot spend what healthy ones need.
    Failing,
}

impl Priority {
    /// Returns the bytes that have to be left.
    const fn reserve(self) -> usize {
        match self {
            Self::Retry => 0,
            Self::Evidence => 600,
            Self::Search => 1_400,
            Self::Speculative => CAPACITY / 2,
            Self::Failing => CAPACITY / 2 + 200,
        }
    }
}

/// The members with one `region` tag, or without any.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Site(pub(super) u16);

impl Site {
    /// Returns the site of the member at a position on the ring.
    pub(crate) const fn at(position: u64) -> Self {
        Self(region_at(position))
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Budget {
    site: Site,
    bucket: TokenBucket,
    /// What a late ack, a loss or silence has taken from the bucket. It is returned if a queue turns out to have drained.
    withheld: Duration,
    silence: Silence,
    /// Until when the latest lost packet counts, if this is another site.
    drops_until: Instant,
    /// How many times each byte counts; `None` until the sizes of the sites have been compared.
    weight: Option<usize>,
}

impl Budget {
    /// Takes tokens until the bucket lacks at least `amount`.
    fn withhold(&mut self, amount: Duration, now: Instant) {
        self.withheld = self.withheld.max(self.bucket.empty(amount, now));
    }
}

/// The budgets that have been drawn on. All others are full, so a calm node stores none.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Budgets(Vec<Budget>);

impl Budgets {
    #[inline]
    fn index(&self, site: Site) -> Option<usize> {
        let own = self.0.iter().position(|budget| budget.site == site);
        own.or((self.0.len() == MAX_SITES).then_some(MAX_SITES - 1))
    }

    #[inline]
    fn get(&self, site: Site) -> Option<&Budget> {
        self.0.get(self.index(site)?)
    }

    fn get_or_insert(&mut self, site: Site) -> &mut Budget {
        let index = self.index(site).unwrap_or_else(|| {
            self.0.push(Budget {
                site,
                bucket: TokenBucket::default(),
                withheld: Duration::ZERO,
                silence: Silence::None,
                drops_until: Instant::ZERO,
                weight: None,
            });
            self.0.len() - 1
        });
        &mut self.0[index]
    }
}

impl Cx {
    /// Returns when the budget of a site can afford a guess, if only the floor refills it.
    #[inline]
    pub(crate) fn affordable_at(&self, site: Site, priority: Priority) -> Instant {
        self.budgets.get(site).map_or(Instant::ZERO, |budget| {
            let usable = self.time_to_gain(CAPACITY - priority.reserve());
            budget.bucket.allowed_from(usable)
        })
    }

    /// Returns `true` if a guess may be sent now.
    ///
    /// Its size does not matter, so the budget can go into debt. Otherwise a stream of small
    /// guesses could starve a large one.
    #[inline]
    pub(crate) fn can_afford(&self, site: Site, priority: Priority) -> bool {
        self.affordable_at(site, priority) <= self.now
    }

    /// Returns `true` if a budget would still have room for speculation after it has paid for some bytes.
    pub(crate) fn can_spare(&self, site: Site, bytes: usize) -> bool {
        let (cost, spare) = (self.price(site, bytes), self.time_to_gain(CAPACITY / 2));
        let is_left = |budget: &Budget| budget.bucket.allows(spare - cost, self.now);
        cost <= spare && self.budgets.get(site).is_none_or(is_left)
    }

    /// Returns `true` from when a late ack, a loss or silence has emptied a budget until that has recovered.
    #[inline]
    pub(crate) fn is_congested(&self, site: Site) -> bool {
        let is_withheld = |budget: &Budget| !budget.withheld.is_zero();
        self.budgets.get(site).is_some_and(is_withheld)
            && !self.can_afford(site, Priority::Speculative)
    }

    /// Returns `true` if any budget is too low for speculation.
    pub(crate) fn is_short_of_budget(&self) -> bool {
        let mut budgets = self.budgets.0.iter();
        budgets.any(|budget| !self.can_afford(budget.site, Priority::Speculative))
    }

    /// Returns `true` if the budget of a site has been given its [weight](Self::weigh).
    pub(crate) fn is_weighed(&self, site: Site) -> bool {
        self.budgets.get(site).is_some_and(|it| it.weight.is_some())
    }

    /// Makes guesses towards a site of `size` members dearer, if this node's own site has more.
    ///
    /// The link to a small site only has to carry the probes of its few members when calm. After a fault, all members of the
    /// large site guess at once, so together they must not have more budget than those few.
    pub(crate) fn weigh(&mut self, site: Site, own_size: usize, size: usize) {
        let weight = (own_size / size.max(1)).clamp(1, MAX_WEIGHT);
        self.budgets.get_or_insert(site).weight = Some(weight);
    }

    /// Returns `true` if the size of a site makes guesses towards it over twice as dear as the least.
    pub(crate) fn is_much_smaller(&self, site: Site) -> bool {
        self.budgets.get(site).and_then(|it| it.weight) > Some(2 * MIN_WEIGHT)
    }

    fn price(&self, site: Site, bytes: usize) -> Duration {
        let weight = self.budgets.get(site).and_then(|budget| budget.weight);
        let least = if site == self.site { 1 } else { MIN_WEIGHT };
        self.time_to_gain(bytes * weight.unwrap_or(1).max(least))
    }

    /// Pays for a guess. If the budget [cannot afford](Self::can_afford) it, the following ones wait longer.
    pub(crate) fn spend(&mut self, site: Site, bytes: usize) {
        self.counters.recovery_bytes += bytes as u64;
        let (cost, is_congested) = (self.price(site, bytes), self.is_congested(site));
        let budget = self.budgets.get_or_insert(site);
        // A budget that has recovered must not look congested again only because it is being used.
        if !is_congested {
            budget.withheld = Duration::ZERO;
        }
        budget.bucket.charge(cost, self.now);
    }

    /// Pays for a guess and returns `true`, if the budget can afford it.
    pub(crate) fn try_spend(&mut self, site: Site, priority: Priority, bytes: usize) -> bool {
        let is_affordable = self.can_afford(site, priority);
        if is_affordable {
            self.spend(site, bytes);
        }
        is_affordable
    }

    /// Counts bytes that were sent for free and have been lost, and charges them unless the budget is already low.
    ///
    /// A few large messages would otherwise leave a debt of minutes, in which no link could send a poll.
    pub(crate) fn write_off(&mut self, site: Site, bytes: usize) {
        if !self.try_spend(site, Priority::Evidence, bytes) {
            self.counters.recovery_bytes += bytes as u64;
        }
    }

    /// Returns what a guess has cost, because it was right and has met no queue.
    pub(crate) fn refund(&mut self, site: Site, bytes: usize) {
        self.counters.recovery_bytes_refunded += bytes as u64;
        self.credit(site, self.price(site, bytes));
    }

    /// Rewards an ack that has met no queue with the cost of some `polls`.
    #[inline]
    pub(crate) fn earn(&mut self, site: Site, polls: usize) {
        if self.budgets.get(site).is_some() {
            self.credit(site, self.price(site, polls * PACKET_COST));
        }
    }

    /// Empties a budget because of a late ack or a loss. The path may be full, and every guess would keep it so.
    #[cold]
    pub(super) fn on_queue_ahead(&mut self, site: Site) {
        // One late peer may only have paused, so it leaves enough for the first retries to the
        // others. A second one shows a shared queue, and stops those too for a second.
        let whole = self.time_to_gain(match self.is_congested(site) {
            true => CAPACITY + FLOOR as usize,
            false => CAPACITY - Priority::Evidence.reserve(),
        });
        self.budgets.get_or_insert(site).withhold(whole, self.now);
    }

    /// Empties the budget of another site, because the link to it has dropped a packet.
    pub(super) fn on_dropped(&mut self, site: Site) {
        self.on_queue_ahead(site);
        let until = self.now + self.params.probe_interval * DROP_MEMORY_PROBES;
        self.budgets.get_or_insert(site).drops_until = until;
    }

    /// Returns `true` if the link to another site is probably full, although it delays nothing.
    #[inline]
    pub(crate) fn drops_packets(&self, site: Site) -> bool {
        let has_dropped = |budget: &Budget| self.now < budget.drops_until;
        self.budgets.get(site).is_some_and(has_dropped) && self.is_congested(site)
    }

    /// Gives back what late acks have taken from a budget, because a late peer answers promptly
    /// again.
    ///
    /// The queue has drained, or was only that peer's pause.
    #[cold]
    pub(crate) fn on_queue_drained(&mut self, site: Site) {
        let withheld = core::mem::take(&mut self.budgets.get_or_insert(site).withheld);
        self.credit(site, withheld);
    }

    fn credit(&mut self, site: Site, tokens: Duration) {
        // Links and searches that wait for the floor may now go on sooner.
        if !self.can_afford(site, Priority::Failing) {
            self.timers.set_earlier(Timer::Replan, self.now);
            self.timers.set_earlier(Timer::Path, self.now);
        }
        self.budgets.get_or_insert(site).bucket.refund(tokens);
    }

    /// Forgets the budgets that are full again.
    pub(crate) fn reap_budgets(&mut self) {
        let (budgets, now) = (&mut self.budgets.0, self.now);
        budgets.retain(|budget| !budget.bucket.allows(Duration::ZERO, now));
        budgets.shrink_to_fit();
    }

    /// Returns how long the floor takes to supply some bytes. The bucket counts in that time.
    fn time_to_gain(&self, bytes: usize) -> Duration {
        let period = self.params.probe_interval.min(Duration::from_secs(1));
        (period / FLOOR).saturating_mul(bytes as u32)
    }
}
