//! Measures the requests that one node answers with handlers on one executor and on two.
//!
//! ```text
//! cargo bench -p serf-tests --features glommio --bench cores
//! ```
//!
//! A handler takes 1 ms of CPU time, and the node shares the first executor with one. The client has a thread of its
//! own in the same process, so the machine must be idle. `--test` runs a quick smoke test.

#[cfg(target_os = "linux")]
fn main() {
    use std::time::Duration;

    use serf_tests::runtimes::{Compio, OneThread, Smol};

    let is_test = std::env::args().any(|arg| arg == "--test");
    let duration = Duration::from_millis(if is_test { 50 } else { 3_000 });
    println!("runtime  one executor  two executors  ratio  suspicions");
    sharded::compare::<OneThread>("tokio", duration);
    sharded::compare::<Smol>("smol", duration);
    sharded::compare::<Compio>("compio", duration);
    #[cfg(feature = "glommio")]
    if serf_tests::runtimes::glommio_runs() {
        sharded::compare::<serf_tests::runtimes::Glommio>("glommio", duration);
    }
}

#[cfg(not(target_os = "linux"))]
fn main() {}

#[cfg(target_os = "linux")]
#[allow(clippy::unwrap_used, reason = "a benchmark may fail by panicking")]
mod sharded {
    use std::sync::mpsc;
    use std::thread;
    use std::time::{Duration, Instant};

    use rustix::time::{ClockId, clock_gettime};
    use serf_runtime::{Config, Event, EventFilter, Events, Handle, Options, Sharing};
    use serf_tests::Executor;
    use serf_tests::runtimes::OneThread;
    use tokio::task::JoinSet;

    const WORK: Duration = Duration::from_millis(1);
    const CALLERS: usize = 64;
    const TIMEOUT: Duration = Duration::from_secs(5);

    pub(crate) fn compare<E: Executor>(name: &str, duration: Duration) {
        let [(one, first), (two, second)] = [1, 2].map(|cores| measure::<E>(cores, duration));
        let (ratio, suspicions) = (two / one, first + second);
        println!("{name:7} {one:11.0}/s {two:12.0}/s {ratio:6.2} {suspicions:11}");
    }

    /// Probes ten times as often as by default, so that a short run has many chances of a suspicion.
    fn options(name: &str) -> Options {
        Options::new(name).bind("127.0.0.1:0").config(Config {
            probe_interval: Duration::from_millis(100),
            probe_timeout: Duration::from_millis(50),
            ..Config::lan()
        })
    }

    /// Returns the replies per second, and the suspicions at both nodes.
    fn measure<E: Executor>(cores: usize, duration: Duration) -> (f64, u64) {
        thread::scope(|scope| {
            let (sender, started) = mpsc::channel();
            scope.spawn(move || {
                E::block_on(async {
                    let node = E::start(options("server")).await;
                    let sharing = Sharing::in_turn(cores);
                    let mut shares = node.subscribe_shared([EventFilter::Requests], sharing);
                    let own = shares.remove(0);
                    sender.send((node.clone(), shares)).unwrap();
                    serve(&node, own).await;
                });
            });
            let (server, shares) = started.recv().unwrap();
            for share in shares {
                let node = server.clone();
                scope.spawn(move || E::block_on(async { serve(&E::attach(&node), share).await }));
            }
            OneThread::block_on(call(&server, duration))
        })
    }

    async fn serve(node: &Handle, mut requests: Events) {
        while let Some(Ok(Event::Request(request))) = requests.next().await {
            let done = cpu_time() + WORK;
            while cpu_time() < done {}
            let _ = node.reply(&request, b"done").await;
        }
    }

    fn cpu_time() -> Duration {
        clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap()
    }

    /// Keeps the server busy for a time, and then shuts it down.
    async fn call(server: &Handle, duration: Duration) -> (f64, u64) {
        let client = OneThread::start(options("client")).await;
        client.join_addrs(&[server.bind_addr()]).await.unwrap();
        let start = Instant::now();
        let caller = |node: Handle| async move {
            let mut replies = 0;
            while start.elapsed() < duration {
                node.request("server", b"work", TIMEOUT).await.unwrap();
                replies += 1;
            }
            replies
        };
        let callers: JoinSet<u32> = (0..CALLERS).map(|_| caller(client.clone())).collect();
        let replies: u32 = callers.join_all().await.into_iter().sum();
        let rate = f64::from(replies) / start.elapsed().as_secs_f64();
        let mut suspicions = 0;
        for node in [&client, server] {
            suspicions += node.stats().await.unwrap().counters.suspicions;
        }
        server.shutdown().await;
        (rate, suspicions)
    }
}
