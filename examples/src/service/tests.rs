//! The service's production code in a simulation.

use std::collections::BTreeSet;
use std::time::Duration;

use async_channel::{Receiver, Sender, unbounded};
use serf_turmoil::turmoil::{Result, Sim};
use serf_turmoil::{RandomFaults, run_for, sweep};

use super::serve;
use crate::Args;

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// The input and output of an instance.
struct Terminal {
    commands: Sender<String>,
    output: Receiver<String>,
}

fn add_instance(sim: &mut Sim<'_>, name: &'static str) -> Terminal {
    let (commands, input) = unbounded();
    let (print, output) = unbounded();
    sim.host(name, move || {
        let (input, print) = (input.clone(), print.clone());
        async move {
            let args = Args {
                name: name.into(),
                bind: name.into(),
                seeds: NAMES.map(Into::into).into(),
            };
            let node = serf_turmoil::bind(args.options()).await?;
            let say = move |line| drop(print.try_send(line));
            let served = serve(node, &args.seeds, input, say).await;
            served.map_err(|failure| failure.0)
        }
    });
    Terminal { commands, output }
}

/// Gives these instances a command, and returns the distinct lines that contain `words`.
fn ask(sim: &mut Sim<'_>, of: &[Terminal], command: &str, words: &str) -> Result<BTreeSet<String>> {
    for terminal in of {
        terminal.commands.try_send(command.into())?;
    }
    run_for(sim, Duration::from_secs(2))?;
    let lines = of
        .iter()
        .flat_map(|it| std::iter::from_fn(|| it.output.try_recv().ok()));
    Ok(lines.filter(|line| line.contains(words)).collect())
}

fn survives_a_partition_and_a_crash(seed: u64) -> Result {
    let settle = |sim: &mut Sim<'_>| run_for(sim, Duration::from_secs(45));
    let sim = &mut serf_turmoil::builder(seed).build();
    let all = NAMES.map(|name| add_instance(sim, name));
    let remembering = |count| NAMES.map(|it| format!("{it} remembers {count}")).into();
    run_for(sim, Duration::from_secs(10))?;
    let owner = ask(sim, &all, "get key", "belongs")?;
    assert_eq!(owner.len(), 1, "{owner:?}");
    assert_eq!(ask(sim, &all, "remembered", "remembers")?, remembering(1));

    // "e" misses an invalidation while it is cut off, and catches up afterwards.
    NAMES.into_iter().for_each(|it| sim.partition(it, "e"));
    settle(sim)?;
    ask(sim, &all[..1], "changed key", "")?;
    let stale = ask(sim, &all[4..], "remembered", "remembers")?;
    assert_eq!(stale, ["e remembers 1".into()].into());
    NAMES.into_iter().for_each(|it| sim.repair(it, "e"));
    settle(sim)?;
    assert_eq!(ask(sim, &all, "remembered", "remembers")?, remembering(0));

    // A key moves when its owner crashes, and returns when that restarts.
    let name = owner.first().and_then(|line| line.rsplit(' ').next());
    let name = name.ok_or("no owner")?;
    sim.crash(name);
    settle(sim)?;
    let heir = ask(sim, &all, "get key", "belongs")?;
    assert!(heir.len() == 1 && heir != owner, "{heir:?}");
    sim.bounce(name);
    settle(sim)?;
    assert_eq!(ask(sim, &all, "get key", "belongs")?, owner);
    Ok(())
}

#[test]
fn instances_agree_after_a_partition_a_crash_and_a_restart() -> Result {
    Ok(sweep(0..3, survives_a_partition_and_a_crash)?)
}

#[test]
fn instances_agree_after_random_faults() -> Result {
    Ok(sweep(0..5, |seed| {
        let sim = &mut serf_turmoil::builder(seed).build();
        let all = NAMES.map(|name| add_instance(sim, name));
        RandomFaults::new(seed, NAMES).run(sim)?;
        assert_eq!(ask(sim, &all, "get key", "belongs")?.len(), 1);
        ask(sim, &all[..1], "changed key", "")?;
        let forgotten = NAMES.map(|it| format!("{it} remembers 0"));
        assert_eq!(ask(sim, &all, "remembered", "remembers")?, forgotten.into());
        Ok(())
    })?)
}
