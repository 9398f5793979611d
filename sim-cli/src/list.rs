//! `serf-sim list`: lists or prints the built-in scenarios.

use serf_sim::scenario::builtins;

use crate::{BadInput, Verdict};

/// Lists the built-in scenarios
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Print this scenario's TOML, as a starting point for your own
    name: Option<String>,
}

pub(crate) fn list(args: &Args) -> Result<Verdict, BadInput> {
    if let Some(name) = &args.name {
        let Some(builtin) = builtins().iter().find(|it| it.name == *name) else {
            let names: Vec<&str> = builtins().iter().map(|it| it.name).collect();
            return Err(BadInput(format!(
                "there is no built-in scenario {name:?}, expected one of {}",
                names.join(", ")
            )));
        };
        out!("{}", builtin.toml);
        return Ok(Verdict::Passed);
    }
    let width = builtins().iter().map(|it| it.name.len()).max().unwrap_or(0);
    for builtin in builtins() {
        outln!("{:<width$}  {}", builtin.name, builtin.scenario().about);
    }
    Ok(Verdict::Passed)
}
