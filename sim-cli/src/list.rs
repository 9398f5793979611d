//! `serf-sim list`: lists or prints the built-in scenarios.

use serf_sim::scenario::Builtin;

use crate::{BadInput, Verdict};

/// Lists the built-in scenarios
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Print this scenario's TOML, as a starting point for your own
    name: Option<String>,
}

pub(crate) fn list(args: &Args) -> Result<Verdict, BadInput> {
    if let Some(name) = &args.name {
        let Some(builtin) = Builtin::all().iter().find(|it| it.name == *name) else {
            let names: Vec<&str> = Builtin::all().iter().map(|it| it.name).collect();
            return Err(BadInput(format!(
                "there is no built-in scenario {name:?}, expected one of {}",
                names.join(", ")
            )));
        };
        out!("{}", builtin.toml);
        return Ok(Verdict::Passed);
    }
    let width = Builtin::all()
        .iter()
        .map(|it| it.name.len())
        .max()
        .unwrap_or(0);
    for builtin in Builtin::all() {
        outln!("{:<width$}  {}", builtin.name, builtin.trial().about);
    }
    Ok(Verdict::Passed)
}
