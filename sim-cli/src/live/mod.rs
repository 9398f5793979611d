//! `serf-sim live`: an interactive view of a running cluster.
//!
//! The page polls for frames and sends commands, and the world advances only on request. `serve` is
//! the HTTP server, and `page.html`, `page.css` and `page.js` are the client.

mod serve;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_sim::scenario::{Frame, Live};

use crate::arguments::seed;
use crate::source::{Source, quoted};
use crate::{BadInput, Verdict};

/// Shows a running cluster in the browser and lets you inject faults
///
/// The page is served on a loopback address. It runs the same simulation as `run`, and shows the
/// command that reproduces it. Press Ctrl-C to stop.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// Override the scenario's seed
    #[arg(long, value_parser = seed, allow_negative_numbers = true)]
    seed: Option<u64>,
    /// Port to listen on; 0 picks a free one
    #[arg(long, default_value_t = 7947)]
    port: u16,
}

/// The maximum cluster size.
const MAX_NODES: usize = 2_000;

/// The maximum simulated time per request, which keeps the page responsive.
const MAX_STEP: Duration = Duration::from_secs(10);

pub(crate) fn live(args: &Args) -> Result<Verdict, BadInput> {
    let mut source = args.source.clone();
    // Default to an idle cluster, so that all faults come from the page.
    source.scenario.get_or_insert_with(|| "calm".to_owned());
    let session = Session::new(source, args.seed)?;
    serve::serve(args.port, session)?;
    Ok(Verdict::Passed)
}

/// The simulation behind the page.
struct Session {
    source: Source,
    seed: u64,
    live: Live,
    /// The number of faults and workloads that the scenario started with.
    own: (usize, usize),
}

/// A request from the page.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Command {
    /// Advances by this many milliseconds.
    Run(f64),
    Crash(Vec<usize>),
    Start(Vec<usize>),
    Cut(Vec<usize>),
    Heal(()),
    Event(usize),
    /// Sets the latency in milliseconds and the loss rate. `None` keeps the current value.
    Network(Option<f64>, Option<f64>),
    /// Requests a node's history.
    Story(usize),
    /// Starts a new cluster with this size, gossip interval in milliseconds, and fan-out.
    Begin(usize, u64, u8),
    /// Restarts the same cluster.
    Again(()),
    /// Requests only the session's settings.
    About(()),
}

/// A response to the page.
#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum Reply {
    Frame(Frame),
    Story(Vec<(f64, String)>),
    /// The session's settings.
    About(About),
    Wrong(String),
}

#[derive(Debug, Serialize)]
struct About {
    scenario: String,
    nodes: usize,
    seed: u64,
    /// The command that reproduces the run so far.
    command: String,
    /// The latency in milliseconds, if it is constant.
    latency: f64,
    loss: f64,
    interval: f64,
    fanout: u8,
}

impl Session {
    fn new(source: Source, seed: Option<u64>) -> Result<Self, BadInput> {
        let trial = source.load()?.of(seed.unwrap_or_default())?;
        if trial.cluster.nodes > MAX_NODES {
            return Err(BadInput(format!(
                "cluster.nodes is {}, but the live page supports at most {MAX_NODES}",
                trial.cluster.nodes
            )));
        }
        let seed = seed.unwrap_or(trial.seed);
        let live = Live::start_trial(&trial, seed);
        let live = live.map_err(|wrong| BadInput(wrong.to_string()))?;
        Ok(Self {
            source,
            seed,
            live,
            own: (trial.faults.len(), trial.work.len()),
        })
    }

    fn execute(&mut self, command: Command) -> Reply {
        match command {
            Command::Run(time) => {
                let time = Duration::try_from_secs_f64(time / 1_000.0).unwrap_or_default();
                return match self.live.run(time.min(MAX_STEP)) {
                    Ok(frame) => Reply::Frame(frame),
                    Err(wrong) => Reply::Wrong(wrong.to_string()),
                };
            }
            Command::Story(node) if node < self.live.world().len() => {
                return Reply::Story(self.live.story(node));
            }
            Command::Story(_) => return Reply::Story(Vec::new()),
            Command::Crash(nodes) => self.live.crash(&nodes),
            Command::Start(nodes) => self.live.start_again(&nodes),
            Command::Cut(side) => self.live.cut(&side),
            Command::Heal(()) => self.live.heal(),
            Command::Event(node) => self.live.event(node),
            Command::Network(latency, loss) => {
                let latency = latency.map(|it| Duration::try_from_secs_f64(it / 1_000.0));
                self.live.set_network(latency.and_then(Result::ok), loss);
            }
            Command::About(()) => {}
            Command::Begin(nodes, interval, fanout) => {
                let mut source = self.source.clone();
                source.nodes = Some(nodes);
                source.replace("config.gossip_interval", format!("{interval}ms"));
                source.replace("config.gossip_nodes", fanout.to_string());
                return self.begin(source);
            }
            Command::Again(()) => return self.begin(self.source.clone()),
        }
        Reply::About(self.about())
    }

    fn begin(&mut self, source: Source) -> Reply {
        match Self::new(source, Some(self.seed)) {
            Ok(session) => *self = session,
            Err(BadInput(wrong)) => return Reply::Wrong(wrong),
        }
        Reply::About(self.about())
    }

    fn about(&self) -> About {
        let added = self.live.additions(self.own.0, self.own.1).into_iter();
        let added =
            added.map(|(key, value)| format!(" --set {}", quoted(&format!("{key}={value}"))));
        let added: String = added.collect();
        let world = self.live.world();
        let (latency, loss) = self.live.network();
        let params = self.live.params();
        About {
            scenario: self.source.scenario.clone().unwrap_or_default(),
            nodes: world.len(),
            seed: self.seed,
            command: format!(
                "serf-sim run{}{added} --seed {}",
                self.source.arguments(),
                self.seed
            ),
            latency: latency.as_secs_f64() * 1_000.0,
            loss,
            interval: params.gossip_interval.as_secs_f64() * 1_000.0,
            fanout: params.gossip_nodes,
        }
    }
}
