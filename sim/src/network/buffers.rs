//! Payload buffers, which are reused once a packet has been delivered.

/// A pool of free buffers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Buffers {
    /// The empty buffer that a node writes its next payload into.
    pub(crate) next: Vec<u8>,
    unused: Vec<Vec<u8>>,
}

impl Buffers {
    /// The maximum pool size. Further buffers are freed.
    const KEPT: usize = 65_536;
    /// Larger buffers come from rare push/pulls, and are not pooled.
    const KEPT_CAPACITY: usize = 4_096;

    /// Takes the written buffer and replaces it with an empty one.
    #[inline]
    pub(crate) fn take_written(&mut self) -> Vec<u8> {
        let unused = self.take();
        std::mem::replace(&mut self.next, unused)
    }

    #[inline]
    pub(crate) fn take(&mut self) -> Vec<u8> {
        self.unused.pop().unwrap_or_default()
    }

    #[inline]
    pub(crate) fn give(&mut self, mut buffer: Vec<u8>) {
        let kept = self.unused.len() < Self::KEPT;
        if kept && (1..=Self::KEPT_CAPACITY).contains(&buffer.capacity()) {
            buffer.clear();
            self.unused.push(buffer);
        }
    }
}
