//! Measures the CPU time of one service on `serf-sim-runtime` and on turmoil: `cost NODES [turmoil]`.
//!
//! For two minutes, each node runs an axum server, and once a second makes a request to a random member, on a new
//! connection. Only the sockets differ between the two runs.

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use axum::serve::Listener;
use hyper::{Method, StatusCode};
use rustix::time::{ClockId, clock_gettime};
use serf_services::http;
use serf_sim_runtime::{Handle, JoinOptions, Options, Result, Simulation, Stopped, Trial};
use serf_turmoil::turmoil;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{interval, sleep, timeout};

const PORT: u16 = 8080;
const SECOND: Duration = Duration::from_secs(1);

type Responses = Rc<Cell<u64>>;

async fn service<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    node: &Handle,
    listener: impl Listener<Addr = SocketAddr>,
    connect: impl AsyncFn(SocketAddr) -> io::Result<S>,
    responses: &Responses,
) -> Result {
    let routes = Router::new().route("/", get(async || "hello"));
    tokio::spawn(axum::serve(listener, routes).into_future());
    node.join_with(&["node-0"], JoinOptions::new().retry(SECOND))
        .await?;
    let view = node.view().await?;
    sleep(Duration::from_millis(node.random() % 1_000)).await;
    let mut clock = interval(SECOND);
    loop {
        clock.tick().await;
        let peer = view
            .owners(node.random().to_le_bytes(), 1)
            .pop()
            .ok_or("no member")?;
        let exchange = async {
            let stream = connect((peer.addr().ip(), PORT).into()).await?;
            http::request(stream, Method::GET, "/", String::new()).await
        };
        if let Ok(Ok((StatusCode::OK, _))) = timeout(SECOND, exchange).await {
            responses.update(|count| count + 1);
        }
    }
}

fn simulate(nodes: usize, responses: Responses) -> Result {
    use serf_io::net::{TcpListener, TcpStream};

    let scenario = format!("lasts = '2m'\ncluster = {{ nodes = {nodes}, cold = true }}");
    let run = async move |node: &Handle| {
        let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
        service(node, listener, TcpStream::connect, &responses).await
    };
    let simulation = Simulation::new(async |node| Ok::<_, Stopped>(node), run).on_tokio();
    simulation.run(&Trial::parse(&scenario)?, 1)?;
    Ok(())
}

struct TurmoilListener(turmoil::net::TcpListener);

impl Listener for TurmoilListener {
    type Io = turmoil::net::TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        self.0.accept().await.expect("the listener is open")
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

fn run_on_turmoil(nodes: usize, responses: Responses) -> Result {
    use turmoil::net::{TcpListener, TcpStream};

    let mut sim = serf_turmoil::builder(1).build();
    for name in (0..nodes).map(|node| format!("node-{node}")) {
        let (options, responses) = (Options::new(&name), Rc::clone(&responses));
        sim.host(name, move || {
            let (options, responses) = (options.clone(), Rc::clone(&responses));
            async move {
                let node = serf_turmoil::bind(options).await?;
                let listener = TurmoilListener(TcpListener::bind(("0.0.0.0", PORT)).await?);
                service(&node, listener, TcpStream::connect, &responses).await
            }
        });
    }
    serf_turmoil::run_for(&mut sim, 120 * SECOND)
}

fn measure(what: &str, nodes: usize, run: fn(usize, Responses) -> Result) -> Result {
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let responses = Responses::default();
    let before = cpu_time()?;
    run(nodes, Rc::clone(&responses))?;
    let took = cpu_time()? - before;
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    println!(
        "{what}, {nodes} nodes: {took:.2?} of CPU time, {} responses, peak memory so far {}",
        responses.get(),
        peak.unwrap_or("unknown").trim()
    );
    Ok(())
}

fn main() -> Result {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let (nodes, compares) = match &arguments[..] {
        [nodes] => (nodes.parse()?, false),
        [nodes, other] if other == "turmoil" => (nodes.parse()?, true),
        _ => return Err("expected: NODES [turmoil]".into()),
    };
    measure("serf-sim-runtime", nodes, simulate)?;
    if compares {
        measure("turmoil", nodes, run_on_turmoil)?;
    }
    Ok(())
}
