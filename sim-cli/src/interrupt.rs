//! Ctrl-C and SIGTERM stop the work and keep partial results. A second Ctrl-C exits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Once};

/// The conventional exit code after SIGINT.
pub(crate) const EXIT: u8 = 130;

static STOP: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Installs the signal handlers.
pub(crate) fn watch() {
    static INSTALLED: Once = Once::new();
    // Without a handler, the signal ends the process immediately, which is an acceptable fallback.
    INSTALLED.call_once(|| {
        // SIGTERM never counts as a second signal: `timeout` sends it twice, and CI systems send it
        // after a SIGINT.
        let _without = signal_hook::flag::register(signal_hook::consts::SIGTERM, Arc::clone(&STOP));
        let _without = ctrlc::set_handler(|| {
            if STOP.swap(true, Ordering::Relaxed) {
                std::process::exit(EXIT.into());
            }
            errln!("stopping; press Ctrl-C again to exit immediately");
        });
    });
}

/// Returns `true` once either signal has arrived.
pub(crate) fn requested() -> bool {
    STOP.load(Ordering::Relaxed)
}
