//! A driver without sockets.

use std::time::Duration;

use futures_lite::future::{block_on, poll_once};
use serf_core::{Config, Event, Identity, Name, Outcome};

use super::*;
use crate::api::end::End;
use crate::api::error::{CallError, Stopped};
use crate::api::events::{self, Events};
use crate::command::{self, Call, CommandSender, Commands, Reply};

struct Bench {
    driver: Driver,
    sender: CommandSender,
    commands: Commands,
    events: Events,
    end: End,
}

fn bench() -> Bench {
    let identity = Identity::new(Name::new("a").unwrap(), "127.0.0.1:1".parse().unwrap());
    let params = Params::new(Config {
        leave_propagate_delay: Duration::ZERO,
        ..Config::local()
    });
    let clock = Clock::new();
    let node = Node::new(identity, params.unwrap(), [1; 32], clock.now()).unwrap();
    let (publisher, subscriptions) = events::channel(8);
    let events = subscriptions.subscribe();
    let (dispatcher, end) = Dispatcher::new(publisher, clock.now());
    let driver = Driver::new(node, clock, dispatcher);
    let (sender, commands) = command::channel();
    Bench {
        driver,
        sender,
        commands,
        events,
        end,
    }
}

impl Bench {
    /// Runs one iteration without sockets, and returns the driver's last request.
    fn turn(&mut self) -> Io {
        self.driver.wake();
        self.driver.tick();
        while let Some(command) = self.commands.try_next() {
            self.driver.command(command);
        }
        loop {
            let io = self.driver.poll(&mut Vec::new());
            if matches!(io, Io::Wait(_) | Io::Stop) {
                return io;
            }
        }
    }
}

fn join(reply: Reply<Result<Outcome, CallError>>) -> Kind {
    let seeds = vec!["127.0.0.1:2".parse().unwrap()];
    let (replay, any) = (false, false);
    Kind::Call(Call::Join { seeds, replay, any }, reply)
}

#[test]
fn commands_are_answered_and_events_published() {
    let mut bench = bench();
    assert!(matches!(bench.turn(), Io::Wait(_)));
    let Some(Ok(Event::Member(own))) = block_on(bench.events.next()) else {
        panic!("the node itself joins");
    };
    let sender = bench.sender.clone();
    let local = |reply: Reply<_>| Kind::with_node(|node, _| reply.send(node.local()));
    let mut asked = Box::pin(sender.invoke(local));
    assert!(block_on(poll_once(&mut asked)).is_none());
    let _ = bench.turn();
    assert_eq!(block_on(asked), Ok(own.member));
}

#[test]
fn a_call_ends_with_its_own_outcome() {
    let mut bench = bench();
    let sender = bench.sender.clone();
    let mut joining = Box::pin(sender.invoke(join));
    assert!(block_on(poll_once(&mut joining)).is_none());
    let command = bench.commands.try_next().unwrap();
    bench.driver.command(command);
    let Io::Open { id, to } = bench.driver.poll(&mut Vec::new()) else {
        panic!("the seed should be dialled");
    };
    let refused = serf_core::StreamFailure::Refused;
    bench.driver.stream(id, StreamInput::Failed(refused));
    let _ = bench.turn();
    let outcome = block_on(joining).unwrap().unwrap();
    let failed = vec![(to, refused)];
    let contacted = vec![];
    assert_eq!(outcome, Outcome::Join { contacted, failed });
}

#[test]
fn the_node_stops_when_it_has_left() {
    let mut bench = bench();
    let sender = bench.sender.clone();
    let mut leaving = Box::pin(sender.invoke(|reply| Kind::Call(Call::Leave, reply)));
    assert!(block_on(poll_once(&mut leaving)).is_none());
    while bench.turn() != Io::Stop {}
    let outcome = block_on(leaving).unwrap().unwrap();
    assert!(matches!(outcome, Outcome::Spread { complete: true, .. }));
}

#[test]
fn shutdown_stops_at_once_and_fails_pending_calls() {
    let mut bench = bench();
    let sender = bench.sender.clone();
    let mut joining = Box::pin(sender.invoke(join));
    assert!(block_on(poll_once(&mut joining)).is_none());
    let _ = bench.turn();
    let mut shutdown = Box::pin(sender.send(Kind::Shutdown));
    assert_eq!(block_on(poll_once(&mut shutdown)), Some(Ok(())));
    assert_eq!(bench.turn(), Io::Stop);
    assert!(!bench.end.is_over());
    drop(bench.driver);
    assert_eq!(block_on(joining), Err(Stopped));
    assert_eq!(block_on(bench.end.wait()), Ok(()));
    while let Some(event) = block_on(bench.events.next()) {
        event.unwrap();
    }
}
