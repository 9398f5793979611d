//! Names for members and services, looked up as resolvers do.

use std::io::{Read as _, Write as _};
use std::net::{TcpStream, UdpSocket};
use std::time::Duration;

use crate::support::{Agent, Scratch, Which, eventually};
use serde_json::json;
use simple_dns::{CLASS, Name, Packet, Question, RCODE, TYPE};

/// A query for the addresses of a name.
pub(crate) fn query(name: &str) -> Vec<u8> {
    let mut packet = Packet::new_query(7);
    let name = Name::new(name).unwrap();
    let question = Question::new(name, TYPE::A.into(), CLASS::IN.into(), false);
    packet.questions.push(question);
    packet.build_bytes_vec().unwrap()
}

pub(crate) fn over_udp(server: &str, query: &[u8]) -> Vec<u8> {
    eventually("an answer over UDP", || {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket
            .set_read_timeout(Some(Duration::from_secs(1)))
            .unwrap();
        socket.send_to(query, server).unwrap();
        let mut answer = vec![0; 512];
        let size = socket
            .recv(&mut answer)
            .map_err(|error| error.to_string())?;
        answer.truncate(size);
        Ok(answer)
    })
}

fn over_tcp(stream: &mut TcpStream, query: &[u8]) -> Vec<u8> {
    let size = u16::try_from(query.len()).unwrap().to_be_bytes();
    stream.write_all(&[&size[..], query].concat()).unwrap();
    let mut size = [0; 2];
    stream.read_exact(&mut size).unwrap();
    let mut answer = vec![0; u16::from_be_bytes(size).into()];
    stream.read_exact(&mut answer).unwrap();
    answer
}

/// The code, and how many answers there are.
pub(crate) fn read(answer: &[u8]) -> (RCODE, usize) {
    let answer = Packet::parse(answer).unwrap();
    (answer.rcode(), answer.answers.len())
}

#[test]
fn both_transports_answer_and_only_usable_instances_resolve() {
    let scratch = Scratch::new("names");
    let ip = crate::support::fresh_ip();
    let server = format!("{ip}:8600");
    let config = json!({ "dns_addr": server, "dns_domain": "cluster.example" });
    let config = scratch.write("agent.json", &config.to_string());
    let args = ["-profile=local", "-config-file", &config];
    let agent = Agent::start_at(Which::Ours, ip, "a", &args);
    let web = query("web.service.cluster.example");
    assert_eq!(
        read(&over_udp(&server, &web)),
        (RCODE::ServerFailure, 0),
        "it knows nobody"
    );

    let join = ip.to_string();
    let args = ["-profile=local", "-tag", "svc:web=80", "-join", &join];
    let other = Agent::start(Which::Ours, "b", &args);
    let expect = |answers| {
        eventually("the answer", || {
            let found = read(&over_udp(&server, &web));
            (found == answers)
                .then_some(())
                .ok_or_else(|| format!("{found:?}"))
        });
    };
    expect((RCODE::NoError, 1));
    let mut stream = TcpStream::connect(&server).unwrap();
    assert_eq!(read(&over_tcp(&mut stream, &web)), (RCODE::NoError, 1));
    let member = query("b.node.cluster.example");
    assert_eq!(read(&over_tcp(&mut stream, &member)), (RCODE::NoError, 1));

    other.run(Which::Ours, "tags", &["-set", "svc:web=80 out"]);
    expect((RCODE::NoError, 0));
    other.run(Which::Ours, "leave", &[]);
    expect((RCODE::NameError, 0));
    // The agent reports an address that is in use.
    let taken = ["-config-file", &config];
    let mut second = Agent::spawn(Which::Ours, crate::support::fresh_ip(), "c", &taken);
    assert_eq!(second.process.exit_code(), Some(1));
    let said = second.process.lines().join("\n");
    assert!(
        said.contains(&format!("Error starting DNS listener: listen {server}")),
        "{said}"
    );
    drop(agent);
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn a_wildcard_listener_replies_from_the_address_that_was_queried() {
    let scratch = Scratch::new("names-wildcard");
    let config = scratch.write("agent.json", r#"{"dns_addr": "0.0.0.0:8600"}"#);
    // Bash connects the socket, so a reply from another address does not arrive.
    let script = r#"
        PATH=$PATH:/usr/sbin:/sbin; ip link set lo up
        "$0" agent -bind 127.0.0.1 -config-file "$1" & trap "kill $!" EXIT
        exec 3<>/dev/udp/127.0.0.9/8600
        until printf 'id\0\0\0\0\0\0\0\0\0\0' >&3 && read -rt 1 -n 1 <&3; do
            sleep 0.1; [ $SECONDS -lt 60 ] || exit 1
        done"#;
    let mut command = std::process::Command::new("unshare");
    command.args(["-rn", "bash", "-c", script, Which::Ours.program(), &config]);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
