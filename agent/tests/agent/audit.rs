//! The audit trail in the log.

use crate::containers::start;
use crate::http::ask;
use crate::support::Which;

#[test]
fn changes_are_logged_with_their_client_and_on_peers_with_their_member() {
    let services =
        r#"-set=services=[{"name": "web", "port": 80}, {"name": "db", "id": "blue", "port": 81}]"#;
    let key = "-encrypt=AAAAAAAAAAAAAAAAAAAAAA==";
    let a = start("a", &[key, services, "-set=http_auth=long-token"]);
    let b = start("b", &[key, &format!("-join={}", a.ip)]);
    for (command, request, change) in [
        ("ban c", "ban c", "publishes a ban of c"),
        (
            "ban -lift c",
            "lift the ban of c",
            "publishes the end of the ban of c",
        ),
        (
            "service -out web",
            "drain the service \"web\"",
            "has drained the service \"web\"",
        ),
        (
            "service -out blue",
            "drain the service \"blue\"",
            "has drained the service \"blue\"",
        ),
        (
            "service -in web",
            "restore the service \"web\"",
            "no longer drains the service \"web\"",
        ),
        (
            "state -set k=private",
            "set the cluster key \"k\"",
            "has set the cluster key \"k\"",
        ),
    ] {
        let words: Vec<_> = command.split(' ').collect();
        a.run(Which::Ours, words[0], &words[1..]);
        let line = a.process.wait_for(&format!("asks to {request}"));
        assert!(line.contains("Audit: RPC client 127."), "{line}");
        b.process.wait_for(&format!("Audit: member a {change}"));
    }
    a.run(Which::Ours, "keys", &["-list"]);
    a.process.wait_for("asks to list the gossip keys");
    b.process.wait_for(&format!(
        "Audit: member a at {}:7946 asks for list-keys",
        a.ip
    ));
    ask(
        &a,
        "POST",
        "/v1/state?delete=k",
        &["Authorization: Bearer long-token"],
    );
    let line = a.process.wait_for("asks to delete the cluster key");
    assert!(line.contains("Audit: HTTP client 127."), "{line}");
    b.process.wait_for("the cluster key \"k\" was deleted");
    for agent in [a, b] {
        assert!(!agent.process.lines().concat().contains("private"));
    }
}

#[test]
fn every_change_and_every_wrong_token_is_logged() {
    let a = start(
        "a",
        &["-set=http_auth=long-token", "-set=rpc_auth=rpc-token"],
    );
    for (command, line) in [
        ("event deploy private", "asks to send the event \"deploy\""),
        (
            "query -timeout=1ms load private",
            "asks to send the query \"load\"",
        ),
        ("tags -set role=private", "asks to set the tags role"),
        (
            "service -add web -port 80",
            "asks to register the service \"web\"",
        ),
        (
            "service -deregister web",
            "asks to deregister the service \"web\"",
        ),
        (
            "state -local -set k=private",
            "asks to set the local key \"k\"",
        ),
        (
            "force-leave b",
            "asks to force the leave of the member \"b\"",
        ),
        ("join 127.0.0.1:x", "asks to join 127.0.0.1:x"),
        ("queue -purge", "asks to purge"),
        ("members -rpc-auth=private", "shows a wrong token"),
    ] {
        let (name, args) = command.split_once(' ').unwrap();
        let args = Vec::from_iter(["-rpc-auth=rpc-token"].into_iter().chain(args.split(' ')));
        a.run(Which::Ours, name, &args);
        assert!(a.process.wait_for(line).contains("Audit: RPC client 127."));
    }
    for token in ["private", "long-token"] {
        let header = format!("Authorization: Bearer {token}");
        ask(&a, "POST", "/v1/event?name=restart", &[&header]);
    }
    a.process.wait_for("asks to send the event \"restart\"");
    let mut lines = a.process.lines();
    assert!(!lines.concat().contains("private"));
    lines.retain(|line| line.contains("Audit: HTTP client"));
    assert!(lines[0].ends_with("shows a wrong token"), "{lines:?}");
}

#[test]
fn an_import_is_one_line() {
    let a = start("a", &[]);
    let b = start("b", &[&format!("-join={}", a.ip)]);
    let keys = (0..3000).map(|n| (format!("app/{n:04}"), "value"));
    let keys = serde_json::to_string(&std::collections::BTreeMap::from_iter(keys)).unwrap();
    let files = crate::support::Scratch::new("import");
    a.run(
        Which::Ours,
        "state",
        &["-import", &files.write("keys.json", &keys)],
    );
    a.process
        .wait_for("asks to set 3000 cluster keys, from \"app/0000\" to \"app/2999\"");
    b.process.wait_for("to \"app/2999\"");
    let audited =
        |agent: &crate::support::Agent| agent.process.lines().concat().matches("Audit").count();
    assert_eq!(audited(&a), 1);
    assert!(audited(&b) < 20, "{:?}", b.process.lines());
}

#[test]
fn signals_and_refused_writes_are_logged() {
    let tokens = [
        "http_auth=long-token",
        "http_read_auth=read-token",
        "rpc_auth=rpc-token",
    ];
    let tokens = tokens.map(|token| format!("-set={token}"));
    let a = start("a", &tokens.each_ref().map(String::as_str));
    for (path, headers) in [
        ("/v1/event", &["Authorization: Bearer read-token"][..]),
        ("/v1/state", &[]),
        (
            "/v1/query",
            &[
                "Authorization: Bearer long-token",
                "Origin: http://other.example",
            ],
        ),
    ] {
        assert_eq!(ask(&a, "POST", path, headers).0, 403);
        let line = a.process.wait_for(&format!("is refused {path:?}"));
        assert!(line.contains("Audit: HTTP client 127."), "{line}");
    }
    a.run(Which::Ours, "force-leave", &["b"]);
    a.process
        .wait_for("is refused \"force-leave\": it has not shown a token");
    a.process.signal("HUP");
    a.process
        .wait_for("Audit: the signal SIGHUP asks to reload");
    a.process.signal("INT");
    a.process.wait_for("Audit: the signal SIGINT asks to leave");
}
