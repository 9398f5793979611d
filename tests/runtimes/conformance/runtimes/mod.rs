//! The runtimes that nodes are tested on, alone and together.
//!
//! If a runtime can count its tasks, [`Runtime::run`] also checks that none remains after the test
//! has dropped its nodes.

mod chosen;
#[cfg(unix)]
mod compio;
#[cfg(all(feature = "glommio", target_os = "linux"))]
mod glommio;
mod mixed;
mod simulator;
mod smol;
mod tokio;
pub(crate) mod turmoil;

use std::time::{Duration, Instant};

pub use chosen::Chosen;
pub use mixed::Mixed;
pub use simulator::Simulator;
pub use smol::Smol;
pub use tokio::{ManyThreads, OneThread};
pub use turmoil::Turmoil;

#[cfg(unix)]
pub use compio::{Compio, OlderCompio};
#[cfg(all(feature = "glommio", target_os = "linux"))]
pub use glommio::{Glommio, glommio_runs};

use crate::Runtime;

/// Waits until no task is left, and panics on a timeout.
async fn no_task_left<R: Runtime>(tasks: impl Fn() -> usize) {
    let patience = Instant::now() + Duration::from_secs(30);
    while tasks() > 0 {
        assert!(Instant::now() < patience, "{} tasks are left", tasks());
        R::sleep(Duration::from_millis(2)).await;
    }
}
