//! The methods that a stream shares with its halves. Each macro goes into the `impl` of a type that wraps an `Either`.

macro_rules! common_methods {
    () => {
        /// Returns the local address.
        pub fn local_addr(&self) -> io::Result<std::net::SocketAddr> {
            either!(&self.0, it => it.local_addr())
        }

        /// Returns the peer's address.
        pub fn peer_addr(&self) -> io::Result<std::net::SocketAddr> {
            either!(&self.0, it => it.peer_addr())
        }

        /// Waits until a read or a write may succeed, and returns which.
        pub async fn ready(&self, interest: tokio::io::Interest) -> io::Result<tokio::io::Ready> {
            either!(&self.0, it => it.ready(interest).await)
        }
    };
}

/// The argument is `mut` for a half, which needs that to peek.
macro_rules! reading_methods {
    ($($mut:tt)?) => {
        /// Waits for bytes, and returns them without removing them.
        pub async fn peek(&$($mut)? self, buf: &mut [u8]) -> io::Result<usize> {
            either!(&$($mut)? self.0, it => it.peek(buf).await)
        }

        /// Polls for bytes, and returns them without removing them.
        pub fn poll_peek(
            &$($mut)? self,
            cx: &mut Context<'_>,
            buf: &mut tokio::io::ReadBuf<'_>,
        ) -> Poll<io::Result<usize>> {
            either!(&$($mut)? self.0, it => it.poll_peek(cx, buf))
        }

        /// Waits until a read may succeed.
        pub async fn readable(&self) -> io::Result<()> {
            either!(&self.0, it => it.readable().await)
        }

        /// Reads what has arrived, or fails with `WouldBlock`.
        pub fn try_read(&self, buf: &mut [u8]) -> io::Result<usize> {
            either!(&self.0, it => it.try_read(buf))
        }

        /// Like [`try_read`](Self::try_read), but appends to a buffer.
        pub fn try_read_buf<B: bytes::BufMut>(&self, buf: &mut B) -> io::Result<usize> {
            either!(&self.0, it => it.try_read_buf(buf))
        }
    };
}

macro_rules! writing_methods {
    () => {
        /// Waits until a write may succeed.
        pub async fn writable(&self) -> io::Result<()> {
            either!(&self.0, it => it.writable().await)
        }

        /// Writes what fits, or fails with `WouldBlock`.
        pub fn try_write(&self, buf: &[u8]) -> io::Result<usize> {
            either!(&self.0, it => it.try_write(buf))
        }

        /// Like [`try_write`](Self::try_write), from several buffers.
        pub fn try_write_vectored(&self, bufs: &[io::IoSlice<'_>]) -> io::Result<usize> {
            either!(&self.0, it => it.try_write_vectored(bufs))
        }
    };
}

pub(super) use {common_methods, reading_methods, writing_methods};
