//! A seed repeats every packet, event, result and file of a run, without a socket or a thread.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs, thread};

use async_channel::Sender;
use futures_lite::future::or;
use serf_turmoil::files::save_keyring;
use serf_turmoil::turmoil::net::{TcpListener, TcpStream};
use serf_turmoil::turmoil::{self, Datagram, Protocol, Result, Segment};
use serf_turmoil::{
    Event, Events, Handle, JournalLimits, Key, KeyOperation, Keyring, Options, QueryParams,
    StateScope, StateWrites,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use xxhash_rust::xxh3::xxh3_64;

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const ECHO_PORT: u16 = 7;

/// The variable that tells the child process where to write its trace.
const TRACE_FILE: &str = "SERF_TEST_TRACE";

/// One instance of a service that uses every feature, and a TCP protocol of its own.
#[derive(Clone)]
struct Instance {
    node: Handle,
    trace: Sender<String>,
}

impl Instance {
    async fn run(name: &str, dir: PathBuf, trace: Sender<String>) -> Result {
        let file = |suffix| dir.join(format!("{name}.{suffix}"));
        let options = Options::new(name)
            .keyring_file(file("keyring"))
            .snapshot(file("snapshot"))
            .record(file("journal"), JournalLimits::default());
        let (node, events) = serf_turmoil::bind_with_events(options).await?;
        node.join_retrying(&NAMES, Duration::from_secs(1)).await?;
        let instance = Self { node, trace };
        or(instance.listen(events), or(instance.work(), echo())).await
    }

    fn log(&self, what: &str, value: impl Debug) {
        let (now, name) = (turmoil::since_epoch(), self.node.name());
        let line = format!("{now:?} {name} {what}: {value:?}");
        self.trace.try_send(line).unwrap();
    }

    async fn listen(&self, mut events: Events) -> Result {
        while let Some(event) = events.next().await {
            self.log("event", &event);
            if let Ok(Event::Query(query)) = event {
                self.log("respond", self.node.respond(query.key, b"here").await);
            }
        }
        Ok(())
    }

    async fn work(&self) -> Result {
        let node = &self.node;
        for round in 0..=25 {
            let text = round.to_string();
            self.log("broadcast", node.user_event(&text, b"", false).await);
            let batch = StateWrites::new().set("round", text);
            self.log("write", node.write_state(StateScope::Both, batch).await);
            for member in node.view().await?.alive() {
                let instance = self.clone();
                spawn_local(async move {
                    // Too large for a datagram, so that a crash finds open streams.
                    let sent = instance.node.send(member.name(), &[round; 1500]).await;
                    instance.log("send", sent);
                    let called = timeout(Duration::from_secs(1), call(member.name())).await;
                    instance.log("call", matches!(called, Ok(Ok(_))));
                });
            }
            let mut answers = node.query("who", b"", QueryParams::default()).await?;
            self.log("answer", answers.next().await);
            if round == 3 {
                let install = KeyOperation::Install(Key::new(&[2; 32])?);
                self.log("keys", node.key_operation(install).await);
                self.log("reload", node.reload_keyring().await);
            }
            sleep(Duration::from_millis(500)).await;
        }
        self.log("stats", node.stats().await);
        self.log("leave", node.leave().await);
        Ok(())
    }
}

async fn echo() -> Result {
    let listener = TcpListener::bind(("0.0.0.0", ECHO_PORT)).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        spawn_local(async move {
            let byte = stream.read_u8().await?;
            stream.write_u8(byte).await
        });
    }
}

async fn call(host: &str) -> std::io::Result<u8> {
    let mut stream = TcpStream::connect((host, ECHO_PORT)).await?;
    stream.write_u8(1).await?;
    stream.read_u8().await
}

/// Runs a cluster through loss, a partition, crashes and restarts. Calls `on_step` after every tick.
fn trace(seed: u64, mut on_step: impl FnMut()) -> Result<String> {
    // The nodes sync their files hundreds of times, which is slow on a disk.
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
    let (trace, lines) = async_channel::unbounded();
    // A packet without latency would never be seen on its link.
    let mut sim = serf_turmoil::builder(seed)
        .min_message_latency(Duration::from_millis(1))
        .fail_rate(0.01)
        .build();
    for name in NAMES {
        let keyring = dir.path().join(format!("{name}.keyring"));
        save_keyring(&keyring, &Keyring::new(Key::new(&[1; 32])?))?;
        let (dir, trace) = (dir.path().to_owned(), trace.clone());
        sim.host(name, move || {
            Instance::run(name, dir.clone(), trace.clone())
        });
    }
    let mut crashes = 0;
    for step in 0..2000 {
        sim.step()?;
        on_step();
        let mut senders = Vec::new();
        sim.links(|links| {
            for packet in links.flatten() {
                let ((from, to), content) = (packet.pair(), packet.protocol());
                let hash = digest(content);
                senders.push(from.ip());
                trace
                    .try_send(format!("{step} {from} {to} {hash:x}"))
                    .unwrap();
            }
        });
        // Crash "b" at busy moments, when it has several streams open.
        let b = sim.lookup("b");
        let is_busy = senders.iter().filter(|ip| **ip == b).count() >= 4;
        if is_busy && crashes < 5 && step > 150 * (crashes + 1) {
            sim.bounce("b");
            crashes += 1;
        }
        match step {
            300 => NAMES.into_iter().for_each(|it| sim.partition(it, "e")),
            400 => sim.crash("c"),
            900 => NAMES.into_iter().for_each(|it| sim.repair(it, "e")),
            1000 => sim.bounce("c"),
            _ => {}
        }
    }
    assert_eq!(crashes, 5);
    let lines = std::iter::from_fn(|| lines.try_recv().ok());
    Ok(Vec::from_iter(lines.chain(file_hashes(dir.path())?)).join("\n"))
}

fn digest(packet: &Protocol) -> u64 {
    match packet {
        Protocol::Udp(Datagram(bytes)) | Protocol::Tcp(Segment::Data(_, bytes)) => xxh3_64(bytes),
        Protocol::Tcp(control) => xxh3_64(control.to_string().as_bytes()),
    }
}

fn file_hashes(dir: &Path) -> Result<Vec<String>> {
    let mut hashes = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let hash = xxh3_64(&fs::read(entry.path())?);
        hashes.push(format!("{:?} {hash:x}", entry.file_name()));
    }
    hashes.sort();
    Ok(hashes)
}

fn assert_same(one: &str, two: &str) {
    for (n, (one, two)) in one.lines().zip(two.lines()).enumerate() {
        assert_eq!(one, two, "line {n}");
    }
    assert_eq!(one.len(), two.len());
}

#[test]
fn a_seed_repeats_a_run_in_this_process_and_in_another() -> Result {
    let first = trace(1, || ())?;
    for words in [
        "kind: Failed",
        "kind: Leave",
        "KeyringChanged",
        "send: Ok",
        "send: Err",
        "call: true",
        "call: false",
        "b.snapshot.store",
        "b.journal.1",
    ] {
        assert!(first.contains(words), "the run should have {words:?}");
    }
    assert_same(&first, &trace(1, || ())?);

    let file = tempfile::NamedTempFile::new()?;
    let child = Command::new(env::current_exe()?)
        .args(["--ignored", "a_run_opens_no_socket_and_starts_no_thread"])
        .env(TRACE_FILE, file.path())
        .output()?;
    let said = String::from_utf8_lossy(&child.stdout);
    assert!(child.status.success(), "{said}");
    assert_same(&first, &fs::read_to_string(file.path())?);

    // Times differ with the epoch alone, so compare only the packets.
    let packets = |trace: &str| {
        let lines = trace.lines().filter(|line| line.contains(" 192.168."));
        let lines = lines.filter_map(|line| Some(line.rsplit_once(' ')?.0.to_owned()));
        lines.take(100).collect::<Vec<_>>()
    };
    assert_ne!(packets(&first), packets(&trace(2, || ())?));
    Ok(())
}

fn open_sockets() -> usize {
    let files = fs::read_dir("/proc/self/fd").unwrap();
    let targets = files.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
    targets
        .filter(|target| target.to_string_lossy().starts_with("socket:"))
        .count()
}

/// Starts a thread and returns its id. Ids count up, so they also reveal threads that have ended.
fn next_thread_id() -> u64 {
    let id = thread::spawn(|| format!("{:?}", thread::current().id()));
    let id = id.join().unwrap();
    id.trim_matches(|c: char| !c.is_numeric()).parse().unwrap()
}

#[test]
#[ignore = "the test above runs it in a process of its own"]
fn a_run_opens_no_socket_and_starts_no_thread() -> Result {
    let Some(file) = env::var_os(TRACE_FILE) else {
        return Ok(());
    };
    let (sockets, thread_id) = (open_sockets(), next_thread_id());
    let trace = trace(1, || assert_eq!(open_sockets(), sockets))?;
    assert_eq!(next_thread_id(), thread_id + 1);
    Ok(fs::write(file, trace)?)
}
