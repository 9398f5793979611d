//! Looks up SRV records, which the system's resolver does not offer.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use resolv_conf::Config;
use simple_dns::rdata::{RData, SRV};
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

const DNS_PORT: u16 = 53;

/// How long one server may take for one name.
const SERVER_TIMEOUT: Duration = Duration::from_secs(3);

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
        let (servers, names) = match self.server {
            Some(server) => (vec![server], vec![self.name.clone()]),
            None => {
                // Without the file, the system's resolver also asks this host.
                let file = std::fs::read("/etc/resolv.conf").unwrap_or_default();
                let (config, _ignored_lines) = Config::parse_with_errors(&file);
                let servers = config.get_nameservers_or_local().into_iter();
                let servers = servers.map(|ip| SocketAddr::new(ip.into(), DNS_PORT));
                (servers.collect(), candidates(&self.name, &config))
            }
        };
        let mut result = Ok(Vec::new());
        for name in names {
            match ask_any(&servers, &name).await {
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

/// Returns the names to try, in the order of resolv.conf(5).
fn candidates(name: &str, config: &Config) -> Vec<String> {
    if name.ends_with('.') {
        return vec![name.to_owned()];
    }
    let domains = config.get_last_search_or_domain();
    let mut names: Vec<_> = domains.map(|domain| format!("{name}.{domain}")).collect();
    if name.matches('.').count() >= config.ndots as usize {
        names.insert(0, name.to_owned());
    } else {
        names.push(name.to_owned());
    }
    names
}

async fn ask_any(servers: &[SocketAddr], name: &str) -> Result<Vec<String>, String> {
    let mut failures = Vec::new();
    for &server in servers {
        match timeout(SERVER_TIMEOUT, ask(server, name)).await {
            Ok(Ok(found)) => return Ok(found),
            Ok(Err(error)) => failures.push(format!("DNS server {server}: {error}")),
            Err(_) => failures.push(format!("DNS server {server} does not answer")),
        }
    }
    Err(failures.join("; "))
}

async fn ask(server: SocketAddr, name: &str) -> io::Result<Vec<String>> {
    let mut id = [0; 2];
    getrandom::fill(&mut id).map_err(|error| io::Error::other(error.to_string()))?;
    let mut query = Packet::new_query(u16::from_be_bytes(id));
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).map_err(io::Error::other)?;
    let question = Question::new(name, TYPE::SRV.into(), CLASS::IN.into(), false);
    query.questions.push(question);
    let query = query.build_bytes_vec().map_err(io::Error::other)?;

    let mut reply = over_udp(server, &query).await?;
    if reply
        .get(FLAGS_OFFSET)
        .is_some_and(|it| it & TRUNCATED != 0)
    {
        reply = over_tcp(server, &query).await?;
    }
    let reply = Packet::parse(&reply).map_err(io::Error::other)?;
    if !matches!(reply.rcode(), RCODE::NoError | RCODE::NameError) {
        return Err(io::Error::other(format!("error {:?}", reply.rcode())));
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

async fn over_udp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any = if server.is_ipv4() {
        "0.0.0.0:0"
    } else {
        "[::]:0"
    };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(server).await?;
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

    #[test]
    fn search_domains_apply_as_in_a_pod() {
        let config = Config::parse("search ns.svc svc\noptions ndots:3\n").unwrap();
        assert_eq!(candidates("a.b", &config), ["a.b.ns.svc", "a.b.svc", "a.b"]);
        assert_eq!(candidates("a.b.c.d", &config)[0], "a.b.c.d");
        assert_eq!(candidates("a.b.", &config), ["a.b."]);
    }
}
