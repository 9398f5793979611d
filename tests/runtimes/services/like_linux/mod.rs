//! Random programs observe the same on simulated and on real sockets and files, errors included.
//!
//! `SERF_PROGRAMS=1000` runs that many of each kind.

mod edges;
mod files;
mod sockets;

use std::fmt::Debug;
use std::io;
use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64_with_seed;

fn seeds(default: u64) -> Range<u64> {
    0..std::env::var("SERF_PROGRAMS").map_or(default, |count| count.parse().unwrap())
}

/// The choices of one program.
struct Choices {
    seed: u64,
    made: u64,
}

impl Choices {
    fn new(seed: u64) -> Self {
        Self { seed, made: 0 }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.made += 1;
        (xxh3_64_with_seed(&self.made.to_le_bytes(), self.seed) % bound as u64) as usize
    }

    fn bytes(&mut self, most: usize) -> Vec<u8> {
        let len = self.below(most + 1);
        (0..len).map(|_| b'a' + self.below(26) as u8).collect()
    }
}

/// Describes a result. Of an error, only the kind counts.
fn shown<T: Debug>(result: io::Result<T>) -> String {
    format!("{:?}", result.map_err(|error| error.kind()))
}

/// Returns the lines up to the first difference, if there is one.
fn difference(real: &[String], simulated: &[String]) -> Option<String> {
    assert_eq!(real.len(), simulated.len());
    let line = real
        .iter()
        .zip(simulated)
        .position(|(one, other)| one != other)?;
    let before = real[..line].join("\n");
    Some(format!(
        "{before}\nreal: {}\nsimulated: {}",
        real[line], simulated[line]
    ))
}

fn on_tokio<T>(program: impl Future<Output = T>) -> T {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build().unwrap().block_on(program)
}
