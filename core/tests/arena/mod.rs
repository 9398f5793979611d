//! An allocator whose memory can be searched for a key. Each test that uses it needs its own
//! binary.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicPtr, AtomicUsize, Ordering};

/// Never reuses memory, so any bytes that were not zeroised remain.
struct Arena {
    /// Allocated on first use: a static of this size takes seconds to compile.
    bytes: OnceLock<AtomicPtr<u8>>,
    used: AtomicUsize,
}

const SIZE: usize = 512 << 20;

impl Arena {
    #[allow(unsafe_code, reason = "an allocator cannot be written without")]
    fn start(&self) -> *mut u8 {
        // SAFETY: the layout is not empty.
        let allocate = || unsafe { System.alloc_zeroed(Layout::new::<[u8; SIZE]>()) };
        self.bytes
            .get_or_init(|| allocate().into())
            .load(Ordering::Relaxed)
    }
}

// SAFETY: blocks are disjoint, aligned and never freed.
#[allow(unsafe_code, reason = "an allocator cannot be written without")]
unsafe impl GlobalAlloc for Arena {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let room = layout.size() + layout.align();
        let start = self.used.fetch_add(room, Ordering::Relaxed);
        if start + room > SIZE || self.start().is_null() {
            return std::ptr::null_mut();
        }
        let block = self.start().wrapping_add(start);
        block.wrapping_add(block.align_offset(layout.align()))
    }

    unsafe fn dealloc(&self, _: *mut u8, _: Layout) {}
}

#[global_allocator]
static ARENA: Arena = Arena {
    bytes: OnceLock::new(),
    used: AtomicUsize::new(0),
};

/// The key that is installed and removed, and its base64 form.
pub(crate) const SECRET: [u8; 32] = *b"7d!kQ0.zR2#vX9@pL4%mB6&cT8*yN1+w";
pub(crate) const SECRET_TEXT: &str = "N2Qha1EwLnpSMiN2WDlAcEw0JW1CNiZjVDgqeU4xK3c=";

/// The shortest fragment that counts. Shorter ones can survive in struct padding, which is copied
/// from the stack and cannot be zeroised.
const PIECE: usize = 24;

/// Counts the fragments of the key, or of its base64 form, in memory.
#[allow(
    unsafe_code,
    reason = "memory that was freed cannot be looked at without"
)]
pub(crate) fn traces() -> usize {
    let used = ARENA.used.load(Ordering::Relaxed).min(SIZE);
    // SAFETY: the arena is initialised, and no thread writes to it during the search.
    let bytes = unsafe { std::slice::from_raw_parts(ARENA.start(), used) };
    let secrets = [&SECRET[..], SECRET_TEXT.as_bytes()];
    let pieces = secrets.map(|secret| secret.windows(PIECE).step_by(8));
    let pieces: Vec<&[u8]> = pieces.into_iter().flatten().collect();
    let found = bytes.windows(PIECE).filter(|&window| {
        // Most of it is zero.
        window[0] != 0 && pieces.contains(&window)
    });
    found.count()
}
