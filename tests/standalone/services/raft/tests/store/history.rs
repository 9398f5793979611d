//! The calls of all clients, and whether they are linearizable. The crate `todc-utils` decides that, with the
//! algorithm of Wing, Gong and Lowe.

use std::collections::BTreeSet;

use serf_raft_store::client::{Outcome, Request};
use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{self, Action};
use todc_utils::specifications::Specification;

/// What a call has done to one key.
#[derive(Debug, Clone, Copy)]
enum Operation {
    Read(u64),
    Write(u64),
}

struct Register;

impl Specification for Register {
    type State = u64;
    type Operation = Operation;

    fn init() -> u64 {
        0
    }

    fn apply(operation: &Operation, state: &u64) -> (bool, u64) {
        match *operation {
            Operation::Read(value) => (value == *state, *state),
            Operation::Write(value) => (true, value),
        }
    }
}

/// Its times are positions in the order of all beginnings and ends, so they need no host's clock.
struct Call {
    request: Request,
    outcome: Outcome,
    began: u64,
    ended: u64,
}

impl Call {
    fn key(&self) -> u8 {
        let (Request::Get { key } | Request::Put { key, .. }) = self.request;
        key
    }
}

/// No two writes may have the same value.
#[derive(Default)]
pub struct History {
    calls: Vec<Call>,
    clock: u64,
}

impl History {
    /// Returns the number of the call. Its outcome is unknown until it [ends](Self::end), which it may never do.
    pub fn begin(&mut self, request: Request) -> usize {
        self.clock += 1;
        self.calls.push(Call {
            request,
            outcome: Outcome::Unknown,
            began: self.clock,
            ended: u64::MAX,
        });
        self.calls.len() - 1
    }

    pub fn end(&mut self, call: usize, outcome: Outcome) {
        self.clock += 1;
        // A write that has timed out can take effect later, so it stays open.
        if outcome != Outcome::Unknown {
            self.calls[call].outcome = outcome;
            self.calls[call].ended = self.clock;
        }
    }

    fn values_read(&self) -> BTreeSet<u64> {
        let value = |call: &Call| match (call.request, call.outcome) {
            (Request::Get { .. }, Outcome::Done(value)) => Some(value),
            _ => None,
        };
        self.calls.iter().filter_map(value).collect()
    }

    /// Returns, for each write whose outcome is unknown, whether a read has seen it.
    pub fn unknown_writes(&self) -> impl Iterator<Item = bool> {
        let read = self.values_read();
        self.calls
            .iter()
            .filter_map(move |call| match (call.request, call.outcome) {
                (Request::Put { value, .. }, Outcome::Unknown) => Some(read.contains(&value)),
                _ => None,
            })
    }

    /// A history is linearizable if that of each key is.
    pub fn check(&self) -> Result<(), String> {
        let read = self.values_read();
        for key in BTreeSet::from_iter(self.calls.iter().map(Call::key)) {
            let mut actions = Vec::new();
            for (process, call) in self.calls.iter().filter(|it| it.key() == key).enumerate() {
                let operation = match (call.request, call.outcome) {
                    (Request::Get { .. }, Outcome::Done(value)) => Operation::Read(value),
                    (Request::Put { value, .. }, Outcome::Done(_)) => Operation::Write(value),
                    // An open write that no read has seen can always come last. Each would double the search.
                    (Request::Put { value, .. }, Outcome::Unknown) if read.contains(&value) => {
                        Operation::Write(value)
                    }
                    _ => continue,
                };
                actions.push((call.began, (process, Action::Call(operation))));
                actions.push((call.ended, (process, Action::Response(operation))));
            }
            actions.sort_by_key(|(time, _)| *time);
            let actions = Vec::from_iter(actions.into_iter().map(|(_, action)| action));
            let is_linearizable = actions.is_empty()
                || WGLChecker::<Register>::is_linearizable(history::History::from_actions(actions));
            if !is_linearizable {
                return Err(format!("the history is not linearizable for key {key}"));
            }
        }
        Ok(())
    }
}

#[test]
fn a_write_with_an_unknown_outcome_can_take_effect_late_but_only_once() {
    let check = |calls: &[(Request, Outcome)]| {
        let mut history = History::default();
        for &(request, outcome) in calls {
            let call = history.begin(request);
            history.end(call, outcome);
        }
        history.check().is_ok()
    };
    let put = |value, outcome| (Request::Put { key: 0, value }, outcome);
    let got = |value| (Request::Get { key: 0 }, Outcome::Done(value));
    let (unknown, done) = (put(1, Outcome::Unknown), put(2, Outcome::Done(2)));
    assert!(check(&[unknown, done, got(2)]));
    assert!(check(&[unknown, done, got(2), got(1)]));
    assert!(!check(&[unknown, got(1), done, got(1)]));
    assert!(!check(&[got(1), unknown]));
    assert!(!check(&[put(1, Outcome::Refused), got(1)]));
    assert!(!check(&[done, got(0)]));
}
