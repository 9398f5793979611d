//! Which handler runs when.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serf_tokio::{Handle, NoAnswer, Tags};
use tokio::sync::{Notify, broadcast};
use tokio::time::Instant;

use super::EventScript;
use super::backlog::{Backlog, WAITING};
use super::command::{self, Local};
use crate::event::AgentEvent;
use crate::telemetry::Telemetry;

/// How long handlers may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Patience {
    /// After this the other handlers do not wait for one any more.
    pub(crate) wait: Duration,
    /// After this a handler is ended; `None` for never.
    pub(crate) limit: Option<Duration>,
}

/// The handlers of an agent, and the events that wait for them.
#[derive(Debug)]
pub(crate) struct Handlers {
    scripts: Mutex<Arc<[EventScript]>>,
    patience: Mutex<Patience>,
    local: Mutex<Local>,
    queue: Mutex<Queue>,
    /// Told when the queue has changed.
    news: Notify,
    late: Mutex<BTreeMap<String, Late>>,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: Backlog,
    /// No more are to come.
    closed: bool,
}

/// A handler that the others do not wait for any more.
#[derive(Debug)]
struct Late {
    since: Instant,
    /// What happened since then, which is for itself alone.
    missed: Backlog,
}

impl Handlers {
    /// Handlers on a node of this name and with these tags.
    pub(crate) fn new(
        scripts: Vec<EventScript>,
        patience: Patience,
        name: &str,
        tags: Tags,
    ) -> Self {
        Self {
            scripts: Mutex::new(scripts.into()),
            patience: Mutex::new(patience),
            local: Mutex::new(Local {
                name: name.to_owned(),
                tags,
                rpc_addr: None,
            }),
            queue: Mutex::default(),
            news: Notify::new(),
            late: Mutex::default(),
        }
    }

    /// Changes the handlers. Events that wait are for the new ones.
    pub(crate) fn replace(&self, scripts: Vec<EventScript>, patience: Patience) {
        *lock(&self.scripts) = scripts.into();
        *lock(&self.patience) = patience;
    }

    /// Changes the tags of the node that handlers are told of.
    pub(crate) fn set_tags(&self, tags: Tags) {
        lock(&self.local).tags = tags;
    }

    /// Where handlers reach the agent over RPC.
    pub(crate) fn set_rpc_addr(&self, addr: String) {
        lock(&self.local).rpc_addr = Some(addr);
    }

    fn scripts(&self) -> Arc<[EventScript]> {
        Arc::clone(&lock(&self.scripts))
    }

    /// Filters and their commands; of several commands for one filter the last.
    pub(crate) fn list(&self) -> BTreeMap<String, String> {
        let scripts = self.scripts();
        let pair = |script: &EventScript| (script.filter.to_string(), script.command.clone());
        scripts.iter().map(pair).collect()
    }

    /// The commands that the others do not wait for any more, and for how long each has kept on
    /// since then.
    pub(crate) fn late(&self) -> Vec<(String, Duration)> {
        let late = lock(&self.late);
        let entry = |(command, late): (&String, &Late)| (command.clone(), late.since.elapsed());
        late.iter().map(entry).collect()
    }

    /// Lets an event wait for its handlers; false if it has none. If too many wait, one that is not
    /// about members is dropped, and that is logged.
    pub(crate) fn push(&self, event: &Arc<AgentEvent>) -> bool {
        if !self.scripts().iter().any(|script| script.wants(event)) {
            return false;
        }
        let mut queue = lock(&self.queue);
        if queue.closed {
            return true;
        }
        if !queue.waiting.push(event) {
            dropped(event, "the event handlers");
        }
        self.news.notify_one();
        true
    }

    /// Takes no more events: [`run`](Self::run) ends with those that wait.
    pub(crate) fn close(&self) {
        lock(&self.queue).closed = true;
        self.news.notify_one();
    }

    /// The next event; waits for one. `None` once there will be no more.
    async fn next(&self) -> Option<Arc<AgentEvent>> {
        loop {
            {
                let mut queue = lock(&self.queue);
                let event = queue.waiting.pop();
                if event.is_some() || queue.closed {
                    return event;
                }
            }
            self.news.notified().await;
        }
    }

    /// Runs handlers until closed. To be called once. A query that none of them answers is declined,
    /// unless one of `clients` may answer it.
    pub(crate) async fn run(
        self: Arc<Self>,
        telemetry: Arc<Telemetry>,
        node: Handle,
        clients: broadcast::Sender<Arc<AgentEvent>>,
    ) {
        while let Some(event) = self.next().await {
            let mut why = NoAnswer::Nothing;
            for script in self.scripts().iter().filter(|script| script.wants(&event)) {
                if self.is_late(&script.command, &event) {
                    continue;
                }
                let running = Running {
                    handlers: Arc::clone(&self),
                    telemetry: Arc::clone(&telemetry),
                    node: node.clone(),
                    command: script.command.clone(),
                };
                if running.run(Arc::clone(&event)).await {
                    why = NoAnswer::TooLarge;
                }
            }
            if let AgentEvent::Query(query, _) = &*event
                && lock(&self.late).is_empty()
                && clients.receiver_count() == 0
            {
                // Refused if one has answered.
                let _ = node.decline(query.key, why).await;
            }
        }
    }

    /// True if the handler still runs on something earlier. Then the event waits for its end.
    fn is_late(&self, command: &str, event: &Arc<AgentEvent>) -> bool {
        let mut late = lock(&self.late);
        let Some(late) = late.get_mut(command) else {
            return false;
        };
        if !late.missed.push(event) {
            dropped(event, &format!("'{command}', which is still running"));
        }
        true
    }

    /// What a late handler has missed. `None` if it has caught up, or is not configured any more:
    /// then it is one of all again.
    fn missed(&self, command: &str) -> Option<Arc<AgentEvent>> {
        let known = self.scripts().iter().any(|it| it.command == command);
        let mut late = lock(&self.late);
        let missed = late.get_mut(command).filter(|_| known);
        let event = missed.and_then(|late| late.missed.pop());
        if event.is_none() {
            late.remove(command);
        }
        event
    }
}

/// A handler that runs.
struct Running {
    handlers: Arc<Handlers>,
    telemetry: Arc<Telemetry>,
    node: Handle,
    command: String,
}

impl Running {
    /// Runs the handler, and returns when it has ended or the others have waited long enough. True if
    /// its answer to a query was too large.
    async fn run(self, event: Arc<AgentEvent>) -> bool {
        let wait = lock(&self.handlers.patience).wait;
        let this = Arc::new(self);
        let running = Arc::clone(&this);
        let mut task = tokio::spawn(async move { running.invoke(&event).await });
        if let Ok(ended) = tokio::time::timeout(wait, &mut task).await {
            return ended.unwrap_or(false);
        }
        tracing::warn!(
            target: "agent",
            "Script '{}' is still running after {wait:?}; continuing with the other handlers",
            this.command
        );
        let late = Late {
            since: Instant::now(),
            missed: Backlog::default(),
        };
        lock(&this.handlers.late).insert(this.command.clone(), late);
        tokio::spawn(async move {
            // Whether it failed has been logged.
            let _ = task.await;
            while let Some(event) = this.handlers.missed(&this.command) {
                this.invoke(&event).await;
            }
            tracing::info!(target: "agent", "Script '{}' has caught up", this.command);
        });
        false
    }

    async fn invoke(&self, event: &AgentEvent) -> bool {
        let local = lock(&self.handlers.local).clone();
        let limit = lock(&self.handlers.patience).limit;
        let began = Instant::now();
        let too_large = command::invoke(&self.command, limit, &self.node, &local, event).await;
        let took = began.elapsed();
        let (name, label) = ("agent.invoke", "script");
        self.telemetry.measure(name, label, &self.command, took);
        too_large
    }
}

fn dropped(event: &AgentEvent, whose: &str) {
    tracing::warn!(
        target: "agent",
        "Dropped event '{event}' for {whose}: {WAITING} events are already queued"
    );
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("nothing panics with this lock")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handler::fixture::user_event;
    use serf_tokio::{Options, bind};

    const WAIT: Duration = Duration::from_millis(200);

    fn handlers(scripts: &[String], limit: Option<Duration>) -> Arc<Handlers> {
        let scripts = scripts
            .iter()
            .flat_map(|it| EventScript::parse(it).unwrap());
        let patience = Patience { wait: WAIT, limit };
        let handlers = Handlers::new(scripts.collect(), patience, "a", Tags::new());
        Arc::new(handlers)
    }

    async fn until(what: &str, check: impl Fn() -> bool) {
        let all = async {
            while !check() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let patience = Duration::from_secs(60);
        let ended = tokio::time::timeout(patience, all).await;
        ended.unwrap_or_else(|_| panic!("{what}"));
    }

    #[tokio::test]
    async fn the_others_go_on_without_a_late_handler_which_never_runs_twice_at_once() {
        let place = std::env::temp_dir().join(format!("serf-late-{}", std::process::id()));
        std::fs::create_dir_all(&place).unwrap();
        let dir = place.display();
        // Ends when told to. A second one beside it would find the directory.
        let slow = format!(
            "user:slow=mkdir {dir}/runs || echo twice >> {dir}/log; \
             while ! test -e {dir}/go; do sleep 0.02; done; cat >> {dir}/log; rmdir {dir}/runs"
        );
        let quick = format!("user=echo $SERF_USER_EVENT >> {dir}/log");
        let handlers = handlers(&[slow, quick], None);
        let node = bind(Options::new("a").bind("127.0.0.1:0")).await.unwrap();
        let clients = broadcast::Sender::new(1);
        let run = Arc::clone(&handlers).run(Arc::default(), node, clients);
        let running = tokio::spawn(run);
        for (name, payload) in [("slow", "1"), ("slow", "2"), ("other", "")] {
            handlers.push(&Arc::new(user_event(name, payload)));
        }
        let log = || std::fs::read_to_string(place.join("log")).unwrap_or_default();
        until("the others", || log() == "slow\nslow\nother\n").await;
        let late = handlers.late();
        assert!(late.len() == 1 && late[0].0.starts_with("mkdir"));
        std::fs::write(place.join("go"), "").unwrap();
        until("the end", || handlers.late().is_empty()).await;
        assert_eq!(log(), "slow\nslow\nother\n1\n2\n");
        handlers.close();
        running.await.unwrap();
        std::fs::remove_dir_all(&place).unwrap();
    }

    #[tokio::test]
    async fn unwanted_events_do_not_wait_and_too_many_are_dropped() {
        let handlers = handlers(&["user:x=true".to_owned()], None);
        let (wanted, other) = (user_event("x", ""), user_event("y", ""));
        let (wanted, other) = (Arc::new(wanted), Arc::new(other));
        for _ in 0..WAITING + 3 {
            handlers.push(&wanted);
            handlers.push(&other);
        }
        handlers.close();
        for _ in 0..WAITING {
            assert_eq!(handlers.next().await, Some(Arc::clone(&wanted)));
        }
        assert_eq!(handlers.next().await, None);
    }
}
