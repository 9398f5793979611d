//! Turns the results of one check into a verdict: rise and fall counts, and flap damping. Reads no clock.

use std::time::Duration;

use tokio::time::Instant;

use super::check::{Check, Kind};
use crate::system::secrets;
use crate::text;

/// How long a check must pass after its second fall. Each further fall doubles it.
const FIRST_HOLD: Duration = Duration::from_secs(10);
const LONGEST_HOLD: Duration = Duration::from_secs(300);

/// How long a fall is remembered.
const FALL_MEMORY: Duration = Duration::from_secs(600);

/// Reasons are gossiped, and a command's output may differ on every run.
const REASON_REFRESH: Duration = Duration::from_secs(30);
pub(super) const MAX_REASON_BYTES: usize = 160;

/// The state of one check.
#[derive(Debug, Clone)]
pub(super) struct Health {
    /// Why it fails; `None` if it passes.
    pub(super) failure: Option<String>,
    /// It passes, but not for [`hold`](Self::hold) yet.
    pub(super) damped: bool,
    pub(super) hold: Duration,
    /// It has no result yet.
    pub(super) pending: bool,
    /// When it started to pass or to fail.
    pub(super) since: Instant,
    /// When it had its last result or, without one, when it was created.
    pub(super) updated: Instant,
    /// When its last result was obtained, if that was a success. For a probe, this is when it began.
    pub(super) passed: Option<Instant>,
    /// When it last had a bad result, and when it last began to fail.
    pub(super) failed: Option<Instant>,
    pub(super) fell: Option<Instant>,
    /// Consecutive results that contradict the verdict.
    streak: u32,
    last_fall: Option<Instant>,
    reason_at: Instant,
}

impl Health {
    pub(super) fn new(check: &Check, passing: bool, now: Instant) -> Self {
        let reason = match check.kind {
            Kind::Probe(_) => "the first check has not finished",
            Kind::Resolve(_) => "its address is not resolved yet",
            Kind::Ttl(_) => "no heartbeat yet",
        };
        Self {
            failure: (!passing).then(|| reason.to_owned()),
            damped: false,
            hold: Duration::ZERO,
            pending: true,
            since: now,
            updated: now,
            passed: None,
            failed: None,
            fell: None,
            streak: 0,
            last_fall: None,
            reason_at: now,
        }
    }

    /// Records a result. The first one counts at once, so that an agent's restart changes nothing.
    pub(super) fn record(&mut self, check: &Check, failure: Option<&str>, now: Instant) {
        let first = std::mem::take(&mut self.pending);
        let agrees = failure.is_some() == self.failure.is_some();
        self.streak = if agrees { 0 } else { self.streak + 1 };
        let needed = failure.map_or(check.rise, |_| check.fall);
        let flips = !agrees && (first || self.streak >= needed);
        if flips {
            self.streak = 0;
            self.since = now;
        }
        if failure.is_some() {
            self.failed = Some(now);
        }
        if flips && failure.is_some() {
            self.fell = Some(now);
            self.hold = match self.last_fall.replace(now) {
                Some(at) if now - at < FALL_MEMORY => {
                    (self.hold * 2).clamp(FIRST_HOLD, LONGEST_HOLD)
                }
                _ => Duration::ZERO,
            };
        }
        let refresh = matches!(check.kind, Kind::Ttl(_)) || now - self.reason_at >= REASON_REFRESH;
        if first || flips || (agrees && refresh) {
            self.failure = failure.map(|why| reason(&check.name, why));
            self.reason_at = now;
        }
        self.updated = now;
        self.passed = failure.is_none().then_some(now);
        self.damped = self.failure.is_none() && now - self.since < self.hold;
    }

    /// Lets time pass for a TTL check: it expires, or its hold ends.
    pub(super) fn advance(&mut self, check: &Check, ttl: Duration, now: Instant) {
        if now >= self.updated + ttl {
            self.record(check, Some(&format!("no heartbeat within {ttl:?}")), now);
        }
        self.damped &= now - self.since < self.hold;
    }

    /// Returns when the check is due: after its interval or TTL, or earlier if its hold ends or its
    /// instance is to be deregistered.
    pub(super) fn due(&self, check: &Check) -> Instant {
        let period = match check.kind {
            Kind::Ttl(ttl) => ttl,
            _ if self.failure.is_none() && self.streak > 0 => check.retry,
            _ => check.interval,
        };
        let limit = match self.failure {
            Some(_) => check.deregister_after,
            None => self.damped.then_some(self.hold),
        };
        let regular = self.updated + period;
        limit.map_or(regular, |limit| regular.min(self.since + limit))
    }

    /// Returns whether it has had a result since `time`, and that result agrees with its verdict.
    pub(super) fn is_settled_since(&self, time: Instant) -> bool {
        !self.pending && self.updated >= time && self.streak == 0
    }

    /// Forgets past falls.
    pub(super) fn reset_damping(&mut self) {
        self.damped = false;
        self.hold = Duration::ZERO;
        self.last_fall = None;
    }
}

/// Returns one line that takes at most [`MAX_REASON_BYTES`] in a JSON string.
pub(super) fn reason(check: &str, why: &str) -> String {
    let separator = if check.is_empty() { "" } else { ": " };
    let whole = format!("{check}{separator}{why}");
    // Every member shows the reason, and none of them knows this agent's secrets.
    let whole = secrets::redact(&whole);
    let mut bytes = 0;
    let fits = |c: &char| {
        bytes += c.len_utf8() + usize::from(matches!(c, '"' | '\\'));
        bytes <= MAX_REASON_BYTES
    };
    text::line(&whole).chars().take_while(fits).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::service::parse;

    /// Takes a result (`+` or `-`) every 5 s. Returns the verdicts: up, down or held.
    fn verdicts(keys: &str, results: &str) -> String {
        let text = format!(r#"{{"name": "a", "port": 1, "check": {{{keys} "tcp": "a:1"}}}}"#);
        let check = &parse(text.as_bytes()).unwrap().0[0].checks[0];
        let mut now = Instant::now();
        let mut health = Health::new(check, false, now);
        let verdict = |result| {
            now += check.interval;
            health.record(check, (result == '-').then_some("refused"), now);
            match health.failure {
                Some(_) => 'd',
                None if health.damped => 'h',
                None => 'u',
            }
        };
        results.chars().map(verdict).collect()
    }

    #[test]
    fn only_consecutive_results_change_the_verdict() {
        assert_eq!(verdicts("", "+-+--+"), "uuuudu");
        assert_eq!(
            verdicts(r#""rise": 2, "fall": 3,"#, "+--+---+-++"),
            "uuuuuuddddu"
        );
    }

    #[test]
    fn each_further_fall_doubles_the_hold() {
        assert_eq!(verdicts(r#""fall": 1,"#, "+-+-+++-+++++"), "ududhhudhhhhu");
    }

    #[test]
    fn a_reason_is_one_short_line() {
        let reason = reason("db", &"é\"\n".repeat(500));
        assert!(reason.starts_with("db: é") && !reason.contains('\n'));
        assert!(serde_json::to_string(&reason).unwrap().len() <= MAX_REASON_BYTES + 2);
    }
}
