//! Log lines to the system's logger.
//!
//! Each line is an RFC 3164 message on the logger's local socket: one datagram, or one line on a stream
//! socket. Writes never block, so a line that the logger does not accept at once is lost.

use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};

use rustix::io::Errno;
use socket2::{Domain, SockAddr, Socket, Type};

use crate::monitoring::level::Level;

/// Where loggers listen.
const SOCKETS: [&str; 3] = ["/dev/log", "/var/run/syslog", "/var/run/log"];

/// Which part of the system speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Facility(u8);

impl FromStr for Facility {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        const NAMES: [&str; 12] = [
            "KERN", "USER", "MAIL", "DAEMON", "AUTH", "SYSLOG", "LPR", "NEWS", "UUCP", "CRON",
            "AUTHPRIV", "FTP",
        ];
        let text = text.to_uppercase();
        let number = match text.strip_prefix("LOCAL") {
            Some(n) => {
                let n: u8 = n.parse().map_err(|_| ())?;
                if n >= 8 {
                    return Err(());
                }
                16 + n
            }
            None => {
                let position = NAMES.iter().position(|name| *name == text).ok_or(())?;
                u8::try_from(position).expect("there are twelve")
            }
        };
        Ok(Self(number))
    }
}

/// A connection to the logger.
#[derive(Debug)]
pub struct Syslog {
    connection: Mutex<Connection>,
    path: PathBuf,
    facility: Facility,
}

#[derive(Debug)]
struct Connection {
    socket: Socket,
    kind: Type,
}

impl Syslog {
    /// Connects to the logger of this machine.
    ///
    /// # Errors
    /// No logger listens.
    pub fn connect(facility: Facility) -> io::Result<Self> {
        let mut last = io::ErrorKind::NotFound.into();
        for path in SOCKETS {
            match Self::connect_to(Path::new(path), facility) {
                Ok(syslog) => return Ok(syslog),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    fn connect_to(path: &Path, facility: Facility) -> io::Result<Self> {
        Ok(Self {
            connection: Mutex::new(Connection::open(path)?),
            path: path.to_owned(),
            facility,
        })
    }

    /// Sends a line.
    pub fn send(&self, level: Level, component: &str, text: &str) {
        let severity = match level {
            Level::Err => 3,
            Level::Warn => 4,
            Level::Info => 5,
            Level::Debug => 6,
            Level::Trace => 7,
        };
        let priority = self.facility.0 * 8 + severity;
        let time = jiff::ZonedDateTime::now()
            .strftime("%b %e %H:%M:%S")
            .to_string();
        let pid = std::process::id();
        let line = format!("<{priority}>{time} serf[{pid}]: {component}: {text}");
        // A panic cannot leave the connection in an invalid state, so poisoning is ignored.
        let connection = self.connection.lock();
        let mut connection = connection.unwrap_or_else(PoisonError::into_inner);
        if connection.send(&line).is_err()
            // A logger that has been restarted listens on another socket of the same name.
            && let Ok(again) = Connection::open(&self.path)
        {
            *connection = again;
            // There is nowhere to report a failure.
            let _ = connection.send(&line);
        }
    }
}

impl Connection {
    fn open(path: &Path) -> io::Result<Self> {
        let open = |kind| {
            let socket = Socket::new(Domain::UNIX, kind, None)?;
            socket.set_nonblocking(true)?;
            socket.connect(&SockAddr::unix(path)?)?;
            Ok(Self { socket, kind })
        };
        open(Type::DGRAM).or_else(|error: io::Error| {
            match Errno::from_io_error(&error) == Some(Errno::PROTOTYPE) {
                true => open(Type::STREAM),
                false => Err(error),
            }
        })
    }

    /// Sends a line, unless the logger is busy. After an error the connection is of no use.
    fn send(&self, line: &str) -> io::Result<()> {
        let whole = match self.kind {
            Type::STREAM => format!("{line}\n"),
            _ => line.to_owned(),
        };
        match self.socket.send(whole.as_bytes()) {
            Ok(count) if count == whole.len() => Ok(()),
            // The next line would continue this one.
            Ok(_) => Err(io::ErrorKind::WriteZero.into()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::net::{UnixDatagram, UnixListener};

    use super::*;

    #[test]
    fn facilities_are_read_in_any_case() {
        assert_eq!("local0".parse(), Ok(Facility(16)));
        assert_eq!("LOCAL7".parse(), Ok(Facility(23)));
        assert_eq!("Daemon".parse(), Ok(Facility(3)));
        for text in ["LOCAL8", "LOCAL", "", "bogus"] {
            assert_eq!(text.parse::<Facility>(), Err(()), "{text}");
        }
    }

    #[test]
    fn a_line_has_priority_time_tag_and_component() {
        let path = std::env::temp_dir().join(format!("serf-syslog-{}", std::process::id()));
        let logger = UnixDatagram::bind(&path).unwrap();
        let syslog = Syslog::connect_to(&path, Facility(16)).unwrap();
        syslog.send(Level::Warn, "agent", "look out");
        let mut buffer = [0; 512];
        let count = logger.recv(&mut buffer).unwrap();
        std::fs::remove_file(&path).unwrap();
        let text = String::from_utf8_lossy(&buffer[..count]);
        assert!(text.starts_with("<132>"), "{text}");
        let end = format!(" serf[{}]: agent: look out", std::process::id());
        assert!(text.ends_with(&end), "{text}");
    }

    #[test]
    fn a_logger_that_was_restarted_gets_the_next_line() {
        let path = std::env::temp_dir().join(format!("serf-syslog-again-{}", std::process::id()));
        let logger = UnixDatagram::bind(&path).unwrap();
        let syslog = Syslog::connect_to(&path, Facility(16)).unwrap();
        drop(logger);
        std::fs::remove_file(&path).unwrap();
        syslog.send(Level::Warn, "agent", "lost");
        let logger = UnixDatagram::bind(&path).unwrap();
        logger.set_nonblocking(true).unwrap();
        syslog.send(Level::Warn, "agent", "back");
        let mut buffer = [0; 512];
        let received = logger.recv(&mut buffer);
        std::fs::remove_file(&path).unwrap();
        assert!(buffer[..received.unwrap()].ends_with(b"agent: back"));
    }

    #[test]
    fn a_logger_that_listens_for_streams_gets_lines_also_after_its_restart() {
        let path = std::env::temp_dir().join(format!("serf-syslog-stream-{}", std::process::id()));
        let logger = UnixListener::bind(&path).unwrap();
        let syslog = Syslog::connect_to(&path, Facility(16)).unwrap();
        let received = |logger: &UnixListener| {
            let mut line = String::new();
            let (stream, _) = logger.accept().unwrap();
            BufReader::new(stream).read_line(&mut line).unwrap();
            line
        };
        syslog.send(Level::Warn, "agent", "one");
        assert!(received(&logger).ends_with("]: agent: one\n"));
        drop(logger);
        std::fs::remove_file(&path).unwrap();
        let logger = UnixListener::bind(&path).unwrap();
        syslog.send(Level::Warn, "agent", "two");
        let line = received(&logger);
        std::fs::remove_file(&path).unwrap();
        assert!(line.ends_with("]: agent: two\n"), "{line}");
    }
}
