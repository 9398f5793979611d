//! Names for members and services: `n1.node.serf`, `web.service.serf`.
//!
//! A small name server with authority for one zone and nothing else. Resolvers are told to ask it for
//! that zone; everybody else is refused.

mod answer;
mod zone;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::catalogue::Snapshots;
use crate::near::Near;
use answer::answer;
pub(crate) use zone::is_domain;

/// Connections open at once; more wait.
const MAX_CONNECTIONS: usize = 64;

/// How long a client may be silent.
const IDLE: Duration = Duration::from_secs(10);

/// Bytes that a query may have.
const MAX_QUERY: usize = 4096;

/// The most bytes of an answer over UDP, whatever the client says that it takes: more would be broken
/// up on the way.
const MAX_DATAGRAM: usize = 1232;

/// The pause after an error of the system, such as too many open files.
const PAUSE: Duration = Duration::from_millis(100);

/// A name server.
struct Server {
    snapshots: Snapshots,
    domain: String,
    near: Near,
}

/// Binds both sockets, and answers for as long as the agent runs.
///
/// # Errors
/// The system's: the address cannot be used.
pub(crate) async fn start(
    addr: &str,
    domain: &str,
    snapshots: Snapshots,
    node: serf_tokio::Handle,
) -> io::Result<()> {
    let listener = TcpListener::bind(addr).await?;
    // The same port, also if it was for the system to choose.
    let addr = listener.local_addr()?;
    let socket = UdpSocket::bind(addr).await?;
    tracing::info!(target: "agent", "DNS listener at {addr} for {domain}");
    let near = Near::new(node);
    let server = Arc::new(Server {
        snapshots,
        domain: domain.to_owned(),
        near,
    });
    tokio::spawn(datagrams(Arc::clone(&server), socket));
    tokio::spawn(streams(server, listener));
    Ok(())
}

impl Server {
    /// The answer to a query, if it deserves one.
    async fn answer(&self, query: &[u8], over_udp: bool) -> Option<Vec<u8>> {
        let view = Arc::clone(&self.snapshots.borrow());
        let offering = view
            .directory
            .hosts
            .iter()
            .filter(|node| !node.instances.is_empty());
        let near = self.near.of(offering.map(|node| node.name.as_str())).await;
        answer(query, &self.domain, &view, &near, over_udp)
    }
}

async fn datagrams(server: Arc<Server>, socket: UdpSocket) {
    let mut buffer = vec![0; MAX_QUERY];
    loop {
        let Ok((size, from)) = socket.recv_from(&mut buffer).await else {
            // What the system says of earlier answers that nobody took, too.
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        if let Some(answer) = server.answer(&buffer[..size], true).await {
            let _ = socket.send_to(&answer, from).await;
        }
    }
}

async fn streams(server: Arc<Server>, listener: TcpListener) {
    let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let Ok(place) = Arc::clone(&places).acquire_owned().await else {
            return;
        };
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        let server = Arc::clone(&server);
        tokio::spawn(async move {
            // How it ended is of no interest.
            let _ = serve(&server, stream).await;
            drop(place);
        });
    }
}

/// Answers queries, each with its length in front, until the client goes or falls silent.
async fn serve(server: &Server, mut stream: TcpStream) -> io::Result<()> {
    loop {
        let mut query = Vec::new();
        timeout(IDLE, async {
            let size = stream.read_u16().await?;
            if usize::from(size) > MAX_QUERY {
                return Err(io::ErrorKind::InvalidData.into());
            }
            query.resize(size.into(), 0);
            stream.read_exact(&mut query).await
        })
        .await??;
        let Some(answer) = server.answer(&query, false).await else {
            return Ok(());
        };
        let size = u16::try_from(answer.len()).map_err(io::Error::other)?;
        let framed = [&size.to_be_bytes()[..], &answer].concat();
        timeout(IDLE, stream.write_all(&framed)).await??;
    }
}
