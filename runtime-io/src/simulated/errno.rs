//! The errors of Linux. On Linux they have their numbers and messages, and elsewhere only their kinds.

use std::fmt;
use std::io::{self, ErrorKind};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Errno(i32, ErrorKind);

impl Errno {
    pub(super) const NOT_FOUND: Self = Self(2, ErrorKind::NotFound);
    pub(super) const INPUT_OUTPUT: Self = Self(5, ErrorKind::Other);
    pub(super) const BAD_DESCRIPTOR: Self = Self(9, ErrorKind::Other);
    pub(super) const WOULD_BLOCK: Self = Self(11, ErrorKind::WouldBlock);
    pub(super) const EXISTS: Self = Self(17, ErrorKind::AlreadyExists);
    pub(super) const NOT_A_DIRECTORY: Self = Self(20, ErrorKind::NotADirectory);
    pub(super) const IS_A_DIRECTORY: Self = Self(21, ErrorKind::IsADirectory);
    pub(super) const INVALID: Self = Self(22, ErrorKind::InvalidInput);
    pub(super) const TOO_MANY_FILES: Self = Self(24, ErrorKind::Other);
    pub(super) const FILE_TOO_LARGE: Self = Self(27, ErrorKind::FileTooLarge);
    pub(super) const NO_SPACE: Self = Self(28, ErrorKind::StorageFull);
    pub(super) const BROKEN_PIPE: Self = Self(32, ErrorKind::BrokenPipe);
    pub(super) const NAME_TOO_LONG: Self = Self(36, ErrorKind::InvalidFilename);
    pub(super) const NOT_EMPTY: Self = Self(39, ErrorKind::DirectoryNotEmpty);
    pub(super) const NO_DESTINATION: Self = Self(89, ErrorKind::Other);
    pub(super) const TOO_LONG: Self = Self(90, ErrorKind::Other);
    pub(super) const OTHER_FAMILY: Self = Self(97, ErrorKind::Other);
    pub(super) const ADDRESS_IN_USE: Self = Self(98, ErrorKind::AddrInUse);
    pub(super) const NO_SUCH_ADDRESS: Self = Self(99, ErrorKind::AddrNotAvailable);
    pub(super) const ABORTED: Self = Self(103, ErrorKind::ConnectionAborted);
    pub(super) const RESET: Self = Self(104, ErrorKind::ConnectionReset);
    pub(super) const NOT_CONNECTED: Self = Self(107, ErrorKind::NotConnected);
    pub(super) const TIMED_OUT: Self = Self(110, ErrorKind::TimedOut);
    pub(super) const REFUSED: Self = Self(111, ErrorKind::ConnectionRefused);
    pub(super) const HOST_UNREACHABLE: Self = Self(113, ErrorKind::HostUnreachable);
}

impl fmt::Display for Errno {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        io::Error::from(*self).fmt(f)
    }
}

impl From<Errno> for io::Error {
    fn from(Errno(number, kind): Errno) -> Self {
        if cfg!(target_os = "linux") {
            Self::from_raw_os_error(number)
        } else {
            kind.into()
        }
    }
}
