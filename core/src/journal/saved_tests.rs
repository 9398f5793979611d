//! Tests the macro that writes the state of a node to a checkpoint.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

use alloc::vec;
use alloc::vec::Vec;

use serf_derive::Saved;

#[derive(Debug, PartialEq, Saved)]
enum Shape {
    Unit,
    Tuple(u8, bool),
    Named { first: u8, second: Option<u8> },
}

#[derive(Debug, PartialEq, Saved)]
struct Cached<T> {
    #[saved(skip)]
    hits: u8,
    items: Vec<T>,
    #[saved(skip, default = seven)]
    limit: u8,
}

const fn seven() -> u8 {
    7
}

/// Has more fields than serde's longest tuple.
#[derive(Debug, PartialEq, Saved)]
#[rustfmt::skip]
struct Wide(u8, u8, u8, u8, u8, u8, u8, u8, u8, u8, u8, u8, u8, u8, u8, u8, u8, u8);

fn shapes(hits: u8, limit: u8) -> Cached<Shape> {
    let named = Shape::Named {
        first: 5,
        second: Some(6),
    };
    let items = vec![Shape::Unit, Shape::Tuple(4, true), named];
    Cached { hits, items, limit }
}

#[test]
fn skipped_fields_are_restored_with_their_defaults() {
    let bytes = postcard::to_allocvec(&shapes(1, 2)).unwrap();
    assert_eq!(bytes, [3, 0, 1, 4, 1, 2, 5, 1, 6]);
    assert_eq!(postcard::from_bytes(&bytes), Ok(shapes(0, 7)));
}

#[test]
fn a_self_describing_format_works_too() {
    let json = serde_json::to_string(&shapes(1, 2)).unwrap();
    let restored: Cached<Shape> = serde_json::from_str(&json).unwrap();
    assert_eq!(restored, shapes(0, 7));
}

#[test]
fn many_fields_keep_their_order() {
    let bytes: Vec<u8> = (0..18).collect();
    let wide: Wide = postcard::from_bytes(&bytes).unwrap();
    assert_eq!((wide.0, wide.15, wide.16, wide.17), (0, 15, 16, 17));
    assert_eq!(postcard::to_allocvec(&wide), Ok(bytes));
}

#[test]
fn an_unknown_or_truncated_variant_is_an_error() {
    for bytes in [&[][..], &[3], &[1, 4]] {
        assert!(postcard::from_bytes::<Shape>(bytes).is_err(), "{bytes:?}");
    }
}
