//! Lists of length-prefixed values.

use alloc::vec::Vec;
use core::marker::PhantomData;

use serde::{Deserialize, Serialize};

use super::MessageError;
use super::sized::{append, append_sized, next_sized, take};

/// Appends a value to a list. Returns `false` and changes nothing if the list would exceed `limit`
/// bytes.
#[must_use = "false means that the value is not in the list"]
pub fn append_item<T: Serialize>(list: &mut Vec<u8>, limit: usize, item: &T) -> bool {
    append_sized(list, limit, |out| append(out, item))
}

/// An iterator over an encoded list.
///
/// An invalid item yields an `Err` and iteration continues, unless the framing is broken. There is
/// at most one item per input byte.
#[derive(Debug, Clone)]
pub struct Items<'a, T> {
    rest: &'a [u8],
    kind: PhantomData<T>,
}

impl<'a, T> Items<'a, T> {
    /// Creates an iterator over the values in an encoded list.
    #[must_use]
    pub const fn new(list: &'a [u8]) -> Self {
        Self {
            rest: list,
            kind: PhantomData,
        }
    }
}

impl<'a, T: Deserialize<'a>> Iterator for Items<'a, T> {
    type Item = Result<T, MessageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let item = next_sized(&mut self.rest)?
            .and_then(take)
            .map(|(item, _)| item);
        Some(item.ok_or(MessageError::Malformed))
    }
}
