//! Streams and monitors: records that a connection sends without a request for each.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::sync::{Mutex, broadcast, oneshot};
use tokio::task::spawn_blocking;
use zeroize::Zeroizing;

use super::pending::Pending;
use super::redaction::redact;
use crate::handler::EventFilter;
use crate::handler::event::{AgentEvent, Loss};
use crate::monitoring::log::{Level, Line};
use crate::rpc::codec::{Bytes, Encode};
use crate::rpc::protocol::{
    LogRecord, LossRecord, Member, MemberEventRecord, QueryEventRecord, UserEventRecord, response,
};
use crate::rpc::stream::Sink;
use crate::text;

/// How long a write to a client may make no progress.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Bytes of event records that are collected for one write.
const MAX_WRITE_BYTES: usize = 64 * 1024;

/// The number of members above which an event's record is encoded on another thread.
const MANY: usize = 100;

/// The sending side of a connection, shared by its commands and its subscriptions. Messages are
/// written whole.
#[derive(Debug, Clone)]
pub(super) struct Output {
    half: Arc<Mutex<Sink>>,
    hides_secrets: Arc<AtomicBool>,
}

impl Output {
    pub(super) fn new(half: Sink) -> Self {
        Self {
            half: Arc::new(Mutex::new(half)),
            hides_secrets: Arc::default(),
        }
    }

    /// Decides whether secrets are hidden even in data, such as tags, values and payloads. A client that may
    /// write gets those unchanged, because it may write them back.
    pub(super) fn hide_secrets(&self, hides: bool) {
        self.hides_secrets.store(hides, Ordering::Relaxed);
    }

    /// Sends a response or a record. After an error, and also if the future is dropped midway,
    /// the connection cannot be used any more.
    pub(super) async fn send(
        &self,
        seq: u64,
        error: &str,
        body: Option<&(dyn Encode + Sync)>,
    ) -> io::Result<()> {
        let bytes = response(seq, error, body.map(|body| body as &dyn Encode));
        // The response may list keys, so it is wiped after the write.
        self.write(&Zeroizing::new(bytes)).await
    }

    /// As [`send`](Self::send), for bytes that [`response`] has encoded.
    pub(super) async fn write(&self, messages: &[u8]) -> io::Result<()> {
        let messages = if self.hides_secrets.load(Ordering::Relaxed) {
            redact(messages)
        } else {
            Cow::Borrowed(messages)
        };
        let mut rest = &*messages;
        let mut half = self.half.lock().await;
        while !rest.is_empty() {
            let written = tokio::time::timeout(WRITE_TIMEOUT, half.write(rest)).await??;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            rest = &rest[written..];
        }
        Ok(())
    }

    /// Closes the sending side of the connection.
    pub(super) async fn close(&self) -> io::Result<()> {
        self.half.lock().await.shutdown().await
    }
}

/// Sends the events that pass the filter until `stop` fires. Queries among them become pending.
pub(super) async fn stream(
    seq: u64,
    filters: Vec<EventFilter>,
    events: broadcast::Receiver<Arc<AgentEvent>>,
    pending: Pending,
    output: Output,
    mut stop: oneshot::Receiver<()>,
) -> io::Result<()> {
    let mut events = Feed::new(events, "event");
    let mut unwritten = Vec::new();
    loop {
        // Records that are ready together share a write.
        if events.records.is_empty() || unwritten.len() >= MAX_WRITE_BYTES {
            output.write(&std::mem::take(&mut unwritten)).await?;
        }
        let Some(event) = events.next(&mut stop).await else {
            return output.write(&unwritten).await;
        };
        if let count @ 1.. = std::mem::take(&mut events.skipped)
            && filters.contains(&EventFilter::Loss)
        {
            unwritten.extend(loss_record(seq, &Loss::Lagged(count)));
        }
        if !filters.iter().any(|filter| filter.passes(&event)) {
            continue;
        }
        match &*event {
            AgentEvent::Member { kind, members } => {
                let kind = kind.to_string();
                let members = members.clone();
                let many = members.len() > MANY;
                let write = move || {
                    let record = MemberEventRecord {
                        event: kind,
                        members: members.iter().map(Member::from).collect(),
                    };
                    response(seq, "", Some(&record))
                };
                let record = match many {
                    true => spawn_blocking(write).await.map_err(io::Error::other)?,
                    false => write(),
                };
                unwritten.extend(record);
            }
            AgentEvent::Loss(loss) => unwritten.extend(loss_record(seq, loss)),
            AgentEvent::Query(query, _) => {
                let record = QueryEventRecord {
                    event: event.kind().to_owned(),
                    id: pending.add(query),
                    ltime: query.key.ltime.get(),
                    name: query.name.to_string(),
                    payload: carried(&query.payload),
                };
                unwritten.extend(response(seq, "", Some(&record)));
            }
            AgentEvent::User(user, _) => {
                let record = UserEventRecord {
                    event: event.kind().to_owned(),
                    ltime: user.ltime.get(),
                    name: user.name.to_string(),
                    payload: carried(&user.payload),
                    coalesce: user.coalesce,
                };
                unwritten.extend(response(seq, "", Some(&record)));
            }
        }
    }
}

fn loss_record(seq: u64, loss: &Loss) -> Vec<u8> {
    let (reason, count, from, until) = match loss {
        Loss::Missed(times) => ("missed", 0, times.start.get(), times.end.get()),
        Loss::Lagged(count) => ("lagged", *count, 0, 0),
    };
    let record = LossRecord {
        event: "loss".to_owned(),
        reason: reason.to_owned(),
        count,
        from,
        until,
    };
    response(seq, "", Some(&record))
}

/// A payload, if it is not empty.
fn carried(payload: &[u8]) -> Option<Bytes> {
    (!payload.is_empty()).then(|| Bytes(payload.to_vec()))
}

/// Sends the retained log lines and then new ones, from `level` up, until `stop` fires.
pub(super) async fn monitor(
    seq: u64,
    level: Level,
    (kept, lines): (Vec<Line>, broadcast::Receiver<Line>),
    output: Output,
    mut stop: oneshot::Receiver<()>,
) -> io::Result<()> {
    let send = async |line: Line| {
        if line.level < level {
            return Ok(());
        }
        let record = LogRecord {
            log: line.text.to_string(),
        };
        output.send(seq, "", Some(&record)).await
    };
    for line in kept {
        send(line).await?;
    }
    let mut lines = Feed::new(lines, "log");
    while let Some(line) = lines.next(&mut stop).await {
        send(line).await?;
    }
    Ok(())
}

/// Records on their way to a client, the oldest of which are lost if it is slow.
struct Feed<T> {
    records: broadcast::Receiver<T>,
    what: &'static str,
    /// Records that were lost since this was last logged.
    lost: u64,
    /// Records that were lost since the client last had a report.
    skipped: u64,
}

impl<T> Feed<T> {
    fn new(records: broadcast::Receiver<T>, what: &'static str) -> Self {
        Self {
            records,
            what,
            lost: 0,
            skipped: 0,
        }
    }

    /// Returns the next record, or `None` when `stop` fires or the source has ended.
    async fn next(&mut self, stop: &mut oneshot::Receiver<()>) -> Option<T>
    where
        T: Clone,
    {
        loop {
            // This waits until the backlog is empty, because the client may be streaming the log, which
            // each report lengthens.
            if self.records.is_empty() {
                self.tell();
            }
            let received = tokio::select! {
                received = self.records.recv() => received,
                _ = &mut *stop => return None,
            };
            match received {
                Ok(record) => return Some(record),
                Err(broadcast::error::RecvError::Closed) => return None,
                Err(broadcast::error::RecvError::Lagged(lost)) => {
                    self.lost += lost;
                    self.skipped += lost;
                }
            }
        }
    }

    fn tell(&mut self) {
        let lost = std::mem::take(&mut self.lost);
        let what = self.what;
        if lost > 0 {
            let lost = text::count(lost, &format!("{what} record"));
            tracing::warn!(target: "agent.ipc", "Dropped {lost} for a slow client");
        }
    }
}

impl<T> Drop for Feed<T> {
    fn drop(&mut self) {
        self.tell();
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::monitoring::log::{Format, KEPT, Log};
    use crate::rpc::codec::Decode;
    use crate::rpc::frame::{FrameReader, Limits};
    use crate::rpc::protocol::ResponseHeader;

    #[tokio::test]
    async fn a_slow_client_loses_the_oldest_records_and_gets_the_rest() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap());
        let (client, server) = (client.await.unwrap(), listener.accept().await.unwrap().0);
        let (lines, receiver) = broadcast::channel(4);
        for n in 0..10 {
            lines
                .send(Line::plain(Level::Info, &format!("line {n}")))
                .unwrap();
        }
        drop(lines);
        let (_stop, stopped) = oneshot::channel();
        let output = Output::new(Box::new(server.into_split().1));
        let kept = Vec::new();
        monitor(7, Level::Info, (kept, receiver), output, stopped)
            .await
            .unwrap();
        let mut frames = FrameReader::new(client, Limits::RESPONSE);
        let mut received = Vec::new();
        loop {
            match frames.buffered().unwrap() {
                Some(value) if received.len() % 2 == 0 => {
                    assert_eq!(ResponseHeader::decode(value).unwrap().seq, 7);
                    received.push(String::new());
                }
                Some(value) => received.push(LogRecord::decode(value).unwrap().log),
                None if !frames.fill().await.unwrap() => break,
                None => {}
            }
        }
        received.retain(|text| !text.is_empty());
        assert_eq!(received, ["line 6", "line 7", "line 8", "line 9"]);
    }

    #[tokio::test]
    async fn only_a_stream_that_asks_gets_loss_reports() {
        for (filter, expected) in [
            ("*", &[][..]),
            ("user,loss", &[("lagged", 3), ("missed", 0)]),
        ] {
            let (events, receiver) = broadcast::channel(1);
            for _ in 0..4 {
                let times = serf_core::LamportTime::new(5)..serf_core::LamportTime::new(7);
                events
                    .send(Arc::new(AgentEvent::Loss(Loss::Missed(times))))
                    .unwrap();
            }
            drop(events);
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let client = TcpStream::connect(listener.local_addr().unwrap())
                .await
                .unwrap();
            let output = Output::new(Box::new(listener.accept().await.unwrap().0.into_split().1));
            let (_stop, stopped) = oneshot::channel();
            let filters = EventFilter::parse_stream_list(filter).unwrap();
            stream(7, filters, receiver, Pending::default(), output, stopped)
                .await
                .unwrap();
            let mut frames = FrameReader::new(client, Limits::RESPONSE);
            while frames.fill().await.unwrap() {}
            // Each record follows a header.
            let values = std::iter::from_fn(|| frames.buffered().unwrap())
                .skip(1)
                .step_by(2);
            let records: Vec<_> = values.map(|it| LossRecord::decode(it).unwrap()).collect();
            let found: Vec<_> = records.iter().map(|it| (&*it.reason, it.count)).collect();
            assert_eq!(found, expected);
        }
    }

    #[tokio::test]
    async fn a_slow_monitor_gets_one_loss_report_and_continues() {
        let log = Log::new(Level::Err, Format::Text, None);
        let _recording = log.install_here();
        // With a single dispatcher, `tracing` lets the first thread to reach a call site disable it.
        let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::default());
        let (_, lines) = log.subscribe();
        let mut feed = Feed::new(lines, "log");
        for n in 0..KEPT + 100 {
            log.record(Level::Info, "agent", &n.to_string());
        }
        let (_stop, mut stopped) = oneshot::channel();
        let mut ends = Vec::new();
        let reading = async {
            while ends.len() <= KEPT {
                let line: Line = feed.next(&mut stopped).await.unwrap();
                ends.push(line.text.rsplit_once(": ").unwrap().1.to_owned());
            }
        };
        let patience = Duration::from_secs(60);
        tokio::time::timeout(patience, reading).await.unwrap();
        assert_eq!(ends[0], "100");
        let told = "Dropped 100 log records for a slow client";
        assert_eq!(ends[KEPT], told);
    }
}
