//! A simulated server of limited capacity under a given load, for a test and a benchmark.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serf_sim_runtime::{
    Event, EventFilter, Handle, RequestError, Result, Simulation, Stopped, StreamFailure, Trial,
};

/// One server that handles one request at a time, and its clients.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    /// How long a request takes the handler.
    pub work: Duration,
    /// The timeout of each call.
    pub timeout: Duration,
    /// The number of nodes that call.
    pub clients: u32,
    /// The calls that begin before this many seconds are not counted.
    pub warm_up: u64,
    /// For how many seconds calls are counted.
    pub counted: u64,
}

/// How the counted calls have ended, each as a share of the server's capacity.
#[derive(Debug, Clone, Copy, Default)]
pub struct Calls {
    /// They got their reply.
    pub succeeded: f64,
    /// They were refused.
    pub refused: f64,
    /// They ended otherwise.
    pub failed: f64,
}

impl Setup {
    /// Runs the simulation. `load` returns the offered load in each second, as a multiple of the capacity.
    #[must_use]
    pub fn run(self, load: impl Fn(u64) -> f64 + Copy + 'static) -> Calls {
        let calls = Arc::new(Mutex::new(Calls::default()));
        let counts = Arc::clone(&calls);
        let run = async move |node: &Handle| match node.name().as_str() {
            "node-0" => self.serve(node).await,
            _ => self.call(node, load, &counts).await,
        };
        let lasts = self.warm_up + self.counted + self.timeout.as_secs() + 1;
        let nodes = self.clients + 1;
        let scenario =
            format!("lasts = \"{lasts}s\"\ncluster = {{ nodes = {nodes}, joined = true }}");
        let simulation = Simulation::new(async |node| Ok::<_, Stopped>(node), run);
        simulation
            .run(&Trial::parse(&scenario).unwrap(), 0)
            .unwrap();
        *calls.lock().unwrap()
    }

    async fn serve(self, node: &Handle) -> Result {
        let mut requests = node.subscribe([EventFilter::Requests]);
        while let Some(Ok(Event::Request(request))) = requests.next().await {
            node.sleep(self.work).await?;
            node.reply(&request, b"done").await?;
        }
        Ok(())
    }

    /// Calls at random intervals, however many calls are pending.
    async fn call(
        self,
        node: &Handle,
        load: impl Fn(u64) -> f64,
        calls: &Arc<Mutex<Calls>>,
    ) -> Result {
        let share = self.work.as_secs_f64() / self.counted as f64;
        loop {
            let second = node.uptime().as_secs();
            // The load lasts until the counted calls have ended. Otherwise they would have the server to themselves.
            let end = self.warm_up + self.counted;
            if node.uptime() >= Duration::from_secs(end) + self.timeout {
                return Ok(());
            }
            let is_counted = (self.warm_up..end).contains(&second);
            let weight = if is_counted { share } else { 0.0 };
            let (caller, calls) = (node.clone(), Arc::clone(calls));
            node.spawn(async move {
                let reply = caller.request("node-0", b"work", self.timeout).await;
                let mut calls = calls.lock().unwrap();
                match reply {
                    Ok(_) => calls.succeeded += weight,
                    Err(RequestError::Unanswered(StreamFailure::QueueFull)) => {
                        calls.refused += weight;
                    }
                    Err(_) => calls.failed += weight,
                }
            });
            let mean = (self.work * self.clients).div_f64(load(second));
            let jitter = (node.random() % 2_001) as f64 / 1_000.0;
            node.sleep(mean.mul_f64(jitter)).await?;
        }
    }
}
