//! Draws the faults that a deployment meets.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serf_sim::scenario::Trial;

/// The time without faults that follows them, in milliseconds.
const SETTLE: u64 = 60_000;

/// The mean time between the starts of two faults, in milliseconds.
const INTERVAL: u64 = 8_000;

/// The longest fault, in milliseconds. Most are shorter, so that some go undetected.
const LONGEST: u64 = 40_000;

/// The most nodes that one fault stops or pauses.
const MOST_NODES: u64 = 50;

/// Draws a scenario: a joined cluster of `nodes` nodes, faults for `duration`, and then a minute without.
///
/// The faults are partitions, packet loss, pauses, crashes, power loss, leaves and rolling restarts. They
/// overlap, and all of them end. A node that crashes comes back with or without its snapshot.
/// [`Trial::to_toml`] shows them, as a file to keep or to edit. Another version of this crate may draw
/// other faults from the same seed.
///
/// # Panics
/// Panics unless there are 1 to 100,000 nodes, and `duration` is at least a second.
#[must_use]
pub fn random_faults(seed: u64, nodes: usize, duration: Duration) -> Trial {
    assert!(
        duration >= Duration::from_secs(1),
        "the duration is {duration:?}, expected at least 1s"
    );
    let mut draw = Draw {
        rng: ChaCha8Rng::seed_from_u64(seed),
        nodes: nodes as u64,
        millis: duration.as_millis() as u64,
    };
    // The executor draws from the first stream.
    draw.rng.set_stream(1);
    let lasts = draw.millis + SETTLE;
    let mut text = format!(
        "about = \"Random faults\"\nseed = {}\nlasts = \"{lasts}ms\"\n\
         cluster = {{ nodes = {nodes}, joined = true }}\n",
        // TOML's integers are signed.
        seed & i64::MAX as u64
    );
    let mut trial = Trial::parse(&text).unwrap_or_else(|error| panic!("{error}"));
    let count = 1 + draw.below(2 * draw.millis.div_ceil(INTERVAL));
    // The simulator refuses a fault that can have no effect, such as a partition of one node.
    for _ in 0..8 * count {
        let longer = format!("{text}\n[[fault]]\n{}\n", draw.fault());
        if let Ok(valid) = Trial::parse(&longer) {
            text = longer;
            trial = valid;
        }
        if trial.faults.len() as u64 == count {
            break;
        }
    }
    trial
}

struct Draw {
    rng: ChaCha8Rng,
    nodes: u64,
    /// When all faults have ended.
    millis: u64,
}

impl Draw {
    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound.max(1)
    }

    /// Returns a number from 1 to `most`. Small ones are likelier.
    fn up_to(&mut self, most: u64) -> u64 {
        let widest = 1 + self.below(most);
        1 + self.below(widest)
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.below(choices.len() as u64) as usize]
    }

    fn back(&mut self) -> &'static str {
        self.pick(&["remembering", "snapshot", "empty"])
    }

    /// Returns the keys of one `[[fault]]`.
    fn fault(&mut self) -> String {
        let at = self.below(self.millis - 500);
        let lasts = 500 + self.up_to(LONGEST).min(self.millis - 500 - at);
        let count = self.up_to(self.nodes.div_ceil(3).min(MOST_NODES));
        let nodes = format!("nodes = \"any {count}\"");
        let kind = match self.below(8) {
            0 | 1 => {
                let side = self.up_to(self.nodes / 2);
                let one_way = self.below(4) == 0;
                format!("partition = {{ side = \"any {side}\", one_way = {one_way} }}")
            }
            2 => format!("network.loss = {}", self.pick(&["0.02", "0.05", "0.1"])),
            3 => format!("pause.{nodes}"),
            4 => format!("power_off.{nodes}"),
            5 => format!("crash = {{ {nodes}, back = \"{}\" }}", self.back()),
            6 => format!("leave.{nodes}"),
            _ => return format!("at = \"{at}ms\"\n{}", self.restart(count, lasts)),
        };
        format!("at = \"{at}ms\"\nfor = \"{lasts}ms\"\n{kind}")
    }

    /// Returns a rolling restart of `count` nodes that takes up to `millis`.
    fn restart(&mut self, count: u64, millis: u64) -> String {
        let at_once = count.div_ceil(self.up_to(8));
        let down = millis / count.div_ceil(at_once);
        let how = match self.below(3) {
            0 => "leave = true".to_owned(),
            1 => format!("shutdown = true, back = \"{}\"", self.back()),
            _ => format!("back = \"{}\"", self.back()),
        };
        format!(
            "restart = {{ nodes = \"any {count}\", at_once = {at_once}, down = \"{down}ms\", {how} }}"
        )
    }
}
