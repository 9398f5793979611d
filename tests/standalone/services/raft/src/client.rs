//! The protocol between a client and a server. A connection carries one request, and its reply.

use std::io;
use std::time::Duration;

use serf_io::net::TcpStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::PORT;

/// How long a client waits for a connection, and then for the reply.
const TIMEOUT: Duration = Duration::from_millis(500);

/// A key that was never written has the value zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    Get { key: u8 },
    Put { key: u8, value: u64 },
}

impl Request {
    pub(crate) const LEN: usize = 10;

    pub(crate) fn encode(self) -> [u8; Self::LEN] {
        let (kind, key, value) = match self {
            Self::Get { key } => (b'g', key, 0),
            Self::Put { key, value } => (b'p', key, value),
        };
        let mut bytes = [kind, key, 0, 0, 0, 0, 0, 0, 0, 0];
        bytes[2..].copy_from_slice(&value.to_be_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[kind, key], value) = bytes.split_first_chunk()?;
        let value = u64::from_be_bytes(value.try_into().ok()?);
        match kind {
            b'g' => Some(Self::Get { key }),
            b'p' => Some(Self::Put { key, value }),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The request has taken effect, and the key then had this value.
    Done(u64),
    /// It has had no effect, because the server is unreachable or does not lead.
    Refused,
    /// It was sent, and no reply came. It may take effect at any later time, or never.
    Unknown,
}

/// Sends a request to the server with this host name.
pub async fn call(server: &str, request: Request) -> Outcome {
    let Ok(Ok(mut stream)) = timeout(TIMEOUT, TcpStream::connect((server, PORT))).await else {
        return Outcome::Refused;
    };
    let exchange = async {
        stream.write_all(&request.encode()).await?;
        io::Result::Ok(match stream.read_u8().await? {
            0 => Outcome::Refused,
            _ => Outcome::Done(stream.read_u64().await?),
        })
    };
    match timeout(TIMEOUT, exchange).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) | Err(_) => Outcome::Unknown,
    }
}

/// Returns the bytes of a reply: the key's value, or a refusal.
pub(crate) fn encode_reply(value: Option<u64>) -> Vec<u8> {
    value.map_or(vec![0], |value| [&[1][..], &value.to_be_bytes()].concat())
}
