//! Looks up SRV records, which the system's resolver does not offer.

use std::net::{IpAddr, SocketAddr};

use simple_dns::rdata::RData;
use simple_dns::{Name, TYPE};
use tokio::task::JoinSet;

use super::MAX_ADDRESSES;
use super::client::{self, Reply};
use super::resolver::{DNS_PORT, Resolver};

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
            match client::ask_any(&resolver, &name, TYPE::SRV)
                .await
                .map(targets)
            {
                Ok(found) if found.is_empty() => {}
                Ok(found) => {
                    let seeds = found.into_iter().map(|it| it.seeds(self.server));
                    return Ok(JoinSet::from_iter(seeds).join_all().await.concat());
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }
}

/// The target of an SRV record.
struct Target {
    /// An absolute name, without the final dot.
    name: String,
    port: u16,
    /// The addresses that came with the record. RFC 2782 makes them optional.
    addresses: Vec<IpAddr>,
}

/// Returns a sample of a reply's targets.
fn targets(reply: Reply) -> Vec<Target> {
    let mut records = Vec::new();
    for record in &reply.answers {
        // The root as the target means that the service is not offered (RFC 2782).
        if let RData::SRV(srv) = &record.rdata
            && !srv.target.get_labels().is_empty()
        {
            records.push(srv);
        }
    }
    fastrand::shuffle(&mut records);
    let mut targets = Vec::new();
    for srv in records.into_iter().take(MAX_ADDRESSES) {
        let glue = reply.additional.iter().filter(|it| it.name == srv.target);
        targets.push(Target {
            name: srv.target.to_string(),
            port: srv.port,
            addresses: glue.filter_map(client::address).collect(),
        });
    }
    targets
}

impl Target {
    /// Returns its addresses, if they came with it or `server` has them. Otherwise it returns its name for
    /// the system to resolve, because a private zone may point to a public name.
    async fn seeds(mut self, server: Option<SocketAddr>) -> Vec<String> {
        if let Some(server) = server.filter(|_| self.addresses.is_empty()) {
            let found = client::addresses(&Resolver::at(server), &self.name).await;
            self.addresses = found.unwrap_or_default();
        }
        if self.addresses.is_empty() {
            // The final dot keeps search domains from leading to another host.
            return vec![format!("{}.:{}", self.name, self.port)];
        }
        let with_port = |ip| SocketAddr::new(ip, self.port).to_string();
        self.addresses.iter().copied().map(with_port).collect()
    }
}

fn parse_server(text: &str) -> Result<SocketAddr, String> {
    let without_port = |_| text.parse().map(|ip| SocketAddr::new(ip, DNS_PORT));
    let server = text.parse().or_else(without_port);
    server.map_err(|_| "expected the IP address of a DNS server after '@'".to_owned())
}

#[cfg(test)]
mod tests {
    use simple_dns::rdata::{A, SRV};
    use simple_dns::{CLASS, Packet, PacketFlag, QTYPE, ResourceRecord};
    use tokio::net::UdpSocket;

    use super::*;

    /// Serves two targets without their addresses, and knows only the address of the first.
    async fn serve(socket: UdpSocket) {
        let mut message = [0; 512];
        while let Ok((size, client)) = socket.recv_from(&mut message).await {
            let query = Packet::parse(&message[..size]).unwrap();
            let question = query.questions[0].clone();
            let srv = |target| {
                let target = Name::new_unchecked(target);
                RData::SRV(SRV {
                    priority: 1,
                    weight: 1,
                    port: 7946,
                    target,
                })
            };
            let data = match question.qtype {
                QTYPE::TYPE(TYPE::SRV) => vec![srv("private.test"), srv("public.test")],
                QTYPE::TYPE(TYPE::A) if question.qname.to_string() == "private.test" => {
                    vec![RData::A(A {
                        address: 0x0a00_0002,
                    })]
                }
                _ => Vec::new(),
            };
            let mut reply = query.into_reply();
            reply.set_flags(PacketFlag::AUTHORITATIVE_ANSWER);
            let record = |data| ResourceRecord::new(question.qname.clone(), CLASS::IN, 0, data);
            reply.answers.extend(data.into_iter().map(record));
            let bytes = reply.build_bytes_vec().unwrap();
            socket.send_to(&bytes, client).await.unwrap();
        }
    }

    #[tokio::test]
    async fn the_chosen_server_is_asked_for_targets_and_others_stay_absolute_names() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let seed = format!("_serf._tcp.test@{}", socket.local_addr().unwrap());
        tokio::spawn(serve(socket));
        let mut found = Lookup::parse(&seed).unwrap().run().await.unwrap();
        found.sort();
        assert_eq!(found, ["10.0.0.2:7946", "public.test.:7946"]);
    }
}
