//! One use of everything that the files of `runtime-sim/lints` forbid. `run` checks that clippy flags each.

use std::future::ready;
use std::net::ToSocketAddrs as _;
use std::time::{Duration, Instant, SystemTime};

use futures_lite::FutureExt as _;

pub async fn clocks_and_timers(time: Duration) {
    let now = tokio::time::Instant::now();
    let _ = now.elapsed();
    let _ = Instant::now().elapsed();
    let _ = SystemTime::now().elapsed();
    std::thread::sleep(time);
    smol::Timer::after(time).await;
    tokio::time::sleep(time).await;
    tokio::time::sleep_until(now).await;
    tokio::time::interval(time);
    tokio::time::interval_at(now, time);
    let _ = tokio::time::timeout(time, ready(())).await;
    let _ = tokio::time::timeout_at(now, ready(())).await;
}

pub fn calendars() {
    chrono::Utc::now();
    chrono::Local::now();
    time::OffsetDateTime::now_utc();
    let _ = time::OffsetDateTime::now_local();
    time::UtcDateTime::now();
    jiff::Timestamp::now();
    jiff::Zoned::now();
}

pub fn tasks(runtime: &tokio::runtime::Runtime) {
    std::thread::spawn(|| ());
    std::thread::scope(|_| ());
    let _ = std::thread::Builder::new().spawn(|| ());
    tokio::spawn(ready(()));
    tokio::task::spawn_local(ready(()));
    tokio::task::spawn_blocking(|| ());
    tokio::task::JoinSet::<()>::new();
    runtime.spawn(ready(()));
    runtime.handle().spawn(ready(()));
    smol::spawn(ready(())).detach();
    smol::unblock(|| ()).detach();
}

pub async fn randomness() {
    let _ = getrandom::fill(&mut []);
    rand::random::<u8>();
    rand::random_range(0..2);
    rand::random_bool(0.5);
    rand::rng();
    rand::thread_rng();
    uuid::Uuid::new_v4();
    uuid::Uuid::now_v7();
    fastrand::Rng::new();
    fastrand::u64(..);
    fastrand::u32(..);
    fastrand::usize(..);
    fastrand::f64();
    fastrand::bool();
    fastrand::shuffle(&mut [1, 2]);
    fastrand::choice([1, 2]);
    futures_lite::future::race(ready(()), ready(())).await;
    ready(()).race(ready(())).await;
}

pub async fn names_and_files(path: &str) {
    let _ = path.to_socket_addrs();
    let _ = std::fs::copy(path, path);
    let _ = std::fs::create_dir(path);
    let _ = std::fs::create_dir_all(path);
    let _ = std::fs::metadata(path);
    let _ = std::fs::read(path);
    let _ = std::fs::read_dir(path);
    let _ = std::fs::read_to_string(path);
    let _ = std::fs::remove_dir(path);
    let _ = std::fs::remove_dir_all(path);
    let _ = std::fs::remove_file(path);
    let _ = std::fs::rename(path, path);
    let _ = std::fs::write(path, path);
    let _ = tokio::fs::copy(path, path).await;
    let _ = tokio::fs::create_dir(path).await;
    let _ = tokio::fs::create_dir_all(path).await;
    let _ = tokio::fs::metadata(path).await;
    let _ = tokio::fs::read(path).await;
    let _ = tokio::fs::read_dir(path).await;
    let _ = tokio::fs::read_to_string(path).await;
    let _ = tokio::fs::remove_dir(path).await;
    let _ = tokio::fs::remove_dir_all(path).await;
    let _ = tokio::fs::remove_file(path).await;
    let _ = tokio::fs::rename(path, path).await;
    let _ = tokio::fs::write(path, path).await;
}

pub fn paths(path: &std::path::Path) {
    let _ = path.canonicalize();
    let _ = path.exists();
    let _ = path.is_dir();
    let _ = path.is_file();
    let _ = path.metadata();
    let _ = path.read_dir();
    let _ = path.try_exists();
}

pub fn exit() {
    std::process::exit(0);
}

pub struct State {
    pub map: std::collections::HashMap<u8, u8>,
    pub set: std::collections::HashSet<u8>,
    pub hasher: std::hash::RandomState,
    pub files: (std::fs::File, tokio::fs::File),
    pub options: (std::fs::OpenOptions, tokio::fs::OpenOptions),
    pub command: std::process::Command,
    pub stream: std::net::TcpStream,
    pub listener: std::net::TcpListener,
    pub socket: std::net::UdpSocket,
}
