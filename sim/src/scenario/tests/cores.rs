//! Nothing depends on how many cores a world uses.

use super::*;
use crate::chronicle::Chronicle;

/// All that can be seen of a run: its report, its trace, and what a page would show.
fn run(trial: &Trial, cores: usize, seed: u64) -> (Report, String) {
    let checks: Vec<Box<dyn crate::check::Check>> = vec![Box::new(Chronicle::default())];
    let (report, world) = trial.run_on(cores, seed, checks, &mut |_| true);
    let chronicle = world.find_check::<Chronicle>().expect("it was added");
    let seen = format!(
        "{} {:?} {:?}\n{:?}\n{:?}",
        world.trace_hash(),
        world.now(),
        world.views(),
        chronicle.samples(),
        chronicle.incidents(),
    );
    (report, seen)
}

fn same_on_several(trial: &Trial, seed: u64, about: &str) {
    let [one, several] = [1, 3].map(|cores| run(trial, cores, seed));
    assert_eq!(one.0, several.0, "{about}");
    assert!(one.1 == several.1, "{about}");
}

#[test]
fn what_is_built_in_goes_the_same_way_on_any_number_of_cores() {
    for builtin in builtins() {
        // Some need more nodes, and take too long for this.
        if let Ok(trial) = Trial::parse_with(builtin.toml, &[("cluster.nodes", "30")]) {
            same_on_several(&trial, 1, builtin.name);
        }
    }
}

#[test]
fn so_does_what_is_drawn() {
    for seed in 0..30 {
        let trial = Trial::draw(seed, None);
        same_on_several(&trial, seed, &format!("seed {seed}"));
    }
}
