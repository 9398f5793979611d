//! `serf-sim live`: an interactive view of a running cluster.
//!
//! The page polls for frames and sends commands, and the world advances only on request.
//!
//! - `session`: the simulation behind the page, and the links that repeat it
//! - `serve`: the HTTP server
//! - `page`: the client. `packaging/site` combines it with `session` as WebAssembly.

mod serve;
mod session;

use std::rc::Rc;

use self::session::{Custom, Link, Session};
use crate::arguments::seed;
use crate::source::Source;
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
    /// Repeat the run in this address of the page, print its trace hash and exit
    #[arg(long, value_name = "LINK", conflicts_with_all = ["seed", "nodes", "port"])]
    repeat: Option<String>,
}

pub(crate) fn live(args: &Args) -> Result<Verdict, BadInput> {
    let source = &args.source;
    let link = match &args.repeat {
        Some(address) => Link::parse(address).map_err(BadInput)?,
        None => Link::new(source.scenario.as_deref(), source.nodes, args.seed),
    };
    let mut session = Session::open(link, custom(source).map(Rc::new)).map_err(BadInput)?;
    if args.repeat.is_none() {
        serve::serve(args.port, session)?;
        return Ok(Verdict::Passed);
    }
    session.finish().map_err(BadInput)?;
    let about = session.about();
    outln!(
        "{}, seed {}, {} nodes, {} s: trace {}",
        about.scenario,
        about.seed,
        about.nodes,
        about.at,
        about.trace
    );
    Ok(Verdict::Passed)
}

/// Returns the scenario that the arguments select, if they select any.
fn custom(source: &Source) -> Option<Custom> {
    if source.scenario.is_none() && source.set.is_empty() {
        return None;
    }
    let mut source = source.clone();
    // The link holds the size.
    source.nodes = None;
    let name = source.scenario.get_or_insert_with(|| Link::IDLE.to_owned());
    Some(Custom {
        name: name.clone(),
        arguments: source.arguments(),
        load: Box::new(move |overrides| {
            let mut source = source.clone();
            for (key, value) in overrides {
                source.replace(key, value.clone());
            }
            let trial = source.load().and_then(|scenarios| scenarios.of(0));
            trial.map_err(|BadInput(cause)| cause)
        }),
    })
}
