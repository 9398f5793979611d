//! Joining a cluster: once, or with retries.

use std::net::SocketAddr;
use std::time::Duration;

use serf_core::{CommandError, Outcome, StreamFailure};
use tracing::warn;

use super::Handle;
use super::join_options::{JoinOptions, Retry};
use crate::api::address::{Address, Host};
use crate::api::error::{CallError, JoinError, SeedFailure, SeedFailureReason, Stopped};
use crate::command::owner::Accepted;
use crate::command::{Call, Kind, Reach, SeedList};
use crate::driver::log::span;
use crate::platform::resolver::Resolving;

/// Log filters name this target, so it does not follow the module's path.
const TARGET: &str = "serf_runtime::join";

impl Handle {
    /// Joins a cluster by running a push/pull with each of `seeds`.
    ///
    /// A seed is `host`, `host:port`, `ip`, `ip:port`, `[v6]`, `[v6]:port` or a bare IPv6 address,
    /// optionally prefixed with `nodename/`. The port defaults to this node's bound port. Without
    /// retries, every resolved address is tried before this returns.
    /// [`stream_timeout`](serf_core::Config::stream_timeout) applies separately to connecting,
    /// waiting for the response and reading it.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    /// use serf_runtime::JoinOptions;
    ///
    /// let options = JoinOptions::new().retry(Duration::from_secs(5));
    /// let joined = node.join_with(&["10.0.0.1", "seed.example.org:7946"], options).await?;
    /// for failure in joined.failed {
    ///     eprintln!("warning: {failure}");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// This supersedes four methods, which keep working:
    ///
    /// | Method | Equivalent |
    /// |---|---|
    /// | `join_addrs` | the addresses as strings |
    /// | `join_retrying` | [`JoinOptions::retry`] |
    /// | `join_while` | [`JoinOptions::retry_while`] |
    /// | `join_replaying` | [`JoinOptions::replay`] |
    ///
    /// # Errors
    /// Fails if no address succeeds in the last attempt, there are no seeds or too many, or the node is leaving or
    /// has stopped.
    pub async fn join_with<S: AsRef<str>>(
        &self,
        seeds: &[S],
        options: JoinOptions<impl FnMut(&JoinError) -> Option<Duration>>,
    ) -> Result<Joined, JoinError> {
        let JoinOptions { replay, mut retry } = options;
        if matches!(retry, Retry::Never) {
            return self.join_through(seeds, replay, false).await;
        }
        let again = |error: &JoinError| match &mut retry {
            Retry::While(again) => again(error),
            Retry::After(pause) if error.is_transient() => {
                let _span = span(self.name()).entered();
                warn!(target: TARGET, %error, "join failed, retrying in {pause:?}");
                Some(*pause)
            }
            Retry::After(_) | Retry::Never => None,
        };
        self.join_repeatedly(seeds, replay, again).await
    }

    /// Shorthand for [`join_with`](Self::join_with) with the default options, which try each seed once.
    ///
    /// # Errors
    /// See [`join_with`](Self::join_with).
    pub async fn join<S: AsRef<str>>(&self, seeds: &[S]) -> Result<Joined, JoinError> {
        self.join_with(seeds, JoinOptions::new()).await
    }

    /// Shorthand for [`join`](Self::join) with socket addresses.
    ///
    /// # Errors
    /// See [`join_with`](Self::join_with).
    #[doc(hidden)]
    pub async fn join_addrs(&self, seeds: &[SocketAddr]) -> Result<Joined, JoinError> {
        let seeds: Vec<String> = seeds.iter().map(SocketAddr::to_string).collect();
        self.join(&seeds).await
    }

    /// Shorthand for [`join_with`](Self::join_with) with [`JoinOptions::retry`].
    ///
    /// # Errors
    /// See [`join_with`](Self::join_with).
    #[doc(hidden)]
    pub async fn join_retrying<S: AsRef<str>>(
        &self,
        seeds: &[S],
        pause: Duration,
    ) -> Result<Joined, JoinError> {
        self.join_with(seeds, JoinOptions::new().retry(pause)).await
    }

    /// Shorthand for [`join_with`](Self::join_with) with [`JoinOptions::retry_while`].
    ///
    /// # Errors
    /// See [`join_with`](Self::join_with).
    #[doc(hidden)]
    pub async fn join_while<S: AsRef<str>>(
        &self,
        seeds: &[S],
        replay: bool,
        again: impl FnMut(&JoinError) -> Option<Duration>,
    ) -> Result<Joined, JoinError> {
        let options = JoinOptions::new().replay(replay).retry_while(again);
        self.join_with(seeds, options).await
    }

    /// Shorthand for [`join_with`](Self::join_with) with [`JoinOptions::replay`].
    ///
    /// # Errors
    /// See [`join_with`](Self::join_with).
    #[doc(hidden)]
    pub async fn join_replaying<S: AsRef<str>>(&self, seeds: &[S]) -> Result<Joined, JoinError> {
        self.join_with(seeds, JoinOptions::new().replay(true)).await
    }

    async fn join_repeatedly<S: AsRef<str>>(
        &self,
        seeds: &[S],
        replay: bool,
        mut again: impl FnMut(&JoinError) -> Option<Duration>,
    ) -> Result<Joined, JoinError> {
        let list = self.seed_list(seeds, replay);
        let sender = &self.shared.sender;
        let retrying = |caller| Kind::SetSeeds(list.clone(), Some(caller));
        let _retrying = sender.submit(retrying).await;
        loop {
            let error = match self.join_through(seeds, replay, true).await {
                Ok(joined) => {
                    for failure in joined.failed.iter().filter(|it| it.is_malformed()) {
                        span(self.name()).in_scope(
                            || warn!(target: TARGET, %failure, "ignoring a malformed seed"),
                        );
                    }
                    // Fails only if the node has stopped since.
                    let _ = sender.send(Kind::SetSeeds(list, None)).await;
                    return Ok(joined);
                }
                Err(stopped @ JoinError::Call(CallError::Stopped(_))) => return Err(stopped),
                Err(error) => error,
            };
            let Some(pause) = again(&error) else {
                return Err(error);
            };
            let wait = |reply| Kind::Pause(pause, reply);
            sender.invoke(wait).await?;
        }
    }

    /// Replaces the configured seeds. Malformed ones are ignored, and an empty list removes all.
    ///
    /// While no live member is known at a seed, the node redials it and merges with whichever node
    /// answers. Names are resolved before each dial. In a cluster of up to eight nodes that happens six
    /// times per [`reconnect_interval`](serf_core::Config::reconnect_interval); larger clusters share
    /// the work. With `replay`, a node that enters its first cluster this way delivers earlier events.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn set_seeds<S: AsRef<str>>(&self, seeds: &[S], replay: bool) -> Result<(), Stopped> {
        let list = self.seed_list(seeds, replay);
        self.shared.sender.send(Kind::SetSeeds(list, None)).await
    }

    fn seed_list(&self, seeds: &[impl AsRef<str>], replay: bool) -> SeedList {
        let mut addrs = Vec::new();
        let mut names = Vec::new();
        let reach = self.reach();
        for seed in seeds.iter().flat_map(|it| Address::parse_seed(it.as_ref())) {
            let port = seed.port.unwrap_or(self.shared.bind_addr.port());
            match seed.host {
                Host::Ip(ip) => addrs.push(SocketAddr::new(ip, port)),
                Host::Name(name) => names.push((name, port)),
            }
        }
        addrs.retain(|addr| reach.includes(addr));
        SeedList {
            addrs,
            names,
            replay,
            reach,
        }
    }

    fn reach(&self) -> Reach {
        let limited = self.shared.advertise_chosen && self.shared.advertise_addr.ip().is_loopback();
        let own = limited.then(|| self.shared.machine.interfaces().ok());
        Reach(own.flatten())
    }

    async fn join_through<S: AsRef<str>>(
        &self,
        seeds: &[S],
        replay: bool,
        any: bool,
    ) -> Result<Joined, JoinError> {
        let stopped = async {
            self.stopped().await;
            Err(Stopped)
        };
        let resolving = async { Ok(self.resolve(seeds).await) };
        let (mut targets, mut failed) = futures_lite::future::or(resolving, stopped).await?;
        failed.extend(self.out_of_reach(&mut targets));
        if targets.is_empty() && !failed.is_empty() {
            // A simulator must not make up for this join. If the node has stopped, the seeds are still to blame.
            let _ = self.submit(Accepted::JoinWithoutAddress, |_, _| ()).await;
            return Err(JoinError::Unreachable(failed));
        }
        let addrs = targets.iter().map(|(addr, _)| *addr).collect();
        let call = Call::Join {
            seeds: addrs,
            replay,
            any,
        };
        let admitted = self.admitted().await?;
        let outcome = self.call(call).await?;
        let Outcome::Join {
            mut contacted,
            failed: unreached,
        } = outcome
        else {
            unreachable!("a join ends with its own kind of outcome");
        };
        // A failed join leaves addresses untried only if the node has stopped.
        if contacted.is_empty() && unreached.len() < targets.len() {
            return Err(CallError::Refused(CommandError::NotRunning).into());
        }
        let mut fail = |addr: SocketAddr, reason| {
            let seed = targets.iter().find(|(target, _)| *target == addr);
            failed.push(SeedFailure {
                seed: seed.map_or_else(|| addr.to_string(), |(_, seed)| seed.clone()),
                addr: Some(addr),
                reason,
            });
        };
        for (addr, failure) in unreached {
            fail(addr, self.reason(addr, failure).await?);
        }
        if admitted.is_some() && self.admitted().await? <= admitted {
            for addr in std::mem::take(&mut contacted) {
                let rejection = |reply| Kind::Rejection(addr, reply);
                match self.invoke(rejection).await? {
                    Some(reason) => fail(addr, SeedFailureReason::Rejected(reason)),
                    None => contacted.push(addr),
                }
            }
        }
        if contacted.is_empty() {
            return Err(JoinError::Unreachable(failed));
        }
        Ok(Joined { contacted, failed })
    }

    /// Returns the number of live members, if the node has an admission rule.
    async fn admitted(&self) -> Result<Option<usize>, Stopped> {
        if !self.shared.has_admission_rule {
            return Ok(None);
        }
        Ok(Some(self.stats().await?.alive))
    }

    /// Returns why a push/pull failed, with the peer's reason if it did not admit this node.
    async fn reason(
        &self,
        peer: SocketAddr,
        failure: StreamFailure,
    ) -> Result<SeedFailureReason, Stopped> {
        let refusal = match failure {
            StreamFailure::NotAdmitted => {
                let invoke = |reply| Kind::Refusal(peer, reply);
                self.invoke(invoke).await?
            }
            _ => None,
        };
        Ok(refusal.map_or(
            SeedFailureReason::Exchange(failure),
            SeedFailureReason::NotAdmitted,
        ))
    }

    /// Removes the targets that are beyond the node's [`Reach`].
    fn out_of_reach(&self, targets: &mut Vec<(SocketAddr, String)>) -> Vec<SeedFailure> {
        let announced = self.shared.advertise_addr.ip();
        let reach = self.reach();
        let taken = targets.extract_if(.., |(addr, _)| !reach.includes(addr));
        let failure = |(addr, seed)| SeedFailure {
            seed,
            addr: Some(addr),
            reason: SeedFailureReason::OutOfReach { announced },
        };
        taken.map(failure).collect()
    }

    /// Returns each distinct address with its seed, and the seeds that have none.
    async fn resolve<S: AsRef<str>>(
        &self,
        seeds: &[S],
    ) -> (Vec<(SocketAddr, String)>, Vec<SeedFailure>) {
        let own_port = self.shared.bind_addr.port();
        let seeds: Vec<&str> = seeds.iter().map(AsRef::as_ref).collect();
        // All lookups start before the first is waited for.
        let lookups: Vec<_> = seeds
            .iter()
            .map(|seed| {
                let address = Address::parse_seed(seed)?;
                let port = address.port.unwrap_or(own_port);
                Ok(match address.host {
                    Host::Ip(ip) => Lookup::Done(SocketAddr::new(ip, port)),
                    Host::Name(name) => Lookup::Pending(self.shared.resolver.resolve(name, port)),
                })
            })
            .collect();
        let mut targets = Vec::new();
        let mut failed = Vec::new();
        for (seed, lookup) in seeds.iter().zip(lookups) {
            let found = match lookup {
                Ok(Lookup::Done(addr)) => Ok(vec![addr]),
                Ok(Lookup::Pending(lookup)) => match lookup.await {
                    Ok(found) if found.is_empty() => Err("no addresses".to_owned()),
                    Ok(found) => Ok(found),
                    Err(error) => Err(error.to_string()),
                }
                .map_err(SeedFailureReason::Unresolved),
                Err(malformed) => Err(SeedFailureReason::Malformed(malformed)),
            };
            match found {
                Ok(found) => {
                    for addr in found {
                        if !targets.iter().any(|(target, _)| *target == addr) {
                            targets.push((addr, seed.to_string()));
                        }
                    }
                }
                Err(reason) => failed.push(SeedFailure {
                    seed: seed.to_string(),
                    addr: None,
                    reason,
                }),
            }
        }
        (targets, failed)
    }
}

enum Lookup {
    Done(SocketAddr),
    Pending(Resolving),
}

/// The result of a successful join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Joined {
    /// The addresses with which state was exchanged: at least one.
    pub contacted: Vec<SocketAddr>,
    /// The seeds and addresses that failed before the join returned, and why.
    pub failed: Vec<SeedFailure>,
}
