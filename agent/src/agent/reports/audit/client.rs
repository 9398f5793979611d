//! The audit lines for the requests of clients. A request is logged before it is carried out, except that a burst
//! is logged at its end.

use std::fmt::Display;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use serf_core::StateScope;

use super::bursts::Bursts;
use crate::discovery::service::{self, WHOLE_HOST};
use crate::system::sync::lock;
use crate::text::list;

/// Within [`PERIOD`], this many refusals of one kind get a line each. Any client can cause more.
const MAX_REFUSALS: u32 = 10;
const PERIOD: Duration = Duration::from_secs(30);

static WRONG_TOKENS: LazyLock<Refusals> = LazyLock::new(Refusals::default);
static REFUSED_WRITES: LazyLock<Refusals> = LazyLock::new(Refusals::default);

#[derive(Debug, Default)]
struct Refusals {
    /// The start of the current period, and its number of refusals.
    period: Mutex<Option<(Instant, u32)>>,
    further: Bursts,
}

impl Refusals {
    /// Counts a refusal, and returns whether it gets a line of its own.
    fn count(&self) -> bool {
        let mut period = lock(&self.period);
        period.take_if(|(began, _)| began.elapsed() >= PERIOD);
        let (_, count) = period.get_or_insert((Instant::now(), 0));
        *count = count.saturating_add(1);
        *count <= MAX_REFUSALS
    }
}

/// One connection of a client of RPC or HTTP.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    /// As the log names it.
    name: Arc<str>,
    bursts: Bursts,
}

impl Client {
    pub(crate) fn new(protocol: &str, peer: impl Display) -> Self {
        Self {
            name: format!("{protocol} client {peer}").into(),
            bursts: Bursts::default(),
        }
    }

    pub(crate) fn asks_to(&self, action: impl Display) {
        tracing::info!(target: "agent", "Audit: {} asks to {action}", self.name);
    }

    fn asks_for_each(&self, verb: &str, noun: &'static str, names: &[&str]) {
        let action = format!("{} asks to {verb}", self.name);
        self.bursts.log(&action, noun, names);
    }

    pub(crate) fn asks_to_send<'a>(&self, events: impl IntoIterator<Item = &'a str>) {
        self.asks_for_each("send", "event", &Vec::from_iter(events));
    }

    pub(crate) fn asks_to_query(&self, name: &str) {
        self.asks_to(format_args!("send the query {name:?}"));
    }

    pub(crate) fn asks_to_drain(&self, name: &str, out: bool) {
        let verb = if out { "drain" } else { "restore" };
        if name == WHOLE_HOST {
            self.asks_to(format_args!("{verb} this host"));
        } else {
            self.asks_to(format_args!("{verb} the service {name:?}"));
        }
    }

    /// Names only the ids, because a check may have credentials.
    pub(crate) fn asks_to_register(&self, definitions: &[u8]) {
        match service::parse(definitions) {
            Ok((services, _)) => {
                let ids = Vec::from_iter(services.iter().map(|it| it.instance.id.as_str()));
                self.asks_for_each("register", "service", &ids);
            }
            Err(_) => self.asks_to("register a service whose definition is invalid"),
        }
    }

    pub(crate) fn asks_to_deregister(&self, id: &str) {
        self.asks_to(format_args!("deregister the service {id:?}"));
    }

    /// Logs a heartbeat that has changed its instance. The others change nothing that members see.
    pub(crate) fn has_reported(&self, id: &str, passes: bool) {
        let verdict = if passes { "passes" } else { "fails" };
        tracing::info!(target: "agent", "Audit: {} reports that the service {id:?} {verdict}", self.name);
    }

    pub(crate) fn asks_to_change_tags<'a>(
        &self,
        set: impl Iterator<Item = &'a String>,
        delete: &[String],
    ) {
        for (verb, keys) in [
            ("delete", delete.iter().collect()),
            ("set", Vec::from_iter(set)),
        ] {
            if !keys.is_empty() {
                self.asks_to(format_args!("{verb} the tags {}", list(&keys)));
            }
        }
    }

    pub(crate) fn asks_to_write<'a, K: AsRef<str> + ?Sized + 'a>(
        &self,
        scope: StateScope,
        verb: &str,
        keys: impl IntoIterator<Item = &'a K>,
    ) {
        let noun = match scope {
            StateScope::Local => "local key",
            _ => "cluster key",
        };
        let keys = Vec::from_iter(keys.into_iter().map(K::as_ref));
        self.asks_for_each(verb, noun, &keys);
    }

    pub(crate) fn shows_wrong_token(&self) {
        if WRONG_TOKENS.count() {
            tracing::warn!(target: "agent", "Audit: {} shows a wrong token", self.name);
        } else {
            let further = &WRONG_TOKENS.further;
            further.add("clients have shown", "more wrong token", &[&self.name]);
        }
    }

    /// Logs a write that the client has no right to. `request` is a command or a path.
    pub(crate) fn is_refused(&self, request: &str, why: &str) {
        if REFUSED_WRITES.count() {
            tracing::warn!(target: "agent", "Audit: {} is refused {request:?}: {why}", self.name);
        } else {
            let further = &REFUSED_WRITES.further;
            further.add("clients were refused", "more write", &[&self.name]);
        }
    }
}
