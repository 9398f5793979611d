//! A DNS client, for what the system's resolver does not offer: SRV records, a chosen server, and errors
//! that tell a missing name from a failed lookup.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, ResourceRecord, TYPE};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::resolver::Resolver;

/// Where the flags of a message begin, and the one that marks it as truncated (RFC 1035, 4.1.1).
const FLAGS_OFFSET: usize = 2;
const TRUNCATED: u8 = 0x02;

/// The records of a final reply. It has no answers if the name has none, or does not exist.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Reply {
    pub(super) answers: Vec<ResourceRecord<'static>>,
    pub(super) additional: Vec<ResourceRecord<'static>>,
}

/// Returns the address in an A or AAAA record.
pub(super) fn address(record: &ResourceRecord<'_>) -> Option<IpAddr> {
    match &record.rdata {
        RData::A(it) => Some(Ipv4Addr::from(it.address).into()),
        RData::AAAA(it) => Some(Ipv6Addr::from(it.address).into()),
        _ => None,
    }
}

/// Returns the addresses of an absolute name. Fails if it has found none, and one of the lookups has failed.
pub(super) async fn addresses(resolver: &Resolver, name: &str) -> Result<Vec<IpAddr>, String> {
    let (v4, v6) = tokio::join!(
        ask_any(resolver, name, TYPE::A),
        ask_any(resolver, name, TYPE::AAAA)
    );
    let records = v4.iter().chain(&v6).flat_map(|reply| &reply.answers);
    let found: Vec<_> = records.filter_map(address).collect();
    if found.is_empty() {
        v4.and(v6)?;
    }
    Ok(found)
}

/// Asks the servers in turn until one has answered, or the attempts are used up.
pub(super) async fn ask_any(resolver: &Resolver, name: &str, kind: TYPE) -> Result<Reply, String> {
    let query = query(name, kind).map_err(|error| error.to_string())?;
    // The sockets outlast an attempt, so that a late reply still counts.
    let mut sockets: Vec<_> = resolver.servers.iter().map(|_| None).collect();
    let mut failures = Vec::new();
    for _ in 0..resolver.attempts {
        failures.clear();
        for (&server, socket) in resolver.servers.iter().zip(&mut sockets) {
            let asked = ask(server, socket, &query, resolver.tcp_only);
            match timeout(resolver.timeout, asked).await {
                Ok(Ok(found)) => return Ok(found),
                Ok(Err(error)) => failures.push(format!("DNS server {server}: {error}")),
                Err(_) => failures.push(format!("DNS server {server} does not answer")),
            }
        }
    }
    Err(failures.join("; "))
}

fn query(name: &str, kind: TYPE) -> io::Result<Vec<u8>> {
    let mut id = [0; 2];
    getrandom::fill(&mut id).map_err(|error| io::Error::other(error.to_string()))?;
    let mut query = Packet::new_query(u16::from_be_bytes(id));
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).map_err(io::Error::other)?;
    let question = Question::new(name, kind.into(), CLASS::IN.into(), false);
    query.questions.push(question);
    query.build_bytes_vec().map_err(io::Error::other)
}

async fn ask(
    server: SocketAddr,
    socket: &mut Option<UdpSocket>,
    query: &[u8],
    tcp_only: bool,
) -> io::Result<Reply> {
    if !tcp_only {
        let socket = match socket {
            Some(socket) => socket,
            None => socket.insert(connect_udp(server).await?),
        };
        let reply = over_udp(socket, query).await?;
        if reply
            .get(FLAGS_OFFSET)
            .is_none_or(|flags| flags & TRUNCATED == 0)
        {
            return read_reply(&reply);
        }
    }
    read_reply(&over_tcp(server, query).await?)
}

fn read_reply(reply: &[u8]) -> io::Result<Reply> {
    let reply = Packet::parse(reply).map_err(io::Error::other)?;
    if !matches!(reply.rcode(), RCODE::NoError | RCODE::NameError) {
        return Err(io::Error::other(format!("error {:?}", reply.rcode())));
    }
    let is_final = reply.rcode() == RCODE::NameError
        || reply.has_flags(PacketFlag::AUTHORITATIVE_ANSWER)
        || reply.has_flags(PacketFlag::RECURSION_AVAILABLE);
    if reply.answers.is_empty() && !is_final {
        return Err(io::Error::other(
            "it does not know the name, and does not recurse",
        ));
    }
    let owned = |records: Vec<ResourceRecord<'_>>| {
        records
            .into_iter()
            .map(ResourceRecord::into_owned)
            .collect()
    };
    Ok(Reply {
        answers: owned(reply.answers),
        additional: owned(reply.additional_records),
    })
}

async fn connect_udp(server: SocketAddr) -> io::Result<UdpSocket> {
    let any = if server.is_ipv4() {
        "0.0.0.0:0"
    } else {
        "[::]:0"
    };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(server).await?;
    Ok(socket)
}

async fn over_udp(socket: &UdpSocket, query: &[u8]) -> io::Result<Vec<u8>> {
    socket.send(query).await?;
    let mut buffer = vec![0; u16::MAX.into()];
    loop {
        let size = socket.recv(&mut buffer).await?;
        // A message begins with its id.
        if buffer[..size].starts_with(&query[..FLAGS_OFFSET]) {
            return Ok(buffer[..size].to_vec());
        }
    }
}

async fn over_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    let size = u16::try_from(query.len()).map_err(io::Error::other)?;
    stream
        .write_all(&[&size.to_be_bytes()[..], query].concat())
        .await?;
    let mut reply = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut reply).await?;
    Ok(reply)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks a server that ignores the first query, and then sends empty replies with these flags.
    async fn ask_lossy_server(flags: u16) -> Result<Reply, String> {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let mut resolver = Resolver::at(server.local_addr().unwrap());
        resolver.timeout /= 10;
        tokio::spawn(async move {
            let mut message = [0; 512];
            server.recv_from(&mut message).await.unwrap();
            while let Ok((size, client)) = server.recv_from(&mut message).await {
                message[FLAGS_OFFSET..][..2].copy_from_slice(&flags.to_be_bytes());
                server.send_to(&message[..size], client).await.unwrap();
            }
        });
        ask_any(&resolver, "_serf._tcp.example.test", TYPE::SRV).await
    }

    #[tokio::test]
    async fn a_lost_query_is_sent_again() {
        assert_eq!(ask_lossy_server(0x8180).await, Ok(Reply::default()));
    }

    #[tokio::test]
    async fn a_referral_does_not_mean_that_there_are_no_records() {
        let error = ask_lossy_server(0x8100).await.unwrap_err();
        assert!(error.contains("does not recurse"), "{error}");
    }
}
