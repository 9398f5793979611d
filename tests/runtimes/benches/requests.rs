//! Measures an echo over `Handle::request`, beside one over kept TCP connections.
//!
//! ```text
//! cargo bench -p serf-tests --bench requests
//! ```
//!
//! The client and the server each have one thread on loopback, and the CPU time covers both. Compare it only
//! within one run. `--test` runs a quick smoke test.

#[cfg(target_os = "linux")]
fn main() -> Result<(), echo::Error> {
    use std::time::Duration;

    let is_test = std::env::args().any(|arg| arg == "--test");
    let duration = Duration::from_millis(if is_test { 50 } else { 2_000 });
    echo::runtime()?.block_on(echo::print_table(duration))
}

#[cfg(not(target_os = "linux"))]
fn main() {}

#[cfg(target_os = "linux")]
mod echo {
    use std::net::SocketAddr;
    use std::time::{Duration, Instant};

    use rustix::time::{ClockId, clock_gettime};
    use serf_tokio::{Event, EventFilter, Handle, Options};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::runtime::{Builder, Runtime};
    use tokio::sync::oneshot;
    use tokio::task::JoinSet;

    pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

    const SIZES: [usize; 3] = [64, 4_096, 65_536];
    const IN_FLIGHT: [usize; 2] = [1, 64];
    const TIMEOUT: Duration = Duration::from_secs(5);

    pub(crate) fn runtime() -> std::io::Result<Runtime> {
        Builder::new_current_thread().enable_all().build()
    }

    pub(crate) async fn print_table(duration: Duration) -> Result<(), Error> {
        let (started, server) = oneshot::channel();
        let thread = std::thread::spawn(|| runtime()?.block_on(serve(started)));
        let (server, tcp) = server.await?;
        let client = serf_tokio::bind(Options::new("client").bind("127.0.0.1:0")).await?;
        client.join(&[server.bind_addr().to_string()]).await?;

        println!("bytes  in flight  CPU us  TCP's  ratio  datagrams  new connections");
        for size in SIZES {
            for in_flight in IN_FLIGHT {
                let before = traffic([&client, &server]).await?;
                let caller = |end| over_requests(client.clone(), size, end);
                let (count, ours) = measure(in_flight, duration, caller).await?;
                let after = traffic([&client, &server]).await?;
                let caller = |end| over_tcp(tcp, size, end);
                let (_, theirs) = measure(in_flight, duration, caller).await?;
                let ratio = ours / theirs;
                let datagrams = (after.datagrams - before.datagrams) as f64 / count;
                let dials = after.dials - before.dials;
                println!(
                    "{size:5} {in_flight:10} {ours:7.1} {theirs:6.1} {ratio:6.1} {datagrams:10.1} {dials:16}"
                );
            }
        }
        server.shutdown().await;
        thread.join().map_err(|_| "the server has panicked")?
    }

    /// Runs callers for a time. Returns the number of echoes, and the CPU microseconds of each.
    async fn measure<F>(
        callers: usize,
        duration: Duration,
        caller: impl Fn(Instant) -> F,
    ) -> Result<(f64, f64), Error>
    where
        F: Future<Output = Result<u32, Error>> + Send + 'static,
    {
        let before = cpu_micros();
        let end = Instant::now() + duration;
        let tasks: JoinSet<_> = (0..callers).map(|_| caller(end)).collect();
        let count: u32 = tasks.join_all().await.into_iter().sum::<Result<_, _>>()?;
        Ok((count.into(), (cpu_micros() - before) / f64::from(count)))
    }

    fn cpu_micros() -> f64 {
        let time = clock_gettime(ClockId::ProcessCPUTime);
        time.tv_sec as f64 * 1e6 + time.tv_nsec as f64 / 1e3
    }

    #[derive(Default)]
    struct Traffic {
        datagrams: u64,
        dials: u64,
    }

    async fn traffic(nodes: [&Handle; 2]) -> Result<Traffic, Error> {
        let mut total = Traffic::default();
        for node in nodes {
            let stats = node.stats().await?;
            total.datagrams += stats.counters.datagrams_sent;
            total.dials += stats.sockets.streams_dialled;
        }
        Ok(total)
    }

    async fn over_requests(node: Handle, size: usize, end: Instant) -> Result<u32, Error> {
        let payload = vec![7; size];
        let mut count = 0;
        while Instant::now() < end {
            assert_eq!(*node.request("server", &payload, TIMEOUT).await?, *payload);
            count += 1;
        }
        Ok(count)
    }

    async fn over_tcp(server: SocketAddr, size: usize, end: Instant) -> Result<u32, Error> {
        let mut stream = TcpStream::connect(server).await?;
        stream.set_nodelay(true)?;
        stream.write_u32(size as u32).await?;
        let payload = vec![7; size];
        let mut reply = vec![0; size];
        let mut count = 0;
        while Instant::now() < end {
            stream.write_all(&payload).await?;
            stream.read_exact(&mut reply).await?;
            assert_eq!(reply, payload);
            count += 1;
        }
        Ok(count)
    }

    /// Echoes requests and TCP streams until the node stops.
    async fn serve(started: oneshot::Sender<(Handle, SocketAddr)>) -> Result<(), Error> {
        let node = serf_tokio::bind(Options::new("server").bind("127.0.0.1:0")).await?;
        let mut requests = node.subscribe([EventFilter::Requests]);
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let _ = started.send((node.clone(), listener.local_addr()?));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(echo_stream(stream));
            }
        });
        while let Some(Ok(Event::Request(request))) = requests.next().await {
            node.reply(&request, &request.payload).await?;
        }
        Ok(())
    }

    /// Reads the size of the messages, and echoes each until the stream ends.
    async fn echo_stream(mut stream: TcpStream) -> std::io::Result<()> {
        stream.set_nodelay(true)?;
        let mut message = vec![0; stream.read_u32().await? as usize];
        loop {
            stream.read_exact(&mut message).await?;
            stream.write_all(&message).await?;
        }
    }
}
