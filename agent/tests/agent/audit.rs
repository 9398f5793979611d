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
