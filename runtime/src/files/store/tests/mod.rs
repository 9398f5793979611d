//! Tests of the store: `log` on a model of a disk, and `files` on real ones.

mod files;
mod log;

use super::{Entries, Transaction};

const TABLE: &str = "t";

fn put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Transaction {
    let mut transaction = Transaction::new();
    transaction.put(TABLE, key, value);
    transaction
}

fn entries(pairs: &[(&str, &str)]) -> Entries {
    let pairs = pairs.iter();
    pairs
        .map(|&(key, value)| (key.into(), value.into()))
        .collect()
}
