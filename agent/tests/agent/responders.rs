//! Which RPC clients a query waits for.

use serf_agent::rpc::protocol::{self as msg, command};

use crate::support::raw::Raw;
use crate::support::{Agent, Process, Which};

fn follow(agent: &Agent, token: &str, filter: &str) -> Raw {
    let mut client = Raw::greeted(agent);
    let (auth_key, filter) = (token.to_owned(), filter.to_owned());
    client.send(command::AUTH, 2, Some(&msg::AuthRequest { auth_key }));
    client.send(command::STREAM, 3, Some(&msg::StreamRequest { filter }));
    for seq in [2, 3] {
        assert_eq!(client.header(), (seq, String::new()));
    }
    client
}

#[test]
fn a_query_waits_only_for_a_connected_client_that_may_answer_it() {
    let args = [
        "-set=rpc_auth=writer",
        "-set=rpc_read_auth=reader",
        "-event-handler=query:fail=false",
    ];
    let agent = Agent::start(Which::Ours, "a", &args);
    let command = |words: &[&str]| {
        let remote = [words[0], "-rpc-addr", &agent.rpc_addr, "-rpc-auth=writer"];
        Process::start(Which::Ours, &[&remote, &words[1..]].concat())
    };
    let _dashboard = follow(&agent, "reader", "*");
    let _inventory = follow(&agent, "writer", "member-join,query:other");
    let monitor = command(&["monitor"]);
    monitor.wait_for("Serf agent starting");
    for name in ["fail", "unhandled"] {
        command(&["query", "-timeout=1h", name]).wait_for("Total Responses: 0");
    }

    let mut responder = follow(&agent, "writer", "query");
    let query = command(&["query", "-timeout=1h", "unhandled"]);
    responder.header();
    let id = responder.body::<msg::QueryEventRecord>().id;
    let payload = Some(serf_agent::rpc::codec::Bytes(b"yes".to_vec()));
    responder.send(
        command::RESPOND,
        4,
        Some(&msg::RespondRequest { id, payload }),
    );
    query.wait_for("Response from 'a': yes");

    assert_eq!(responder.header(), (4, String::new()));
    let query = command(&["query", "-timeout=1h", "fail"]);
    responder.header();
    drop(responder);
    query.wait_for("Total Responses: 0");
}
