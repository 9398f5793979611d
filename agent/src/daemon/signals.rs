//! The signals that the agent handles.

use std::io;

use rustix::process::Signal as ProcessSignal;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// A signal that the agent handles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Caught {
    Interrupt,
    Terminate,
    Hangup,
    User1,
}

impl Caught {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Interrupt => "interrupt",
            Self::Terminate => "terminated",
            Self::Hangup => "hangup",
            Self::User1 => "user defined signal 1",
        }
    }

    /// Returns whether the signal stops the agent.
    pub(super) fn ends(self) -> bool {
        matches!(self, Self::Interrupt | Self::Terminate)
    }
}

/// Catches signals from now on.
#[derive(Debug)]
pub(super) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
    user1: Signal,
}

impl Signals {
    pub(super) fn new() -> io::Result<Self> {
        // A write beyond the file size limit also returns an error, so its signal need not end the agent.
        let file_size = SignalKind::from_raw(ProcessSignal::XFSZ.as_raw());
        // By default these would kill the agent. They are caught, not ignored, because child processes
        // inherit ignored signals.
        for ignored in [SignalKind::user_defined2(), SignalKind::alarm(), file_size] {
            drop(signal(ignored)?);
        }
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
            user1: signal(SignalKind::user_defined1())?,
        })
    }

    pub(super) async fn next(&mut self) -> Caught {
        tokio::select! {
            _ = self.interrupt.recv() => Caught::Interrupt,
            _ = self.terminate.recv() => Caught::Terminate,
            _ = self.hangup.recv() => Caught::Hangup,
            _ = self.user1.recv() => Caught::User1,
        }
    }

    /// Waits for a signal that stops the agent.
    pub(super) async fn next_end(&mut self) {
        while !self.next().await.ends() {}
    }
}
