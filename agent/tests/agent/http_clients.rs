//! Many HTTP clients at once, and what happens at the limits.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;
use std::time::Duration;

use crate::support::{Process, Scratch, Which, eventually, fresh_ip};

/// Starts an agent under these arguments of `ulimit`.
fn start(ulimit: &str) -> (Process, Ipv4Addr) {
    let ip = fresh_ip();
    let scratch = Scratch::new(&format!("clients-{ip}"));
    let config = r#"{"http_auth": "t", "services": [{"name": "web", "port": 80}]}"#;
    let config = scratch.write("agent.json", config);
    let flags = format!("-bind {ip} -rpc-addr {ip}:7373 -http-addr {ip}:7374");
    let script = format!(r#"ulimit {ulimit} && exec "$0" agent {flags} -config-file "$1""#);
    let args = ["-c", &script, Which::Ours.program(), &config];
    let process = Process::of(Command::new("sh").args(args));
    process.wait_for("Log data will now stream in");
    (process, ip)
}

struct Client(BufReader<TcpStream>);

impl Client {
    fn connect(ip: Ipv4Addr) -> Self {
        let stream = TcpStream::connect((ip, 7374)).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .unwrap();
        Self(BufReader::new(stream))
    }

    fn send(mut self, request: &str) -> Self {
        let head = format!("{request} HTTP/1.1\r\nAuthorization: Bearer t\r\n\r\n");
        self.0.get_mut().write_all(head.as_bytes()).unwrap();
        self
    }

    fn wait_for(&mut self, text: &str) -> String {
        let mut lines = (&mut self.0).lines().map(Result::unwrap);
        lines.find(|line| line.contains(text)).expect(text)
    }

    fn status(&mut self) -> u16 {
        self.wait_for("HTTP/1.1 ")[9..12].parse().unwrap()
    }
}

#[test]
fn five_hundred_clients_are_answered_and_follow_changes() {
    let (_agent, ip) = start("-S -n 1024");
    let crowd = |request| Vec::from_iter((0..500).map(|_| Client::connect(ip).send(request)));
    assert!(
        crowd("GET /v1/members")
            .iter_mut()
            .all(|it| it.status() == 200)
    );
    let mut followers = crowd("GET /v1/changes");
    for follower in &mut followers {
        follower.wait_for("event: cluster");
    }
    let drain = "POST /v1/service?name=web&state=out";
    assert_eq!(Client::connect(ip).send(drain).status(), 200);
    for follower in &mut followers {
        follower.wait_for(r#""state":"out""#);
    }
}

#[test]
fn clients_past_the_limit_wait_their_turn_and_silent_ones_are_closed() {
    // The limit is a quarter of this.
    let (_agent, ip) = start("-n 64");
    let _silent = Vec::from_iter((0..20).map(|_| Client::connect(ip)));
    let mut clients = Vec::from_iter((0..80).map(|_| Client::connect(ip).send("GET /metrics")));
    assert!(clients.iter_mut().all(|it| it.status() == 200));
}

#[test]
fn followers_are_limited_and_keep_out_no_other_client() {
    let (_agent, ip) = start("-n 64");
    let send = |request| Client::connect(ip).send(request);
    let mut followers = Vec::from_iter((0..16).map(|_| send("GET /v1/changes")));
    assert!(followers.iter_mut().all(|it| it.status() == 200));
    assert_eq!(send("GET /v1/changes").status(), 503);
    assert_eq!(send("GET /metrics").status(), 200);
    assert_eq!(send("POST /v1/query?name=load").status(), 200);
    followers.clear();
    let mut next = eventually("room for a follower", || {
        let mut next = send("GET /v1/changes");
        (next.status() == 200)
            .then_some(next)
            .ok_or("refused".to_owned())
    });
    next.wait_for("event: member");
}
