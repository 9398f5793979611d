//! The RPC listener: a TCP port, or a Unix socket.

use std::fs::{self, Permissions};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use tokio::net::{TcpListener, UnixListener, UnixSocket, UnixStream};

use crate::rpc::stream::{Stream, socket_path};

/// Connections that may wait to be accepted.
const BACKLOG: u32 = 1024;

/// A listener for clients.
#[derive(Debug)]
pub(crate) enum Listener {
    Tcp(TcpListener),
    Unix {
        /// Removed before the listener closes, so that it cannot be another process's file.
        _file: SocketFile,
        listener: UnixListener,
    },
}

impl Listener {
    /// Listens at `host:port`, or at the path of a socket.
    ///
    /// # Errors
    /// For the operator, with the address.
    pub(crate) async fn bind(addr: &str) -> Result<Self, String> {
        match socket_path(addr) {
            Some(path) => listen(path)
                .await
                .map(|listener| Self::Unix {
                    _file: SocketFile(path.to_owned()),
                    listener,
                })
                .map_err(|error| format!("listen unix {}: {error}", path.display())),
            None => TcpListener::bind(addr)
                .await
                .map(Self::Tcp)
                .map_err(|error| format!("listen tcp {addr}: {error}")),
        }
    }

    /// The address and port; a socket in the file system has none.
    pub(crate) fn local_addr(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr().ok(),
            Self::Unix { .. } => None,
        }
    }

    /// The next client, and who it is.
    pub(super) async fn accept(&self) -> io::Result<(Stream, String)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((Stream::Tcp(stream), peer.to_string()))
            }
            Self::Unix { listener, .. } => {
                let (stream, _) = listener.accept().await?;
                let peer = stream.peer_cred().map_or_else(
                    |_| "of an unknown user".to_owned(),
                    |peer| format!("process {} of user {}", peer.pid().unwrap_or(0), peer.uid()),
                );
                Ok((Stream::Unix(stream), peer))
            }
        }
    }
}

/// The file of a socket, which is removed on drop.
#[derive(Debug)]
pub(crate) struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        // It may be gone already.
        let _ = fs::remove_file(&self.0);
    }
}

/// Listens at a path, replacing the socket of an agent that has exited.
async fn listen(path: &Path) -> io::Result<UnixListener> {
    let mut socket = UnixSocket::new_stream()?;
    if let Err(error) = socket.bind(path) {
        if error.kind() != io::ErrorKind::AddrInUse || !is_left_over(path).await {
            return Err(error);
        }
        fs::remove_file(path)?;
        socket = UnixSocket::new_stream()?;
        socket.bind(path)?;
    }
    // No client can connect yet. Afterwards, write permission on the file decides: the owner has it, and
    // the group if the umask allows, but never other users.
    let mode = fs::metadata(path)?.permissions().mode();
    let mode = match mode & 0o020 {
        0 => 0o600,
        _ => 0o660,
    };
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    socket.listen(BACKLOG)
}

/// Returns whether this is a socket without a listener.
async fn is_left_over(path: &Path) -> bool {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
    let refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    is_socket && UnixStream::connect(path).await.is_err_and(refused)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn refusal(path: &str) -> String {
        Listener::bind(path).await.expect_err("it is refused")
    }

    #[tokio::test]
    async fn the_file_of_a_dead_agent_is_replaced_and_that_of_a_living_one_is_not() {
        let name = format!("serf-socket-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let text = path.to_str().unwrap();
        let first = Listener::bind(text).await.unwrap();
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o607,
            0o600
        );
        assert!(refusal(text).await.contains("in use"));
        assert!(UnixStream::connect(&path).await.is_ok());
        drop(first);
        assert!(!path.exists());

        // A killed agent leaves such a socket behind.
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        drop(Listener::bind(text).await.unwrap());
        assert!(!path.exists());

        fs::write(&path, "something else").unwrap();
        assert!(refusal(text).await.contains("in use"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "something else");
        fs::remove_file(&path).unwrap();
    }
}
