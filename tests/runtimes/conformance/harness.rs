//! Helpers for the tests of all adapters: runtimes, addresses, settings and timeouts.

use std::any::type_name;
use std::io::ErrorKind::AddrInUse;
use std::net::SocketAddr;
use std::time::Duration;

use futures_lite::future;
use serf_runtime::{BindError, Config, Event, Events, Handle, Member, MemberEventKind, Options};
use serf_runtime::{MemberEvent, Status};

use crate::net::is_free;
pub use crate::net::loopback;

/// The interface to a runtime that tests need.
pub trait Runtime: 'static {
    /// Returns a name that no other runtime has.
    #[must_use]
    fn name() -> &'static str {
        type_name::<Self>()
    }

    /// Runs a test to its end.
    fn run(test: impl Future<Output = ()> + 'static);

    /// Starts a node; the adapter's `bind_with_events`.
    fn bind_with_events(
        options: Options,
    ) -> impl Future<Output = Result<(Handle, Events), BindError>>;

    /// Starts a node; the adapter's `bind`.
    fn bind(options: Options) -> impl Future<Output = Result<Handle, BindError>>;

    /// Counts nodes that another process has started, so that the rotation of runtimes continues
    /// from there.
    fn skip(_nodes: usize) {}

    /// Waits.
    fn sleep(duration: Duration) -> impl Future<Output = ()>;
}

/// The timeout for an expected condition.
const PATIENCE: Duration = Duration::from_secs(30);

/// Awaits a future, and panics on a timeout.
pub async fn within<R: Runtime, T>(what: &str, future: impl Future<Output = T>) -> T {
    let give_up = async {
        R::sleep(PATIENCE).await;
        panic!("waited {PATIENCE:?} in vain: {what}");
    };
    future::or(future, give_up).await
}

/// Polls a condition until it holds, and panics on a timeout.
pub async fn eventually<R: Runtime>(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let asking = async {
        while !holds().await {
            R::sleep(Duration::from_millis(5)).await;
        }
    };
    within::<R, _>(what, asking).await;
}

/// Waits until a stopped node's address refuses connections and its UDP port is free.
///
/// A process that another test is spawning holds a copy of every socket until it executes.
/// `memory/leaks.rs` spawns none, and checks that an address is free at once.
pub(crate) async fn released<R: Runtime>(addr: SocketAddr) {
    let free = async || is_free(addr).await;
    eventually::<R>("the address should be free", free).await;
}

/// Starts a node at the address of a stopped one, retrying while that is in use.
///
/// Waiting for [`released`] is not enough: a new process can also inherit the socket that it probes with.
pub(crate) async fn rebind<R: Runtime>(options: Options) -> (Handle, Events) {
    let binding = async {
        loop {
            match R::bind_with_events(options.clone()).await {
                Err(BindError::Socket { source, .. }) if source.kind() == AddrInUse => {}
                started => return started.unwrap(),
            }
            R::sleep(Duration::from_millis(5)).await;
        }
    };
    within::<R, _>("the address should be free", Box::pin(binding)).await
}

/// Settings under which failures show within a second.
pub(crate) fn fast() -> Config {
    Config {
        probe_interval: Duration::from_millis(50),
        probe_timeout: Duration::from_millis(40),
        gossip_interval: Duration::from_millis(10),
        // With the local profile's two transmissions, both copies of a query may be piggybacked to
        // the same member, and queries are not repaired.
        retransmit_mult: 8,
        push_pull_interval: Duration::from_secs(2),
        stream_timeout: Duration::from_secs(5),
        broadcast_timeout: Duration::from_secs(2),
        leave_propagate_delay: Duration::from_millis(50),
        reconnect_interval: Duration::from_millis(200),
        ..Config::local()
    }
}

/// Options for a fast node on a loopback address of its own and any free port.
#[must_use]
pub fn options(name: &str) -> Options {
    Options::new(name)
        .bind(format!("{}:0", loopback()))
        .config(fast())
}

/// Like [`options`], but key operations and name votes, whose timeout is 16 gossip intervals, get
/// three seconds instead of 160 ms.
pub(crate) fn unhurried(name: &str) -> Options {
    options(name).config(Config {
        gossip_interval: Duration::from_millis(200),
        ..fast()
    })
}

/// Starts a node as by [`options`].
pub(crate) async fn start<R: Runtime>(name: &str) -> Handle {
    R::bind(options(name)).await.unwrap()
}

/// Starts nodes of these names, all of which join the first.
pub(crate) async fn cluster<R: Runtime, const N: usize>(names: [&str; N]) -> [Handle; N] {
    let mut nodes: Vec<Handle> = Vec::new();
    for name in names {
        nodes.push(start::<R>(name).await);
    }
    for node in &nodes[1..] {
        join::<R>(node, &nodes[0]).await;
    }
    for node in &nodes {
        for name in names {
            sees::<R>(node, name, Status::Alive).await;
        }
    }
    nodes.try_into().unwrap()
}

/// Lets a node join another.
pub(crate) async fn join<R: Runtime>(node: &Handle, seed: &Handle) {
    let seeds = [seed.advertise_addr().to_string()];
    let joined = within::<R, _>("joining", node.join(&seeds)).await.unwrap();
    assert_eq!(joined.contacted, [seed.advertise_addr()]);
    assert_eq!(joined.failed, []);
}

/// The member of that name, as the node sees it.
pub(crate) async fn member(node: &Handle, name: &str) -> Option<Member> {
    let members = node.members().await.unwrap();
    members.into_iter().find(|m| m.name().as_str() == name)
}

/// Waits until the node sees the member in that status.
pub(crate) async fn sees<R: Runtime>(node: &Handle, name: &str, status: Status) {
    let what = format!("{} should see {name} as {status}", node.name());
    eventually::<R>(&what, async || {
        member(node, name)
            .await
            .is_some_and(|m| m.status() == status)
    })
    .await;
}

/// Waits for a member event of this kind, and skips all other events.
pub(crate) async fn hears<R: Runtime>(
    events: &mut Events,
    kind: MemberEventKind,
    name: &str,
) -> MemberEvent {
    let listening = async {
        loop {
            let event = events.next().await.expect("the node runs");
            let Event::Member(change) = event.expect("the test keeps up") else {
                continue;
            };
            if change.kind == kind && change.member.name().as_str() == name {
                return change;
            }
        }
    };
    within::<R, _>(&format!("{kind} of {name} should be heard of"), listening).await
}
