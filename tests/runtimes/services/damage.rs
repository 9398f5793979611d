//! The default faults find the common mistakes with files, and let a service without them pass.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;

use futures_lite::future::zip;
use serf_io::fs::{self, File};
use serf_io::net::{TcpListener, TcpStream};
use serf_sim_runtime::{
    FaultKind, Handle, JoinOptions, Result, Simulation, Sweep, SweepError, Trial, faults_of,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::{MILLISECOND, SECOND, assert_mentions, service};

/// The records that the writer sends, which take it about as long as the faults last.
const ROUNDS: u32 = 120;

/// Draws all faults but those that take a disk away.
fn faults(seed: u64) -> Trial {
    let mut kinds = FaultKind::ALL.to_vec();
    kinds.retain(|kind| !matches!(kind, FaultKind::LostDisk | FaultKind::Leave));
    faults_of(&kinds, seed, 3, 60 * SECOND)
}

async fn join(node: &Handle) -> Result {
    let options = JoinOptions::new().retry(SECOND);
    node.join_with(&["node-0", "node-1"], options).await?;
    Ok(())
}

#[test]
fn a_state_file_that_is_overwritten_in_place_is_destroyed() {
    let overwriting = || {
        service(async |node| {
            if let Ok(text) = fs::read_to_string("term").await {
                assert_eq!(text.len(), 8, "the state is destroyed");
            }
            loop {
                sleep(SECOND + MILLISECOND * (node.random() % 500) as u32).await;
                let mut file = File::create("term").await?;
                file.write_all(b"12345678").await?;
                file.flush().await?;
                file.sync_all().await?;
            }
        })
    };
    for kind in [FaultKind::Crash, FaultKind::PowerLoss] {
        let faults = |seed| faults_of(&[kind], seed, 3, 20 * SECOND);
        let error = Sweep::new(0..30).run(faults, overwriting).unwrap_err();
        let parts = ["is destroyed", "Shrunk to 1 of", "called open \"term\""];
        assert_mentions(&error.to_string(), &parts);
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    AppendsToTornLine,
    SyncsWithoutFlush,
    RepeatsFailedSync,
}

/// A replica: a file with one number on each line.
struct Log {
    file: File,
    /// The length of its complete lines.
    len: u64,
    records: BTreeSet<u64>,
    bug: Option<Bug>,
}

fn line_of(record: u64) -> String {
    format!("<{record:020}>\n")
}

impl Log {
    async fn open(bug: Option<Bug>) -> io::Result<Self> {
        let file = File::options()
            .append(true)
            .create(true)
            .open("log")
            .await?;
        let text = fs::read_to_string("log").await?;
        let parse = |line: &str| {
            let record = line.get(1..21)?.parse().ok()?;
            (line_of(record) == line).then_some(record)
        };
        let len = match bug {
            Some(Bug::AppendsToTornLine) => text.len(),
            _ => text.rfind('\n').map_or(0, |end| end + 1),
        };
        Ok(Self {
            file,
            len: len as u64,
            records: text.split_inclusive('\n').filter_map(parse).collect(),
            bug,
        })
    }

    async fn append(&mut self, record: u64) -> io::Result<()> {
        let line = line_of(record);
        self.file.set_len(self.len).await?;
        self.file.write_all(line.as_bytes()).await?;
        if self.bug != Some(Bug::SyncsWithoutFlush) {
            self.file.flush().await?;
        }
        match self.file.sync_all().await {
            Err(_) if self.bug == Some(Bug::RepeatsFailedSync) => self.file.sync_all().await?,
            result => result?,
        }
        self.len += line.len() as u64;
        self.records.insert(record);
        Ok(())
    }
}

/// A node, and the records that its replica has.
type Replica = (Handle, RefCell<BTreeSet<u64>>);

async fn serve(records: &RefCell<BTreeSet<u64>>, bug: Option<Bug>) -> io::Result<()> {
    let mut log = Log::open(bug).await?;
    records.replace(std::mem::take(&mut log.records));
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        if let Ok((mut stream, _)) = listener.accept().await
            && let Ok(Ok(record)) = timeout(SECOND, stream.read_u64()).await
            && log.append(record).await.is_ok()
        {
            records.borrow_mut().append(&mut log.records);
            let _ = stream.write_u8(1).await;
        }
    }
}

async fn store_at(node: &str, record: u64) -> bool {
    let exchange = async {
        let mut stream = TcpStream::connect((node, 80)).await?;
        stream.write_u64(record).await?;
        stream.read_u8().await
    };
    matches!(timeout(SECOND, exchange).await, Ok(Ok(_)))
}

/// Stores a record at all three replicas: at once, or at its own first, as a primary does.
async fn store(record: u64, is_primary: bool) -> bool {
    let own = store_at("node-0", record);
    let others = zip(store_at("node-1", record), store_at("node-2", record));
    if is_primary {
        own.await && others.await == (true, true)
    } else {
        zip(own, others).await == (true, (true, true))
    }
}

/// Node 0 writes. A record that all replicas have confirmed must remain at one of them.
fn replicated(bug: Option<Bug>, is_primary: bool) -> Simulation<Replica> {
    let confirmed = Rc::new(RefCell::new(Vec::new()));
    let of_writer = Rc::clone(&confirmed);
    let rounds = Cell::new(0);
    let start = async |node| -> Result<Replica> { Ok((node, RefCell::default())) };
    let run = async move |(node, records): &Replica| -> Result {
        let write = async {
            join(node).await?;
            while node.name() == "node-0" && rounds.replace(rounds.get() + 1) < ROUNDS {
                let record = node.random();
                if store(record, is_primary).await {
                    of_writer.borrow_mut().push(record);
                }
                sleep(500 * MILLISECOND).await;
            }
            Ok(())
        };
        let (served, written) = zip(serve(records, bug), write).await;
        served?;
        written
    };
    let simulation = Simulation::new(start, run).on_tokio();
    let simulation = simulation.timer_slack(128 * MILLISECOND);
    simulation.after_healing(async move |cluster| {
        for record in confirmed.take() {
            if !cluster
                .iter()
                .any(|(_, (_, it))| it.borrow().contains(&record))
            {
                return Err("a confirmed record is lost".into());
            }
        }
        Ok(())
    })
}

fn sweep(bug: Bug, is_primary: bool) -> Result<(), SweepError> {
    let sweep = Sweep::new(0..30).shrink_runs(0);
    sweep.run(faults, || replicated(Some(bug), is_primary))
}

#[test]
fn a_correct_log_keeps_its_records() -> Result<(), SweepError> {
    Sweep::new(0..10).run(faults, || replicated(None, false))
}

#[test]
fn an_append_to_a_torn_line_loses_a_record_at_all_replicas() {
    for is_primary in [false, true] {
        let error = sweep(Bug::AppendsToTornLine, is_primary).unwrap_err();
        let parts = ["record is lost", "lost with its power bytes of \"/log\""];
        assert_mentions(&error.to_string(), &parts);
    }
}

#[test]
fn a_failed_write_that_a_sync_hides_loses_a_record_at_all_replicas() {
    for is_primary in [false, true] {
        let error = sweep(Bug::SyncsWithoutFlush, is_primary).unwrap_err();
        assert_mentions(&error.to_string(), &["record is lost", "the disk was full"]);
    }
}

#[test]
fn a_failed_sync_that_a_later_one_hides_loses_a_record_at_all_replicas() {
    for is_primary in [false, true] {
        let error = sweep(Bug::RepeatsFailedSync, is_primary).unwrap_err();
        assert_mentions(
            &error.to_string(),
            &["record is lost", "Input/output error"],
        );
    }
}
