//! A node's files, written as the runtime writes them: its snapshot, its own keys, the cluster's
//! keys and its event cursors.

use std::sync::Arc;
use std::time::Duration;

use serf_core::snapshot::{EventCursors, Record, Recorder, Replay, State};
use serf_core::{ClusterState, Event, Instant, Node, NodeState, StateWrites, Status};

/// The interval at which the node's clocks are sampled.
const CLOCKS: Duration = Duration::from_millis(500);

/// The longest that a record stays buffered. A crash loses buffered records.
const FLUSH: Duration = Duration::from_millis(500);

/// A node's snapshot: the file's contents and the write buffer.
#[derive(Debug, Clone)]
pub(crate) struct Disk {
    file: String,
    /// The size above which the file is compacted.
    limit: usize,
    buffer: String,
    flushed: Instant,
    recorder: Recorder,
    clocks_at: Instant,
    /// Whether the node has left. Later events are a consequence of that, and are ignored.
    left: bool,
    own_state: Option<Arc<NodeState>>,
    cluster_state: Option<Arc<ClusterState>>,
    cursors: Option<EventCursors>,
    /// Whether a user event was delivered since the cursors were saved.
    delivered: bool,
    /// While this is set nothing is saved. Pending records wait for space, or for a crash.
    pub(crate) full: bool,
    /// Whether an application has its store here. The application keeps the contents.
    #[cfg(feature = "internal")]
    pub(crate) has_store: bool,
}

impl Disk {
    /// Returns the disk of a node that has never run.
    pub(crate) fn empty() -> Self {
        let state = State::new(false);
        Self {
            file: String::new(),
            limit: state.compaction_threshold() as usize,
            buffer: String::new(),
            flushed: Instant::ZERO,
            recorder: Recorder::new(&state),
            clocks_at: Instant::ZERO,
            left: false,
            own_state: None,
            cluster_state: None,
            cursors: None,
            delivered: false,
            full: false,
            #[cfg(feature = "internal")]
            has_store: false,
        }
    }

    /// Returns the disk of a node that has already been running.
    pub(crate) fn of(node: &Node) -> Self {
        let mut disk = Self::empty();
        let mut records = Vec::new();
        for member in node.members() {
            let name = member.name().clone();
            let addr = member.addr();
            match member.status() {
                Status::Failed => records.extend(Record::failure(name, addr)),
                Status::Left => {}
                _ => records.push(Record::Alive { name, addr }),
            }
        }
        disk.recorder.clocks(node, &mut records);
        records.push(Record::EventClock(node.event_time().before(1).get()));
        write(&mut disk.file, &records);
        disk.recorder = Recorder::new(&disk.read());
        disk
    }

    pub(crate) fn event(&mut self, event: &Event, now: Instant) {
        let mut records = Vec::new();
        self.recorder.event(event, &mut records);
        self.delivered |= matches!(event, Event::User(_));
        self.append(&records, now);
    }

    /// Called after the node has been drained.
    pub(crate) fn settled(&mut self, node: &Node, now: Instant) {
        if self.full {
            return;
        }
        let is_due = now.since(self.clocks_at) >= CLOCKS;
        // As in the runtime, the snapshot's event clock is never ahead of the cursors.
        if std::mem::take(&mut self.delivered) || is_due {
            self.cursors = self.recorder.cursors(node);
        }
        if is_due {
            self.clocks_at = now;
            self.save_key_values(node);
            self.save_clocks(node, now);
        }
    }

    fn save_clocks(&mut self, node: &Node, now: Instant) {
        let mut records = Vec::new();
        self.recorder.clocks(node, &mut records);
        self.append(&records, now);
    }

    /// Records the start of a graceful leave.
    pub(crate) fn leaves(&mut self, node: &Node, now: Instant) {
        self.save_clocks(node, now);
        self.append(&[Record::Leave], now);
        self.flush(now);
        self.left = true;
    }

    /// Writes what is pending, and the event cursors.
    pub(crate) fn close(&mut self, node: &Node, now: Instant) {
        self.save_clocks(node, now);
        self.end(true, now);
        if !self.full {
            self.save_key_values(node);
            self.cursors = self.recorder.cursors(node);
        }
    }

    /// Ends the process. A clean stop flushes the buffer, and a crash loses it.
    pub(crate) fn end(&mut self, in_order: bool, now: Instant) {
        if in_order || self.is_due(now) {
            self.flush(now);
        }
        self.buffer.clear();
    }

    /// Reads the snapshot at a restart.
    pub(crate) fn open(&mut self) -> State {
        let mut state = self.read();
        if let Some(cursors) = &self.cursors {
            let clock = cursors.event_clock().max(state.event_clock());
            state.apply(&Record::EventClock(clock));
        }
        self.recorder = Recorder::new(&state);
        self.left = false;
        state
    }

    pub(crate) fn save_key_values(&mut self, node: &Node) {
        self.own_state = node.own_state();
        self.cluster_state = node.cluster_state();
    }

    /// Restores a node from all files. Returns its own keys as writes, for the checks.
    pub(crate) fn restore(
        &self,
        node: &mut Node,
        snapshot: &State,
        now: Instant,
    ) -> Option<StateWrites> {
        if let Some(cluster) = &self.cluster_state {
            node.restore_cluster_state(cluster, now);
        }
        node.restore(snapshot);
        if let Some(cursors) = &self.cursors {
            node.restore_event_cursors(cursors);
        }
        let values = self.own_state.as_ref()?.durable();
        let own: NodeState = values
            .map(|(key, it)| (key.to_owned(), it.clone()))
            .collect();
        node.restore_state(&own, now).ok()?;
        Some(
            node.own_state()?
                .iter()
                .fold(StateWrites::new(), |writes, (key, it)| {
                    writes.set(key, it.text())
                }),
        )
    }

    pub(crate) fn append(&mut self, records: &[Record], now: Instant) {
        // The real writer would have flushed in the meantime.
        if self.is_due(now) && !self.buffer.is_empty() {
            let due = self.flushed + FLUSH;
            self.flush(due);
        }
        let clock = |record: &&Record| {
            matches!(
                record,
                Record::Clock(_) | Record::EventClock(_) | Record::QueryClock(_)
            )
        };
        let taken = records.iter().filter(|record| !self.left || clock(record));
        write(&mut self.buffer, taken);
        if self.is_due(now) && !self.buffer.is_empty() {
            self.flush(now);
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        now.since(self.flushed) > FLUSH
    }

    fn flush(&mut self, now: Instant) {
        if self.full {
            return;
        }
        self.flushed = now;
        self.file.push_str(&self.buffer);
        self.buffer.clear();
        if self.file.len() > self.limit {
            let state = self.read();
            self.file.clear();
            write(&mut self.file, &state.records().collect::<Vec<_>>());
            self.limit = state.compaction_threshold() as usize + self.file.len();
        }
    }

    fn read(&self) -> State {
        let mut replay = Replay::new(false);
        replay.feed(self.file.as_bytes());
        replay.finish().state
    }
}

fn write<'a>(out: &mut String, records: impl IntoIterator<Item = &'a Record>) {
    for record in records {
        let written = record.write_line(out);
        written.expect("writing to a `String` cannot fail");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(disk: &mut Disk, clock: u64, now: Instant) {
        disk.append(&[Record::EventClock(clock)], now);
    }

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    #[test]
    fn only_a_crash_loses_buffered_records() {
        for (in_order, ends_at, clock) in [(false, 1_300, 1), (false, 1_600, 3), (true, 1_300, 3)] {
            let mut disk = Disk::empty();
            // The last flush is long ago, so the first record is written immediately.
            record(&mut disk, 1, at(1_000));
            record(&mut disk, 2, at(1_100));
            record(&mut disk, 3, at(1_200));
            disk.end(in_order, at(ends_at));
            assert_eq!(disk.open().event_clock(), clock, "{in_order} {ends_at}");
        }
    }

    #[test]
    fn overdue_records_are_flushed_before_new_ones() {
        let mut disk = Disk::empty();
        record(&mut disk, 1, at(1_000));
        record(&mut disk, 2, at(1_100));
        record(&mut disk, 3, at(1_550));
        disk.end(false, at(1_551));
        assert_eq!(disk.open().event_clock(), 2);
    }

    #[test]
    fn a_full_disk_loses_its_backlog_only_in_a_crash() {
        for (is_freed, clock) in [(false, 1), (true, 2)] {
            let mut disk = Disk::empty();
            record(&mut disk, 1, at(1_000));
            disk.full = true;
            record(&mut disk, 2, at(5_000));
            disk.full = !is_freed;
            disk.end(true, at(9_000));
            assert_eq!(disk.open().event_clock(), clock);
        }
    }

    #[test]
    fn a_long_file_is_compacted() {
        let mut disk = Disk::empty();
        for time in 1..20_000 {
            record(&mut disk, time, at(time * 1_000));
        }
        assert!(disk.file.len() < 200_000, "{}", disk.file.len());
        assert_eq!(disk.open().event_clock(), 19_999);
    }
}
