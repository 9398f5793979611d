//! A server's sockets, and the loop that passes their input to its replica.

use std::cell::Cell;
use std::time::Duration;

use protobuf::Message as _;
use raft::prelude::Message;
use serf_io::net::{TcpListener, TcpStream, UdpSocket};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::client::{Request, encode_reply};
use crate::replica::{Replica, Reply};
use crate::{Bug, PORT, Result};

const TICK: Duration = Duration::from_millis(100);

type Requests = mpsc::Sender<(Request, Reply)>;

pub struct Server {
    /// The host names of all servers. Raft numbers them from 1.
    names: Vec<String>,
    replica: Mutex<Replica>,
    leads_in: Cell<Option<u64>>,
}

impl Server {
    /// Recovers the server on the host `name`, from the files in the working directory.
    pub async fn start(name: &str, names: &[&str], bug: Option<Bug>) -> Result<Self> {
        let position = names.iter().position(|it| *it == name);
        let id = 1 + position.ok_or("this host is not among the servers")? as u64;
        Ok(Self {
            names: names.iter().map(|it| it.to_string()).collect(),
            replica: Mutex::new(Replica::open(id, names.len() as u64, bug).await?),
            leads_in: Cell::new(None),
        })
    }

    /// Returns the term in which this server believes that it leads.
    pub fn leads_in(&self) -> Option<u64> {
        self.leads_in.get()
    }

    /// Serves until a write or a sync fails. Only a restart can tell what is then on the disk.
    pub async fn run(&self) -> Result {
        let socket = UdpSocket::bind(("0.0.0.0", PORT)).await?;
        let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
        let (sender, mut requests) = mpsc::channel(64);
        tokio::spawn(accept(listener, sender));

        let mut replica = self.replica.lock().await;
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut datagram = vec![0; 1 << 16];
        loop {
            tokio::select! {
                biased;
                _ = ticks.tick() => replica.tick(),
                Ok((len, _)) = socket.recv_from(&mut datagram) => {
                    if let Ok(message) = Message::parse_from_bytes(&datagram[..len]) {
                        replica.receive(message);
                    }
                }
                Some((request, reply)) = requests.recv() => replica.submit(request, reply),
            }
            for message in replica.advance().await? {
                let peer = self.names[message.to as usize - 1].as_str();
                // Raft repeats whatever is lost.
                let _ = socket
                    .send_to(&message.write_to_bytes()?, (peer, PORT))
                    .await;
            }
            self.leads_in.set(replica.leads_in());
        }
    }
}

async fn accept(listener: TcpListener, requests: Requests) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve(stream, requests.clone()))),
            Err(_) => sleep(TICK).await,
        }
    }
}

/// An error closes the connection, which leaves the client's outcome unknown.
async fn serve(mut stream: TcpStream, requests: Requests) -> Result {
    let mut bytes = [0; Request::LEN];
    stream.read_exact(&mut bytes).await?;
    let request = Request::decode(&bytes).ok_or("the request is malformed")?;
    let (reply, value) = oneshot::channel();
    requests.send((request, reply)).await?;
    Ok(stream.write_all(&encode_reply(value.await?)).await?)
}
