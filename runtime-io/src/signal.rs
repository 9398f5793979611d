//! The signals of the process. Each item behaves as the one of its name in [`tokio::signal`].
//!
//! On a simulated node, a request to stop is SIGTERM, unless the test selects SIGINT. No other signal is sent.

use std::io;

use crate::simulated::{Handler, Host, StopSignal};

/// Waits for SIGINT. The process handles it from the first poll on.
pub async fn ctrl_c() -> io::Result<()> {
    let Some(host) = Host::current() else {
        return tokio::signal::ctrl_c().await;
    };
    Handler::new(host, StopSignal::Interrupt as i32)
        .recv()
        .await;
    Ok(())
}

/// The signals of Unix.
#[cfg(unix)]
pub mod unix {
    use std::io;
    use std::task::{Context, Poll};

    pub use tokio::signal::unix::SignalKind;

    use crate::either::Either::{self, Real, Simulated};
    use crate::either::either;
    use crate::simulated::{Handler, Host};

    /// Like [`tokio::signal::unix::Signal`].
    #[derive(Debug)]
    pub struct Signal(Either<tokio::signal::unix::Signal, Handler>);

    /// Handles a signal from now on, and returns its deliveries.
    #[track_caller]
    pub fn signal(kind: SignalKind) -> io::Result<Signal> {
        Ok(Signal(match Host::current() {
            Some(host) => Simulated(Handler::new(host, kind.as_raw_value())),
            None => Real(tokio::signal::unix::signal(kind)?),
        }))
    }

    impl Signal {
        /// Waits for the next delivery. This method is cancel safe.
        pub async fn recv(&mut self) -> Option<()> {
            either!(&mut self.0, it => it.recv().await)
        }

        /// Polls for the next delivery.
        pub fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<()>> {
            either!(&mut self.0, it => it.poll_recv(cx))
        }
    }
}
