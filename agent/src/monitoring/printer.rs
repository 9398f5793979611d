//! Prints to standard output and standard error without blocking.
//!
//! A paused terminal or a full pipe blocks its writer, which would stall the node. Each output therefore
//! has its own thread and a bounded queue.

use std::io;
use std::mem;
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::io::{Errno, write};

/// Bytes that may wait to be printed: the log of joining tens of thousands of members.
pub(crate) const WAITING: usize = 4 << 20;

/// The pause before a write is retried, if the output would block.
const PAUSE: Duration = Duration::from_millis(50);

/// Standard output.
pub(crate) static STDOUT: Printer = Printer::new(|text| write(io::stdout(), text));

/// Standard error.
pub(crate) static STDERR: Printer = Printer::new(|text| write(io::stderr(), text));

/// An output and what waits for it.
pub(crate) struct Printer {
    /// Writes a part of the bytes, and returns its length.
    write: fn(&[u8]) -> Result<usize, Errno>,
    state: Mutex<State>,
    changed: Condvar,
    gap: OnceLock<Gap>,
}

/// Formats the notice about lines that could not be written, from their number and the cause.
type Gap = Box<dyn Fn(u64, Errno) -> String + Send + Sync>;

#[derive(Debug)]
struct State {
    waiting: String,
    /// Whether text that has left the queue is being written.
    writing: bool,
    /// Whether the thread has started, which it does with the first text.
    started: bool,
}

/// How far an output has got.
#[derive(Debug, Default)]
struct Progress {
    /// The last line was written in part.
    torn: bool,
    /// Lines that could not be written since the last that could, and why.
    missing: Option<(u64, Errno)>,
}

impl Printer {
    const fn new(write: fn(&[u8]) -> Result<usize, Errno>) -> Self {
        Self {
            write,
            state: Mutex::new(State {
                waiting: String::new(),
                writing: false,
                started: false,
            }),
            changed: Condvar::new(),
            gap: OnceLock::new(),
        }
    }

    /// Sets the notice that replaces lines which could not be written, as on a full disk. Only the first
    /// call has an effect.
    pub(crate) fn mark_gaps(&self, gap: impl Fn(u64, Errno) -> String + Send + Sync + 'static) {
        // Later logs of the process print nothing.
        let _ = self.gap.set(Box::new(gap));
    }

    /// Queues whole lines. Returns `false` if the queue is full, and they are dropped.
    pub(crate) fn print(&'static self, lines: &str) -> bool {
        let mut state = self.state();
        if state.waiting.len() >= WAITING {
            return false;
        }
        state.waiting.push_str(lines);
        if !state.started {
            let thread = thread::Builder::new().name("serf-print".to_owned());
            state.started = thread.spawn(|| self.run()).is_ok();
        }
        self.changed.notify_all();
        true
    }

    /// Waits until all is printed, but not past the deadline.
    fn finish(&self, deadline: Instant) {
        let left = deadline.saturating_duration_since(Instant::now());
        let busy = |state: &mut State| state.writing || !state.waiting.is_empty();
        drop(self.changed.wait_timeout_while(self.state(), left, busy));
    }

    fn run(&self) {
        let mut progress = Progress::default();
        let mut state = self.state();
        loop {
            if state.waiting.is_empty() {
                let woken = self.changed.wait(state);
                state = woken.unwrap_or_else(PoisonError::into_inner);
                continue;
            }
            let text = mem::take(&mut state.waiting);
            state.writing = true;
            drop(state);
            self.put(&text, &mut progress);
            state = self.state();
            state.writing = false;
            self.changed.notify_all();
        }
    }

    /// Writes as much of `lines` as the output accepts. After a failed write, it starts a new line and
    /// writes the notice first.
    fn put(&self, lines: &str, progress: &mut Progress) {
        let mut text = String::new();
        if progress.torn {
            text.push('\n');
        }
        if let (Some((count, why)), Some(gap)) = (progress.missing, self.gap.get()) {
            text.push_str(&gap(count, why));
        }
        let begin = text.len();
        text.push_str(lines);
        let text = text.as_bytes();
        let mut written = 0;
        let failure = loop {
            match (self.write)(&text[written..]) {
                Ok(count) => written += count,
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => thread::sleep(PAUSE),
                Err(error) => break Some(error),
            }
            if written >= text.len() {
                break None;
            }
        };
        if let Some(last) = written.checked_sub(1) {
            progress.torn = text[last] != b'\n';
        }
        progress.missing = failure.map(|why| {
            let earlier = match progress.missing {
                Some((count, _)) if written < begin => count,
                _ => 0,
            };
            let rest = &text[written.max(begin)..];
            let count = rest.iter().filter(|byte| **byte == b'\n').count();
            (earlier + count as u64, why)
        });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Nothing here can be left half done.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits until everything is printed, for at most this long in total.
pub(crate) fn finish(limit: Duration) {
    let deadline = Instant::now() + limit;
    STDOUT.finish(deadline);
    STDERR.finish(deadline);
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Held by the tests' reader until it wants to read.
    static READER: Mutex<()> = Mutex::new(());
    static READ: AtomicUsize = AtomicUsize::new(0);

    #[test]
    fn after_a_full_disk_a_notice_counts_the_missing_lines() {
        /// The disk's contents and capacity.
        static DISK: Mutex<(String, usize)> = Mutex::new((String::new(), 0));
        static FILE: Printer = Printer::new(|text| {
            let (written, size) = &mut *DISK.lock().unwrap();
            let count = text.len().min(*size - written.len());
            written.push_str(std::str::from_utf8(&text[..count]).unwrap());
            match count {
                0 => Err(Errno::NOSPC),
                count => Ok(count),
            }
        });
        let print = |text: &str, size: usize| {
            DISK.lock().unwrap().1 = size;
            FILE.print(text);
            FILE.finish(Instant::now() + Duration::from_secs(60));
            DISK.lock().unwrap().0.clone()
        };
        FILE.mark_gaps(|count, why| format!("{count} missing: {}\n", why.raw_os_error()));
        assert_eq!(print("one\ntwo\nthree\n", 6), "one\ntw");
        // The end of the torn line fits, and a part of the notice.
        assert_eq!(print("four\n", 9), "one\ntw\n2 ");
        let whole = "one\ntw\n2 \n3 missing: 28\nfive\nsix\n";
        assert_eq!(print("five\nsix\n", 100), whole);
        assert_eq!(print("seven\n", 100), [whole, "seven\n"].concat());
    }

    #[test]
    fn an_unread_output_fills_its_queue_and_then_refuses_without_blocking() {
        static PIPE: Printer = Printer::new(|text| {
            let _reading = READER.lock();
            READ.fetch_add(text.len(), Ordering::Relaxed);
            Ok(text.len())
        });
        let line = "x".repeat(WAITING / 8 - 1) + "\n";
        let paused = READER.lock().unwrap();
        let mut taken = 0;
        while PIPE.print(&line) {
            taken += line.len();
        }
        // The lines that the thread is writing do not count as queued.
        assert!((WAITING..=2 * WAITING).contains(&taken), "{taken}");
        PIPE.finish(Instant::now());
        drop(paused);
        PIPE.finish(Instant::now() + Duration::from_secs(60));
        assert_eq!(READ.load(Ordering::Relaxed), taken);
        assert!(PIPE.print(&line));
    }
}
