//! The memory and CPU time of this process, and a watchdog that ends it before the kernel does.
//!
//! The numbers come from `/proc` and `/sys/fs/cgroup`. Other systems have none, and no watchdog.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use indicatif::HumanBytes;
use serde::{Deserialize, Serialize};

const POLLS_PER_SECOND: u64 = 20;

/// The polls over which growth is measured.
const WINDOW: usize = 5 * POLLS_PER_SECOND as usize;

/// The bytes that stay free, because the kernel's numbers are approximate.
const RESERVE: u64 = 16 << 20;

const ADVICE: &str = "Use fewer --nodes or --jobs, or a fault that affects fewer nodes. \
    `--set cluster.joined=true` skips the joins, and `--max-memory` overrides the limit.";

/// The bytes that `--max-memory` allows, if it is given.
static LIMIT: OnceLock<u64> = OnceLock::new();

/// What a run has used so far.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Resources {
    pub(crate) cpu_seconds: Option<f64>,
    pub(crate) peak_memory_bytes: Option<u64>,
}

impl Resources {
    /// Returns the CPU time of this thread and the peak memory of the process.
    pub(crate) fn used() -> Self {
        Self {
            cpu_seconds: field("/proc/thread-self/schedstat", "").map(|ns| ns as f64 / 1e9),
            peak_memory_bytes: field("/proc/self/status", "VmHWM:"),
        }
    }
}

/// Returns the number after `key` in a file of the kernel. Kilobytes are converted to bytes.
fn field(path: impl AsRef<Path>, key: &str) -> Option<u64> {
    let text = std::fs::read_to_string(path).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(key))?;
    let number: u64 = rest.split_whitespace().next()?.parse().ok()?;
    Some(if rest.ends_with("kB") {
        number << 10
    } else {
        number
    })
}

/// Returns the bytes that the tightest limit leaves to a process that has `used` some, and that
/// limit. Page cache counts as free.
fn free_memory(root: &Path, used: u64) -> Option<(u64, &'static str)> {
    let machine = |key| field(root.join("proc/meminfo"), key);
    let available = machine("MemAvailable:")? + machine("SwapFree:").unwrap_or(0);
    let mut limits = vec![(available, "the machine")];
    // The allocator maps more than it touches.
    let address_space = field(root.join("proc/self/limits"), "Max address space");
    limits.extend(address_space.map(|it| ((it / 4 * 3).saturating_sub(used), "`ulimit -v`")));
    let groups = std::fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    for line in groups.lines() {
        let (mount, limit, usage, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("", "memory.max", "anon ", group),
            [_, "memory", group] => ("memory", "memory.limit_in_bytes", "total_rss ", group),
            _ => continue,
        };
        limits.extend(
            Path::new(group.trim_start_matches('/'))
                .ancestors()
                .filter_map(|group| {
                    let group = root.join("sys/fs/cgroup").join(mount).join(group);
                    let limit = field(group.join(limit), "")?;
                    let usage = field(group.join("memory.stat"), usage).unwrap_or(used);
                    Some((limit.saturating_sub(usage), "the cgroup's limit"))
                }),
        );
    }
    limits.into_iter().min()
}

/// Returns the bytes that are left, and their limit, if `needed` more do not fit. The watchdog cannot
/// foresee one large allocation.
pub(crate) fn shortage(needed: u64) -> Option<(u64, &'static str)> {
    let (free, source) = match LIMIT.get() {
        Some(0) => return None,
        Some(&limit) => (limit, "--max-memory"),
        None => free_memory(Path::new("/"), field("/proc/self/status", "VmRSS:")?)?,
    };
    (needed > free).then_some((free, source))
}

/// Starts the watchdog. It warns when memory will run out within a minute at the current growth,
/// and exits just before it does. A limit of zero disables it.
pub(crate) fn watch(max_mebibytes: Option<u32>) {
    let limit = max_mebibytes.map(|it| u64::from(it) << 20);
    let limit = limit.map(|limit| *LIMIT.get_or_init(|| limit));
    let watch = move || -> Option<()> {
        let mut history = VecDeque::new();
        let mut warned = false;
        while limit != Some(0) {
            let used = field("/proc/self/status", "VmRSS:")?;
            let (free, source) = match limit {
                Some(limit) => (limit.saturating_sub(used), "--max-memory"),
                None => free_memory(Path::new("/"), used)?,
            };
            let growth = |before: Option<&u64>| used.saturating_sub(*before.unwrap_or(&used));
            let step = growth(history.back());
            let rate = growth(history.front()) / 5;
            let state = format!(
                "it uses {}, and {source} leaves {}",
                HumanBytes(used),
                HumanBytes(free)
            );
            // A run that has stopped growing fits, whatever other processes take.
            if free == 0 || step > 0 && free < RESERVE + 2 * step {
                errln!("error: the simulation does not fit in memory: {state}. {ADVICE}");
                std::process::exit(2);
            }
            // Any run grows fast at its start, so wait until it has a quarter of the memory.
            if !warned && history.len() == WINDOW && free < (60 * rate).min(3 * used) {
                warned = true;
                errln!(
                    "warning: memory may run out in {} s: {state}. {ADVICE}",
                    free / rate
                );
            }
            history.drain(..usize::from(history.len() == WINDOW));
            history.push_back(used);
            std::thread::sleep(Duration::from_millis(1_000 / POLLS_PER_SECOND));
        }
        None
    };
    // A simulation works without it.
    drop(std::thread::Builder::new().spawn(watch));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tightest_limit_applies_also_if_it_is_that_of_a_parent_cgroup() {
        let root = tempfile::tempdir().unwrap();
        let free_with = |path: &str, text: &str| {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
            free_memory(root.path(), 100).map(|it| it.0)
        };
        assert_eq!(
            free_with("proc/self/cgroup", "4:memory:/old\n0::/ci/job\n"),
            None
        );
        for (path, text, free) in [
            (
                "proc/meminfo",
                "MemAvailable:  8 kB\nSwapFree: 2 kB\n",
                10_240,
            ),
            (
                "proc/self/limits",
                "Max address space  unlimited  unlimited  bytes\n",
                10_240,
            ),
            (
                "proc/self/limits",
                "Max address space  8000  unlimited  bytes\n",
                5_900,
            ),
            ("sys/fs/cgroup/ci/job/memory.max", "max\n", 5_900),
            ("sys/fs/cgroup/ci/memory.max", "5000\n", 4_900),
            (
                "sys/fs/cgroup/ci/memory.stat",
                "anon_thp 1\nanon 700\nfile 4000\n",
                4_300,
            ),
            // A container sees its own group at the root.
            (
                "sys/fs/cgroup/memory/memory.limit_in_bytes",
                "3000\n",
                2_900,
            ),
            (
                "sys/fs/cgroup/memory/memory.stat",
                "rss 1\ntotal_rss 3001\n",
                0,
            ),
        ] {
            assert_eq!(free_with(path, text), Some(free), "{path}");
        }
    }
}
