//! Checks whether the kernel supports glommio.

use std::fs;
use std::io;

use glommio::{LocalExecutor, LocalExecutorBuilder};
use io_uring::{IoUring, Probe, opcode};
use rlimit::Resource;
use rustix::io::Errno;

/// The locked memory that glommio requires before it opens a ring.
const MEMLOCK: u64 = 512 * 1024;

/// A per-user limit that suffices for all executors of a host.
const MEMLOCK_OF_ALL: u64 = 64 * 1024 * 1024;

/// The sysctl that disables io_uring.
const SWITCH: &str = "/proc/sys/kernel/io_uring_disabled";

/// The reason glommio cannot run on this host. The message includes the remedy.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Unavailable {
    /// The locked memory limit is too low.
    #[error(
        "RLIMIT_MEMLOCK is {limit} bytes, glommio needs {needed}: raise it with `ulimit -l {}`, \
         `LimitMEMLOCK={needed}` in a systemd unit, or `--ulimit memlock={needed}` for a container",
        .needed / 1024
    )]
    MemLock {
        /// The soft limit of the process, in bytes.
        limit: u64,
        /// The required limit, in bytes.
        needed: u64,
    },
    /// io_uring is disabled by the `kernel.io_uring_disabled` sysctl.
    #[error(
        "io_uring is switched off: kernel.io_uring_disabled is {setting}; allow it with \
         `sysctl kernel.io_uring_disabled=0`, or with 1 and this process in the group \
         kernel.io_uring_group"
    )]
    SwitchedOff {
        /// The value of the setting: 1 or 2.
        setting: String,
    },
    /// A security policy, such as a seccomp filter, blocks io_uring.
    #[error(
        "io_uring_setup is refused ({source}), most likely by a seccomp filter such as that of a \
         container: run it with a profile that allows io_uring_setup, io_uring_enter and \
         io_uring_register, for example `--security-opt seccomp=unconfined`"
    )]
    Filtered {
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The kernel lacks io_uring or an operation that glommio needs.
    #[error(
        "Linux {release} lacks {missing}, which glommio needs: use 5.8 or later, built with \
         CONFIG_IO_URING, and no seccomp filter that hides it"
    )]
    Kernel {
        /// The release of the running kernel.
        release: String,
        /// The missing feature.
        missing: &'static str,
    },
    /// Another error, such as running out of file descriptors.
    #[error("cannot start a glommio executor: {0}")]
    Other(#[source] io::Error),
}

/// Probes io_uring to check that an executor can start on this thread.
///
/// # Errors
/// Returns the unmet requirement.
pub fn check() -> Result<(), Unavailable> {
    let ring = IoUring::new(2).map_err(explain)?;
    let mut probe = Probe::new();
    let probed = ring.submitter().register_probe(&mut probe);
    if probed.is_err() || !probe.is_supported(opcode::Recv::CODE) {
        // These operations and the probe were all added in Linux 5.6.
        return Err(lacks("the network operations of io_uring"));
    }
    let (limit, _) = Resource::MEMLOCK.get().map_err(Unavailable::Other)?;
    if limit < MEMLOCK {
        return Err(Unavailable::MemLock {
            limit,
            needed: MEMLOCK,
        });
    }
    Ok(())
}

/// Runs [`check`], then creates an executor with [`LocalExecutorBuilder::make`].
///
/// # Errors
/// Fails if the check fails or glommio rejects the builder's settings.
pub fn executor(builder: LocalExecutorBuilder) -> Result<LocalExecutor, Unavailable> {
    check()?;
    builder.make().map_err(|error| explain(error.into()))
}

/// Classifies an error from opening a ring.
fn explain(error: io::Error) -> Unavailable {
    let setting = fs::read_to_string(SWITCH).unwrap_or_default();
    let setting = setting.trim();
    match Errno::from_io_error(&error) {
        Some(Errno::PERM | Errno::ACCESS) if !matches!(setting, "" | "0") => {
            Unavailable::SwitchedOff {
                setting: setting.to_owned(),
            }
        }
        Some(Errno::PERM | Errno::ACCESS) => Unavailable::Filtered { source: error },
        Some(Errno::NOSYS) => lacks("io_uring"),
        // Before Linux 5.12, rings count as locked memory of the user.
        Some(Errno::NOMEM) => match Resource::MEMLOCK.get() {
            Ok((limit, _)) if limit < MEMLOCK_OF_ALL => Unavailable::MemLock {
                limit,
                needed: MEMLOCK_OF_ALL,
            },
            _ => Unavailable::Other(error),
        },
        _ => Unavailable::Other(error),
    }
}

fn lacks(missing: &'static str) -> Unavailable {
    let release = rustix::system::uname();
    let release = release.release().to_string_lossy().into_owned();
    Unavailable::Kernel { release, missing }
}
