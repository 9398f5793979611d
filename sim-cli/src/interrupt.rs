//! Ctrl-C and SIGTERM stop the work and keep partial results. A second Ctrl-C exits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Once};
use std::time::{Duration, Instant};

/// The conventional exit code after SIGINT.
pub(crate) const EXIT: u8 = 130;

/// A second SIGINT within this time is the same request: `timeout -s INT` sends two.
const ECHO: Duration = Duration::from_millis(100);

static STOP: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Installs the signal handlers.
pub(crate) fn watch() {
    static INSTALLED: Once = Once::new();
    // Without a handler, the signal ends the process immediately, which is an acceptable fallback.
    INSTALLED.call_once(|| {
        // SIGTERM never counts as a second signal: `timeout` sends it twice, and CI systems send it
        // after a SIGINT.
        let _without = signal_hook::flag::register(signal_hook::consts::SIGTERM, Arc::clone(&STOP));
        let mut first: Option<Instant> = None;
        let _without = ctrlc::set_handler(move || match first {
            Some(first) if first.elapsed() > ECHO => std::process::exit(EXIT.into()),
            Some(_) => {}
            None => {
                first = Some(Instant::now());
                STOP.store(true, Ordering::Relaxed);
                errln!("stopping; press Ctrl-C again to exit immediately");
            }
        });
    });
}

/// Returns `true` once either signal has arrived.
pub(crate) fn requested() -> bool {
    STOP.load(Ordering::Relaxed)
}
