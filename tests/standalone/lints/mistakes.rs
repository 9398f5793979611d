//! One use of everything that `runtime-sim/lints/clippy.toml` forbids. `run` checks that clippy flags each.

use std::future::ready;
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

pub struct State {
    pub map: std::collections::HashMap<u8, u8>,
    pub set: std::collections::HashSet<u8>,
    pub hasher: std::hash::RandomState,
    pub stream: std::net::TcpStream,
    pub listener: std::net::TcpListener,
    pub socket: std::net::UdpSocket,
}
