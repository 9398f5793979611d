//! The halves of a [`TcpStream`].

use std::pin::Pin;
use std::task::{Context, Poll};
use std::{error, fmt, io};

use tokio::net::tcp;

use super::TcpStream;
use super::methods::{common_methods, reading_methods, writing_methods};
use crate::either::Either::{self, Real, Simulated};
use crate::either::{delegate_read, delegate_write, either};
use crate::simulated::Stream;

/// Like [`tokio::net::tcp::ReadHalf`].
#[derive(Debug)]
pub struct ReadHalf<'a>(pub(super) Either<tcp::ReadHalf<'a>, Stream>);

/// Like [`tokio::net::tcp::WriteHalf`].
#[derive(Debug)]
pub struct WriteHalf<'a>(pub(super) Either<tcp::WriteHalf<'a>, Stream>);

/// Like [`tokio::net::tcp::OwnedReadHalf`].
#[derive(Debug)]
pub struct OwnedReadHalf(pub(super) Either<tcp::OwnedReadHalf, Stream>);

/// Like [`tokio::net::tcp::OwnedWriteHalf`].
#[derive(Debug)]
pub struct OwnedWriteHalf(pub(super) Either<tcp::OwnedWriteHalf, Stream>);

impl ReadHalf<'_> {
    common_methods!();
    reading_methods!(mut);
}

impl WriteHalf<'_> {
    common_methods!();
    writing_methods!();
}

impl OwnedReadHalf {
    common_methods!();
    reading_methods!(mut);

    /// Puts the stream together again. This fails unless both halves are from the same one.
    pub fn reunite(self, other: OwnedWriteHalf) -> Result<TcpStream, ReuniteError> {
        let (read, write) = match (self.0, other.0) {
            (Real(read), Real(write)) => match read.reunite(write) {
                Ok(stream) => return Ok(TcpStream(Real(stream))),
                Err(tcp::ReuniteError(read, write)) => (Real(read), Real(write)),
            },
            (Simulated(read), Simulated(write)) if read.is_half_of(&write) => {
                write.forget();
                return Ok(TcpStream(Simulated(read)));
            }
            halves => halves,
        };
        Err(ReuniteError(Self(read), OwnedWriteHalf(write)))
    }
}

impl OwnedWriteHalf {
    common_methods!();
    writing_methods!();

    /// Puts the stream together again. This fails unless both halves are from the same one.
    pub fn reunite(self, other: OwnedReadHalf) -> Result<TcpStream, ReuniteError> {
        other.reunite(self)
    }

    /// Drops this half without ending its direction.
    pub fn forget(self) {
        either!(self.0, it => it.forget());
    }
}

delegate_read!(ReadHalf<'_>);
delegate_write!(WriteHalf<'_>);
delegate_read!(OwnedReadHalf);
delegate_write!(OwnedWriteHalf);

/// Like [`tokio::net::tcp::ReuniteError`].
#[derive(Debug)]
#[allow(clippy::exhaustive_structs, reason = "as in tokio")]
pub struct ReuniteError(pub OwnedReadHalf, pub OwnedWriteHalf);

impl fmt::Display for ReuniteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the halves belong to different streams")
    }
}

impl error::Error for ReuniteError {}
