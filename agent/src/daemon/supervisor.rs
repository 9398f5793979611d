//! Reports the agent's state to systemd (`Type=notify`). Without a supervisor, it does nothing.

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sd_notify::NotifyState;
use serf_tokio::Handle;

/// The exit code for a failure that a restart would repeat: `EX_CONFIG` of `sysexits.h`.
const NOT_AGAIN: u8 = 78;

/// Returns the exit code after a stop signal: `code`, or success under a supervisor, which would report
/// any other code as a failure.
pub(super) fn asked(code: ExitCode) -> ExitCode {
    if listens() { ExitCode::SUCCESS } else { code }
}

/// The exit code of an agent that would fail again if it were started again.
pub(super) fn not_again() -> ExitCode {
    match listens() {
        true => ExitCode::from(NOT_AGAIN),
        false => ExitCode::FAILURE,
    }
}

/// Whether readiness has been reported.
static READY: AtomicBool = AtomicBool::new(false);

fn listens() -> bool {
    std::env::var_os("NOTIFY_SOCKET").is_some_and(|socket| !socket.is_empty())
}

/// Feeds the supervisor's watchdog, if it has one, while the node responds.
pub(super) async fn watch(node: Handle) {
    let Some(limit) = sd_notify::watchdog_enabled() else {
        return;
    };
    while node.local().await.is_ok() {
        tell(&[NotifyState::Watchdog]);
        // Notifying twice within the limit leaves room for delays.
        tokio::time::sleep(limit / 2).await;
    }
}

/// Reports that RPC is available and `start_join` has succeeded.
pub(super) fn ready() {
    READY.store(true, Ordering::Relaxed);
    tell(&[NotifyState::Ready]);
}

/// The configuration is being read again; [`reloaded`] follows.
pub(super) fn reloading() {
    if !READY.load(Ordering::Relaxed) {
        // The agent is still starting.
        return;
    }
    match NotifyState::monotonic_usec_now() {
        Ok(now) => tell(&[NotifyState::Reloading, now]),
        Err(_) => tell(&[NotifyState::Reloading]),
    }
}

/// The configuration has been read again.
pub(super) fn reloaded() {
    if READY.load(Ordering::Relaxed) {
        tell(&[NotifyState::Ready]);
    }
}

/// Reports that the agent is stopping, and that this may take up to `limit`, whatever the unit allows.
pub(super) fn stopping(limit: Duration) {
    tell(&[NotifyState::Stopping, extension(limit)]);
}

/// Reports that the stop may take up to `limit` from now.
pub(super) fn extend(limit: Duration) {
    tell(&[extension(limit)]);
}

fn extension(limit: Duration) -> NotifyState<'static> {
    NotifyState::ExtendTimeoutUsec(u32::try_from(limit.as_micros()).unwrap_or(u32::MAX))
}

fn tell(state: &[NotifyState<'_>]) {
    if let Err(error) = notify(state) {
        tracing::warn!(target: "agent", "Cannot notify the supervisor: {error}");
    }
}

fn notify(state: &[NotifyState<'_>]) -> std::io::Result<()> {
    // `sd_notify` takes the name of an abstract socket for a path.
    #[cfg(target_os = "linux")]
    if let Some(name) = std::env::var("NOTIFY_SOCKET")
        .unwrap_or_default()
        .strip_prefix('@')
    {
        use std::os::linux::net::SocketAddrExt as _;
        use std::os::unix::net::{SocketAddr, UnixDatagram};
        let lines: String = state.iter().map(|it| it.to_string() + "\n").collect();
        let addr = SocketAddr::from_abstract_name(name)?;
        return UnixDatagram::unbound()?
            .send_to_addr(lines.as_bytes(), &addr)
            .map(drop);
    }
    sd_notify::notify(state)
}
