//! `serf-sim live`: a cluster to look at while it runs, and to take a hand in.
//!
//! The page asks for what there is to see, and says what is to be done; the world only goes on when it
//! is asked to. `serve` speaks HTTP, the page is made of `page.html`, `page.css` and `page.js`.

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

/// Most nodes that a page shows.
const MOST: usize = 2_000;

/// The longest that a page may let pass at once: more, and it would wait for too long.
const LONGEST: Duration = Duration::from_secs(10);

pub(crate) fn live(args: &Args) -> Result<Verdict, BadInput> {
    let mut source = args.source.clone();
    // Without one, nothing but what is done on the page happens.
    source.scenario.get_or_insert_with(|| "calm".to_owned());
    let stage = Stage::new(source, args.seed)?;
    serve::serve(args.port, stage)?;
    Ok(Verdict::Held)
}

/// A world on a page.
struct Stage {
    source: Source,
    seed: u64,
    live: Live,
    /// Faults and work of the scenario itself.
    own: (usize, usize),
}

/// What the page may ask for.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Wish {
    /// Let so many milliseconds pass.
    Run(f64),
    Crash(Vec<usize>),
    Start(Vec<usize>),
    Cut(Vec<usize>),
    Heal(()),
    Event(usize),
    /// Milliseconds that packets take, and the share that gets lost; what is not said stays.
    Network(Option<f64>, Option<f64>),
    /// What a node went through.
    Story(usize),
    /// Another cluster: how many nodes, the gossip interval in milliseconds, and its fan-out.
    Begin(usize, u64, u8),
    /// The same from the start.
    Again(()),
    /// Nothing but what the page shows besides nodes.
    About(()),
}

/// What the page is told.
#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum Reply {
    Frame(Frame),
    Story(Vec<(f64, String)>),
    /// What the page shows besides nodes.
    About(About),
    Wrong(String),
}

#[derive(Debug, Serialize)]
struct About {
    scenario: String,
    nodes: usize,
    seed: u64,
    /// The command that repeats what has been seen so far.
    command: String,
    /// Milliseconds that packets take, where that is the same for all, and the share that gets lost.
    latency: f64,
    loss: f64,
    interval: f64,
    fanout: u8,
}

impl Stage {
    fn new(source: Source, seed: Option<u64>) -> Result<Self, BadInput> {
        let trial = source.load()?.of(seed.unwrap_or_default())?;
        if trial.cluster.nodes > MOST {
            return Err(BadInput(format!(
                "cluster.nodes is {}, but the live page supports at most {MOST}",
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

    fn fulfil(&mut self, wish: Wish) -> Reply {
        match wish {
            Wish::Run(time) => {
                let time = Duration::try_from_secs_f64(time / 1_000.0).unwrap_or_default();
                return match self.live.run(time.min(LONGEST)) {
                    Ok(frame) => Reply::Frame(frame),
                    Err(wrong) => Reply::Wrong(wrong.to_string()),
                };
            }
            Wish::Story(node) if node < self.live.world().len() => {
                return Reply::Story(self.live.story(node));
            }
            Wish::Story(_) => return Reply::Story(Vec::new()),
            Wish::Crash(nodes) => self.live.crash(&nodes),
            Wish::Start(nodes) => self.live.start_again(&nodes),
            Wish::Cut(side) => self.live.cut(&side),
            Wish::Heal(()) => self.live.heal(),
            Wish::Event(node) => self.live.event(node),
            Wish::Network(latency, loss) => {
                let latency = latency.map(|it| Duration::try_from_secs_f64(it / 1_000.0));
                self.live.set_network(latency.and_then(Result::ok), loss);
            }
            Wish::About(()) => {}
            Wish::Begin(nodes, interval, fanout) => {
                let mut source = self.source.clone();
                source.nodes = Some(nodes);
                source.replace("config.gossip_interval", format!("{interval}ms"));
                source.replace("config.gossip_nodes", fanout.to_string());
                return self.begin(source);
            }
            Wish::Again(()) => return self.begin(self.source.clone()),
        }
        Reply::About(self.about())
    }

    fn begin(&mut self, source: Source) -> Reply {
        match Self::new(source, Some(self.seed)) {
            Ok(stage) => *self = stage,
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
