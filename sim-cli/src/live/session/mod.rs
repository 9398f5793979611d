//! The simulation behind the page.
//!
//! The package in `sim-cli/web` compiles this folder to WebAssembly, so it imports nothing from the
//! rest of this crate and does no I/O.
//!
//! - `messages`: the page's commands and their replies
//! - `link`, `action`: the text that repeats a run; the interventions in it

mod action;
mod link;
mod messages;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use serf_sim::chronicle::{Hop, UpdateKind};
use serf_sim::scenario::{Builtin, Live, Trial};

use self::action::Action;
pub(crate) use self::link::Link;
use self::link::{MAX_LEN, MAX_TIME, Millis};
use self::messages::{About, Step};
pub(crate) use self::messages::{Command, Reply};

/// The maximum cluster size.
const MAX_NODES: usize = 2_000;

/// The maximum simulated time per request in milliseconds, which keeps the page responsive.
const MAX_STEP: u64 = 10_000;

/// What a link needs for its time and trace to grow, in bytes.
const RESERVE: usize = 64;

/// Loads a scenario with overrides for its keys.
type Load = dyn Fn(&[(String, String)]) -> Result<Trial, String>;

/// A scenario from the command line. A link can name no other file.
pub(crate) struct Custom {
    pub(crate) name: String,
    /// The arguments that select it, each after a space.
    pub(crate) arguments: String,
    pub(crate) load: Box<Load>,
}

/// A run, and the link that repeats it.
pub(crate) struct Session {
    custom: Option<Rc<Custom>>,
    /// Its `until` and `trace` are set until the run has reached them.
    link: Link,
    live: Live,
    description: String,
    /// The number of faults and workloads that the scenario started with.
    own: (usize, usize),
    now: Millis,
    /// How many of the link's actions have been performed, and how many of those reported.
    performed: usize,
    reported: usize,
    /// The node that crashed last.
    crashed: Option<usize>,
}

impl Session {
    /// Starts the cluster of a link, at time zero.
    pub(crate) fn open(mut link: Link, custom: Option<Rc<Custom>>) -> Result<Self, String> {
        let trial = load(&link, custom.as_deref())?;
        if trial.cluster.nodes > MAX_NODES {
            return Err(format!(
                "cluster.nodes is {}, but the live page supports at most {MAX_NODES}",
                trial.cluster.nodes
            ));
        }
        let seed = *link.seed.get_or_insert(trial.seed);
        let mut live = Live::start_trial(&trial, seed).map_err(|it| it.to_string())?;
        // Keeps the traffic of the joins out of the first frame.
        live.run(Duration::ZERO).map_err(|it| it.to_string())?;
        Ok(Self {
            custom,
            link,
            live,
            description: trial.about.clone(),
            own: (trial.faults.len(), trial.work.len()),
            now: Millis(0),
            performed: 0,
            reported: 0,
            crashed: None,
        })
    }

    pub(crate) fn execute(&mut self, command: Command) -> Reply {
        self.try_execute(command).unwrap_or_else(Reply::Wrong)
    }

    fn try_execute(&mut self, command: Command) -> Result<Reply, String> {
        match command {
            Command::Run(millis) => return self.step(millis.round() as u64).map(Reply::Frame),
            Command::Story(node) if node < self.live.world().len() => {
                return Ok(Reply::Story(self.live.story(node)));
            }
            Command::Story(_) => return Ok(Reply::Story(Vec::new())),
            Command::Crash(nodes) => self.act_on(nodes, Action::Crash)?,
            Command::Start(nodes) => self.act_on(nodes, Action::Start)?,
            Command::Cut(side) => self.act_on(side, Action::Cut)?,
            Command::Heal(()) => self.act(&Action::Heal)?,
            Command::Event(node) => self.act(&Action::Event(node))?,
            Command::Network(latency, loss) => {
                let changes = [latency.map(Action::Latency), loss.map(Action::Loss)];
                changes.iter().flatten().try_for_each(|it| self.act(it))?;
            }
            Command::About(()) => {}
            Command::Open(link) => self.restart(Link::parse(&link)?)?,
            Command::Begin(nodes, interval, fanout) => self.restart(Link {
                nodes: Some(nodes),
                interval: Some(interval),
                fanout: Some(fanout),
                ..self.start()
            })?,
            Command::Again(()) => self.restart(self.start())?,
        }
        Ok(Reply::About(Box::new(self.about())))
    }

    /// Runs to the end of the link, or else to its last action.
    ///
    /// # Errors
    /// Fails if the run differs from the one that the link was made of.
    #[allow(dead_code, reason = "only the command line does this in one call")]
    pub(crate) fn finish(&mut self) -> Result<(), String> {
        let last = self.link.actions.last().map(|it| it.0);
        let end = self.link.until.or(last).unwrap_or_default();
        loop {
            let step = self.step(end.0 - self.now.0)?;
            step.differs.map_or(Ok(()), Err)?;
            if self.now == end {
                return Ok(());
            }
        }
    }

    fn start(&self) -> Link {
        Link {
            until: None,
            trace: None,
            actions: Vec::new(),
            ..self.link.clone()
        }
    }

    fn restart(&mut self, link: Link) -> Result<(), String> {
        *self = Self::open(link, self.custom.clone())?;
        Ok(())
    }

    /// Advances by `millis`, but not past the link's next action or its end.
    fn step(&mut self, millis: u64) -> Result<Step, String> {
        if self.now == MAX_TIME && self.link.until.is_none() {
            return Err("the run has reached the limit of 24 hours".to_owned());
        }
        self.perform_due()?;
        let next = self.link.actions.get(self.performed).map(|it| it.0);
        let wanted = Millis(self.now.0 + millis.min(MAX_STEP)).min(MAX_TIME);
        let end = next
            .into_iter()
            .chain(self.link.until)
            .fold(wanted, Ord::min);
        let frame = self.live.run(Duration::from_millis(end.0 - self.now.0));
        let mut frame = frame.map_err(|it| it.to_string())?;
        self.now = end;
        self.perform_due()?;
        self.thin(&mut frame.hops);
        let new = &self.link.actions[self.reported..self.performed];
        let actions = new.iter().map(|(at, it)| (at.seconds(), it.clone()));
        let actions = actions.collect();
        self.reported = self.performed;
        Ok(Step {
            frame,
            actions,
            differs: self.compare_at_end(),
        })
    }

    fn perform_due(&mut self) -> Result<(), String> {
        while let Some((at, action)) = self.link.actions.get(self.performed)
            && *at <= self.now
        {
            if let Err(cause) = action.perform(&mut self.live) {
                self.link.actions.truncate(self.performed);
                self.link.until = None;
                self.link.trace = None;
                return Err(format!("the link is damaged: {cause}"));
            }
            self.performed += 1;
        }
        Ok(())
    }

    /// At the end of the link, describes how the trace differs from the expected one.
    fn compare_at_end(&mut self) -> Option<String> {
        self.link.until.take_if(|until| *until == self.now)?;
        let expected = self.link.trace.take()?;
        let found = self.live.world().trace_hash().to_string();
        (found != expected).then(|| {
            format!(
                "this is not the run that the link was made of: its trace is {found}, expected \
                 {expected}. The link is incomplete, was edited, or comes from another version of \
                 the simulator"
            )
        })
    }

    /// Keeps the hops that the page shows: events, crashes, the spread of the latest crash, and each
    /// node's last update and detection. A partition of 1,000 nodes has a million others.
    fn thin(&mut self, hops: &mut Vec<Hop>) {
        let mut last = vec![0; self.live.world().len()];
        let mut last_detection = vec![None; last.len()];
        for (nth, hop) in hops.iter().enumerate() {
            last[hop.node] = nth;
            if hop.news == UpdateKind::Failed {
                last_detection[hop.about] = Some(nth);
            }
            if hop.news == UpdateKind::Stopped {
                self.crashed = Some(hop.node);
            }
        }
        let shown = hops.iter().enumerate().filter(|(nth, hop)| {
            matches!(hop.news, UpdateKind::Event | UpdateKind::Stopped)
                || Some(hop.about) == self.crashed
                || last[hop.node] == *nth
                || last_detection[hop.about] == Some(*nth)
        });
        *hops = shown.map(|(_, hop)| *hop).collect();
    }

    fn act_on(&mut self, nodes: Vec<usize>, of: fn(Vec<usize>) -> Action) -> Result<(), String> {
        match nodes.is_empty() {
            true => Ok(()),
            false => self.act(&of(BTreeSet::from_iter(nodes).into_iter().collect())),
        }
    }

    /// Performs a visitor's action, and adds it to the link.
    fn act(&mut self, action: &Action) -> Result<(), String> {
        // Going through the text ensures that the link does exactly the same.
        let text = action.to_string();
        let action = Action::parse(&text).map_err(|expected| format!("expected {expected}"))?;
        if self.current_link().len() + text.len() + RESERVE > MAX_LEN {
            return Err(format!(
                "a link holds {MAX_LEN} bytes, and this one is full: start a new cluster"
            ));
        }
        self.perform_due()?;
        action.perform(&mut self.live)?;
        self.link.actions.insert(self.performed, (self.now, action));
        self.performed += 1;
        // From here on, this is another run than the one that was opened.
        self.link.until = None;
        self.link.trace = None;
        Ok(())
    }

    fn current_link(&self) -> String {
        let mut link = self.link.clone();
        if link.until.is_none() {
            link.until = Some(self.now);
            link.trace = Some(self.live.world().trace_hash().to_string());
        }
        link.to_string()
    }

    pub(crate) fn about(&self) -> About {
        let link = self.current_link();
        let name = &self.link.scenario;
        let seed = self.link.seed.unwrap_or_default().to_string();
        let custom = self.custom.as_ref().filter(|it| it.name == *name);
        let arguments = custom.map(|it| it.arguments.clone());
        let repeat = format!(
            "serf-sim live{} --repeat '{link}'",
            arguments.as_deref().unwrap_or_default()
        );
        let arguments = arguments.unwrap_or_else(|| format!(" {name}"));
        let mut command = format!("serf-sim run{arguments}");
        let added = self.live.additions(self.own.0, self.own.1);
        for (key, value) in self.link.overrides().into_iter().chain(added) {
            command += &format!(" --set '{key}={}'", value.replace('\'', r"'\''"));
        }
        command += &format!(" --seed {seed}");
        let mut scenarios: Vec<_> = Builtin::all().iter().map(|it| it.name.to_owned()).collect();
        if let Some(custom) = self
            .custom
            .as_ref()
            .filter(|it| !scenarios.contains(&it.name))
        {
            scenarios.insert(0, custom.name.clone());
        }
        let (latency, loss) = self.live.network();
        let params = self.live.params();
        let world = self.live.world();
        About {
            scenario: name.clone(),
            description: self.description.clone(),
            scenarios,
            nodes: world.len(),
            names: (0..world.len())
                .map(|node| world.name(node).to_string())
                .collect(),
            seed,
            at: self.now.seconds(),
            trace: self.live.world().trace_hash().to_string(),
            until: self.link.until.map(Millis::seconds),
            link,
            repeat,
            command,
            latency: latency.as_secs_f64() * 1_000.0,
            loss,
            interval: params.gossip_interval.as_secs_f64() * 1_000.0,
            fanout: params.gossip_nodes,
        }
    }
}

fn load(link: &Link, custom: Option<&Custom>) -> Result<Trial, String> {
    let name = &link.scenario;
    let overrides = link.overrides();
    if let Some(custom) = custom.filter(|it| it.name == *name) {
        return (custom.load)(&overrides);
    }
    let Some(builtin) = Builtin::all().iter().find(|it| it.name == name) else {
        let name = link::quoted(name);
        return Err(format!(
            "the link names {name}, which is no built-in scenario"
        ));
    };
    let overrides = overrides.iter().map(|(key, value)| (&**key, &**value));
    let trial = Trial::parse_with(builtin.toml, &overrides.collect::<Vec<_>>());
    trial.map_err(|error| format!("{name}: {error}"))
}
