//! A value that is tokio's or the simulator's, and the calls that go to whichever it is.

#[derive(Debug)]
pub(crate) enum Either<R, S> {
    Real(R),
    Simulated(S),
}

/// Evaluates one expression for both variants, whose types have methods of the same names.
macro_rules! either {
    ($value:expr, $inner:ident => $call:expr) => {
        match $value {
            $crate::either::Either::Real($inner) => $call,
            $crate::either::Either::Simulated($inner) => $call,
        }
    };
}

/// Implements `AsyncRead` for a type that wraps an [`Either`].
macro_rules! delegate_read {
    ($type:ty) => {
        impl tokio::io::AsyncRead for $type {
            fn poll_read(
                mut self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                buf: &mut tokio::io::ReadBuf<'_>,
            ) -> Poll<io::Result<()>> {
                either!(&mut self.0, it => Pin::new(it).poll_read(cx, buf))
            }
        }
    };
}

/// Implements `AsyncWrite` for a type that wraps an [`Either`].
macro_rules! delegate_write {
    ($type:ty) => {
        impl tokio::io::AsyncWrite for $type {
            fn poll_write(
                mut self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                buf: &[u8],
            ) -> Poll<io::Result<usize>> {
                either!(&mut self.0, it => Pin::new(it).poll_write(cx, buf))
            }

            fn poll_write_vectored(
                mut self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                bufs: &[io::IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                either!(&mut self.0, it => Pin::new(it).poll_write_vectored(cx, bufs))
            }

            fn is_write_vectored(&self) -> bool {
                either!(&self.0, it => it.is_write_vectored())
            }

            fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                either!(&mut self.0, it => Pin::new(it).poll_flush(cx))
            }

            fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                either!(&mut self.0, it => Pin::new(it).poll_shutdown(cx))
            }
        }
    };
}

pub(crate) use {delegate_read, delegate_write, either};
