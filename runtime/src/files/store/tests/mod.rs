//! Tests of the store: `log` on a model of a disk, and `files` on real ones.

mod files;
mod log;

use super::{Batch, Entries};

const TABLE: &str = "t";

fn put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Batch {
    let mut batch = Batch::new();
    batch.put(TABLE, key, value);
    batch
}

fn entries(pairs: &[(&str, &str)]) -> Entries {
    let pairs = pairs.iter();
    pairs
        .map(|&(key, value)| (key.into(), value.into()))
        .collect()
}
