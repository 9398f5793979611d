//! Looks up SRV records, which the system's resolver does not offer.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use simple_dns::rdata::{RData, SRV};
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::resolver::{DNS_PORT, Resolver};

/// Where the flags of a message begin, and the one that marks it as truncated (RFC 1035, 4.1.1).
const FLAGS_OFFSET: usize = 2;
const TRUNCATED: u8 = 0x02;

/// A name, and the server to ask instead of the system's.
#[derive(Debug)]
pub(super) struct Lookup {
    name: String,
    server: Option<SocketAddr>,
}

impl Lookup {
    /// Parses `NAME`, `NAME@IP` or `NAME@IP:PORT`.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (name, server) = match text.split_once('@') {
            Some((name, server)) => (name, Some(parse_server(server)?)),
            None => (text, None),
        };
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if name.is_empty() || !name.chars().all(is_allowed) || Name::new(name).is_err() {
            return Err("expected a name such as _serf._tcp.example.com".to_owned());
        }
        let name = name.to_owned();
        Ok(Self { name, server })
    }

    /// Returns `host:port` for each record, or nothing if the name has none. Priorities and weights
    /// are ignored, because any member will do as a seed.
    pub(super) async fn run(&self) -> Result<Vec<String>, String> {
        let resolver = self.server.map_or_else(Resolver::system, Resolver::at);
        let mut result = Ok(Vec::new());
        for name in resolver.candidates(&self.name) {
            match ask_any(&resolver, &name).await {
                Ok(found) if found.is_empty() => {}
                Ok(found) => return Ok(found),
                Err(error) => result = Err(error),
            }
        }
        result
    }
}

fn parse_server(text: &str) -> Result<SocketAddr, String> {
    let without_port = |_| text.parse().map(|ip| SocketAddr::new(ip, DNS_PORT));
    let server = text.parse().or_else(without_port);
    server.map_err(|_| "expected the IP address of a DNS server after '@'".to_owned())
}

/// Asks the servers in turn until one has answered, or the attempts are used up.
async fn ask_any(resolver: &Resolver, name: &str) -> Result<Vec<String>, String> {
    let query = query(name).map_err(|error| error.to_string())?;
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

fn query(name: &str) -> io::Result<Vec<u8>> {
    let mut id = [0; 2];
    getrandom::fill(&mut id).map_err(|error| io::Error::other(error.to_string()))?;
    let mut query = Packet::new_query(u16::from_be_bytes(id));
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).map_err(io::Error::other)?;
    let question = Question::new(name, TYPE::SRV.into(), CLASS::IN.into(), false);
    query.questions.push(question);
    query.build_bytes_vec().map_err(io::Error::other)
}

async fn ask(
    server: SocketAddr,
    socket: &mut Option<UdpSocket>,
    query: &[u8],
    tcp_only: bool,
) -> io::Result<Vec<String>> {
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

fn read_reply(reply: &[u8]) -> io::Result<Vec<String>> {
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
    let mut found = Vec::new();
    for record in &reply.answers {
        if let RData::SRV(srv) = &record.rdata {
            found.extend(addresses(srv, &reply));
        }
    }
    Ok(found)
}

/// Returns the addresses that came with a record, or else its target for the system to resolve.
fn addresses(srv: &SRV<'_>, reply: &Packet<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for record in &reply.additional_records {
        let ip: IpAddr = match &record.rdata {
            RData::A(it) => Ipv4Addr::from(it.address).into(),
            RData::AAAA(it) => Ipv6Addr::from(it.address).into(),
            _ => continue,
        };
        if record.name == srv.target {
            found.push(SocketAddr::new(ip, srv.port).to_string());
        }
    }
    // The root as the target means that the service is not offered (RFC 2782).
    if found.is_empty() && !srv.target.get_labels().is_empty() {
        found.push(format!("{}:{}", srv.target, srv.port));
    }
    found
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
    async fn ask_lossy_server(flags: u16) -> Result<Vec<String>, String> {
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
        ask_any(&resolver, "_serf._tcp.example.test").await
    }

    #[tokio::test]
    async fn a_lost_query_is_sent_again() {
        assert_eq!(ask_lossy_server(0x8180).await, Ok(Vec::new()));
    }

    #[tokio::test]
    async fn a_referral_does_not_mean_that_there_are_no_records() {
        let error = ask_lossy_server(0x8100).await.unwrap_err();
        assert!(error.contains("does not recurse"), "{error}");
    }
}
