//! Ctrl-C handling. The first one stops the work and keeps partial results, and the second exits.

use std::sync::atomic::{AtomicBool, Ordering};

/// The conventional exit code after SIGINT.
pub(crate) const EXIT: u8 = 130;

static STOP: AtomicBool = AtomicBool::new(false);

/// Installs the signal handler.
pub(crate) fn watch() {
    // Without a handler, Ctrl-C exits immediately, which is an acceptable fallback.
    let _without = ctrlc::set_handler(|| {
        if STOP.swap(true, Ordering::Relaxed) {
            std::process::exit(EXIT.into());
        }
        errln!("stopping; press Ctrl-C again to exit immediately");
    });
}

/// Returns `true` once Ctrl-C has been pressed.
pub(crate) fn requested() -> bool {
    STOP.load(Ordering::Relaxed)
}
