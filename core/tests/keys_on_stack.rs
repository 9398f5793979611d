//! Key expansion leaves no copy of the key on the stack.

#![cfg(target_os = "linux")]

use std::fs::File;
use std::hint::black_box;
use std::os::unix::fs::FileExt as _;

use serf_core::keyring::{Key, Keyring};
use serf_core::wire::seal::Sealer;

const SECRET: [u8; 32] = *b"7d!kQ0.zR2#vX9@pL4%mB6&cT8*yN1+w";

/// Returns `true` if a call leaves part of the key on the stack below the caller's frame.
#[allow(clippy::disallowed_methods, reason = "a test may read its own memory")]
fn is_left_by(call: impl FnOnce()) -> bool {
    let memory = File::open("/proc/self/mem").expect("a process may read itself");
    let mut stack = vec![0; 64 << 10];
    let here = black_box([0_u8; 1]);
    let below = here.as_ptr().addr() - stack.len();
    call();
    let read = memory.read_exact_at(&mut stack, below as u64);
    read.expect("the stack reaches that far");
    let mut parts = SECRET.chunks(16);
    parts.any(|part| stack.windows(part.len()).any(|window| window == part))
}

#[inline(never)]
fn copy(key: &[u8; 32]) {
    // Stays below the stack that the search itself uses.
    black_box(([0_u8; 2048], *key, [0_u8; 2048]));
}

#[inline(never)]
fn expand(ring: &Keyring) {
    drop(black_box(Sealer::new(ring)));
}

#[test]
fn an_expanded_key_is_not_left_on_the_stack() {
    let ring = Keyring::new(Key::new(&SECRET).expect("a valid length"));
    assert!(!is_left_by(|| expand(&ring)));
    // This case comes last, because it leaves the key on the stack.
    assert!(is_left_by(|| copy(&SECRET)), "what is there is found");
}
