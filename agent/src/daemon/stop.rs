//! The end of an agent: handlers finish, the node leaves or stops, and the store is saved.

use std::process::ExitCode;
use std::time::Duration;

use serf_core::Status;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::handover::Handover;
use super::signals::Signals;
use super::start::Started;
use super::{network, supervisor};
use crate::monitoring::printer;
use crate::system::process;

/// The timeout of a leave that a signal has requested.
const LEAVE_LIMIT: Duration = Duration::from_secs(3);

/// How long handlers may still start after the node has stopped.
const HANDLERS_LIMIT: Duration = Duration::from_secs(1);

/// How long shutdown waits for the last commit.
const STORE_LIMIT: Duration = Duration::from_secs(2);

/// More than a stop takes besides its wait for handlers.
const OTHER_STEPS_LIMIT: Duration = Duration::from_secs(10);

/// How many gossip intervals the stop waits for events and queries to be sent.
const LAST_ROUNDS: u32 = 3;

/// How often the gossip queues are read meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long the reader of standard output may take for the last lines, and a client for the response to its leave.
pub(super) const OUTPUT_LIMIT: Duration = Duration::from_secs(1);

/// An agent that is stopping.
pub(super) struct Stop {
    started: Started,
    signals: Signals,
    /// When handlers that still run are ended.
    deadline: Instant,
}

impl Stop {
    /// Waits for running handlers. The node still runs, because they may use it through RPC.
    async fn begin(mut started: Started, signals: Signals) -> Self {
        started.agent.begin_stop();
        // A handler that requests a reload must not wait for it.
        started.reloads.close();
        // The agent may not have joined yet, and the following lines are worth reading.
        started.agent.log.release();
        let limit = started.loaded.timeouts.stop;
        let mut stop = Self {
            started,
            signals,
            deadline: Instant::now() + limit,
        };
        stop.await_handlers().await;
        stop
    }

    /// As [`begin`](Self::begin), for a process that will exit.
    pub(super) async fn begin_exit(started: Started, signals: Signals) -> Self {
        supervisor::stopping(started.loaded.timeouts.stop + OTHER_STEPS_LIMIT);
        Self::begin(started, signals).await
    }

    /// Stops the agent and executes it again, so that it chooses a new address. Returns why that failed.
    pub(super) async fn restart(started: Started, signals: Signals) -> String {
        let mut stop = Self::begin(started, signals).await;
        let Started { agent, loaded, .. } = &stop.started;
        let peers = network::seeds(&agent.handle).await;
        let handover = Handover::collect(agent, &loaded.settings).await;
        let mut handover = handover.unwrap_or_default();
        stop.stop_node().await;
        handover.waiting = stop.started.agent.handlers.take_unsaved();
        stop.finish().await;
        printer::finish(OUTPUT_LIMIT);
        format!("Cannot restart: {}", handover.restart(&peers))
    }

    /// Leaves the cluster and ends the agent. Another signal ends it at once.
    pub(super) async fn leave(mut self) -> ExitCode {
        let agent = &self.started.agent;
        let console = self.started.console;
        console.status("Gracefully shutting down agent...");
        let code = tokio::select! {
            left = agent.leave() => match left {
                Ok(()) => ExitCode::SUCCESS,
                Err(error) => {
                    console.status(&format!("Error: {error}"));
                    ExitCode::FAILURE
                }
            },
            () = self.signals.next_end() => return ExitCode::FAILURE,
            () = sleep(LEAVE_LIMIT) => match agent.handle.local().await {
                // The node has announced its leave, and only waits for peers that may have failed.
                Ok(local) if local.status() == Status::Left => ExitCode::SUCCESS,
                _ => supervisor::asked(ExitCode::FAILURE),
            },
        };
        self.end(code).await
    }

    /// Ends the agent without a leave.
    pub(super) async fn end(mut self, code: ExitCode) -> ExitCode {
        self.stop_node().await;
        self.finish().await;
        code
    }

    /// Ends an agent whose node has stopped by itself.
    pub(super) async fn give_up(mut self) -> ExitCode {
        self.stop_node().await;
        self.finish().await;
        let agent = &self.started.agent;
        let console = self.started.console;
        let Some(rival) = agent.rival() else {
            console.status("The node has stopped");
            return ExitCode::FAILURE;
        };
        console.status(&format!(
            "The node at {rival} has the name '{}' and won the conflict vote: rename this node \
             (-node) or stop the other one",
            agent.handle.name()
        ));
        supervisor::not_again()
    }

    async fn stop_node(&mut self) {
        self.await_gossip().await;
        tracing::info!(target: "agent", "requesting serf shutdown");
        self.started.agent.handle.shutdown().await;
        // The last events, which include the node's own leave, are still logged and handled.
        let _ = (&mut self.started.events).await;
    }

    async fn finish(&mut self) {
        self.started.agent.handlers.finish(HANDLERS_LIMIT).await;
        self.await_handlers().await;
        let running = self.started.agent.handlers.running();
        if !running.is_empty() {
            supervisor::extend(process::END_LIMIT + OTHER_STEPS_LIMIT);
        }
        for command in running {
            tracing::warn!(
                target: "agent",
                "Ending script '{command}', which is still running (see handler_stop_timeout)"
            );
        }
        process::end_all().await;
        if let Some(store) = &self.started.agent.store {
            // The store logs a failure.
            let _ = timeout(STORE_LIMIT, store.flush()).await;
        }
        // A signal or another client may have ended the agent while a client waits for the same leave.
        let _ = timeout(OUTPUT_LIMIT, self.started.agent.unanswered_leaves.write()).await;
        tracing::info!(target: "agent", "shutdown complete");
    }

    /// Starts no more handlers, and waits for those that run until the deadline or another signal.
    async fn await_handlers(&mut self) {
        let handlers = &self.started.agent.handlers;
        let left = self.deadline.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            for command in handlers.running() {
                tracing::info!(target: "agent", "Waiting up to {left:.0?} for script '{command}'");
            }
        }
        tokio::select! {
            biased;
            _ = timeout_at(self.deadline, handlers.pause()) => {}
            () = self.signals.next_end() => self.deadline = Instant::now(),
        }
    }

    /// Waits until the events and queries that the node has accepted are sent.
    async fn await_gossip(&self) {
        let sent = async {
            while let Ok(stats) = self.started.agent.handle.stats().await {
                let queues = stats.queues;
                if stats.alive <= 1 || queues.events.depth + queues.queries.depth == 0 {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        // One transmission is enough, because peers rebroadcast.
        let limit = LAST_ROUNDS * self.started.loaded.settings.protocol.gossip_interval;
        let _ = timeout(limit, sent).await;
    }
}
