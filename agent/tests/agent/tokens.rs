//! Tokens: that no client reads one, what handlers use instead, and how they are replaced.

use std::process::Command;

use serde_json::json;

use crate::containers::start;
use crate::http::ask;
use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, run, stderr, stdout};

const FULL: &str = "full-4f1c9a7e";
const READ: &str = "read-20b7c3d1";
const WEB: &str = "web-5e\"81f0aa";

fn say(agent: &Agent, token: &str, line: &str) -> String {
    let words: Vec<_> = line.split(' ').collect();
    let args = [&["-rpc-auth", token], &words[1..]].concat();
    let output = agent.run(Which::Ours, words[0], &args);
    stdout(&output) + &stderr(&output)
}

#[test]
fn no_reply_page_or_metric_holds_a_secret() {
    let scratch = Scratch::new("tokens");
    // The reason of a check is cut in the middle of the token.
    let noise = "x".repeat(135);
    let config = json!({
        "rpc_auth": FULL, "rpc_read_auth": READ, "http_auth": WEB, "tags": { "note": WEB },
        "event_handlers": [format!("user=A={FULL} false"), format!("query=echo {FULL}")],
        "services": [
            { "name": "web", "port": 80, "check": { "command": format!("echo {noise} {FULL}; exit 2") } },
            { "name": "api", "port": 81, "meta": { "url": "user:pass-77aa0c" },
              "check": { "http": "http://user:pass-77aa0c@127.0.0.1:1/" } },
        ],
    });
    let agent = start(
        "a",
        &[
            "-config-file",
            &scratch.write("c.json", &config.to_string()),
        ],
    );
    say(&agent, FULL, &format!("state -set copy={FULL}"));
    say(&agent, FULL, "event -coalesce=false deploy");
    agent.process.wait_for("Error invoking");

    let reads = [
        "info",
        "members",
        "service -detailed -format json",
        "state",
        "state -export",
    ];
    let reads = reads.map(|line| say(&agent, READ, line));
    let paths = [
        "/metrics",
        "/healthz",
        "/v1/members",
        "/v1/services",
        "/v1/states",
    ];
    let pages = paths.map(|path| ask(&agent, "GET", path, &[]).1);
    let answer = say(&agent, FULL, "query secret");
    for text in reads.iter().chain(&pages).chain([&answer]) {
        let leaks = ["full-4", "81f0aa", "77aa0c"]
            .iter()
            .any(|it| text.contains(it));
        assert!(
            !leaks && (text.contains("(hidden)") || text.contains("handler")),
            "{text}"
        );
    }
    let args = [
        "agent",
        "-check-config",
        "-config-file",
        &scratch.path("c.json"),
    ];
    let shown = stdout(&run(Which::Ours, &args));
    assert!(shown.contains("A=(hidden) false"), "{shown}");
    // A client that may write gets data as it is.
    assert_eq!(say(&agent, FULL, "state -get copy").trim(), FULL);
}

#[test]
fn a_token_that_is_a_word_stays_in_data_and_is_hidden_in_command_lines_and_output() {
    let check = json!({ "command": "echo A=production; exit 2" });
    let agent = start(
        "a",
        &[
            "-set=rpc_auth=production",
            &format!("-set=rpc_read_auth={READ}"),
            &format!(
                "-set=services={}",
                json!({ "name": "web", "port": 80, "check": check })
            ),
            "-tag=env=production",
            "-event-handler=user=A=production false",
            "-event-handler=query=echo $SERF_TAG_ENV",
        ],
    );
    say(&agent, "production", "event -coalesce=false deploy");
    agent.process.wait_for("Error invoking");
    let page = |path| ask(&agent, "GET", path, &[]).1;
    let response = say(&agent, "production", "query env");
    for data in [say(&agent, READ, "members"), page("/v1/members"), response] {
        assert!(data.contains("production"), "{data}");
    }
    let reads = ["info", "service -detailed", "queue", "scenario"].map(|it| say(&agent, READ, it));
    let pages = ["/metrics", "/healthz", "/v1/services"].map(page);
    let texts = reads.concat() + &pages.concat();
    assert!(
        texts.contains("A=(hidden)") && !texts.contains("A=production"),
        "{texts}"
    );
}

#[test]
fn a_reload_replaces_the_tokens_of_clients_and_handlers_keep_theirs() {
    let scratch = Scratch::new("tokens");
    let handler = format!(
        "user={} tags -set ran=$SERF_USER_EVENT",
        Which::Ours.program()
    );
    let configure = |rpc: &str, http: &str| {
        let config =
            json!({ "rpc_auth": rpc, "http_read_auth": http, "event_handlers": [handler] });
        scratch.write("c.json", &config.to_string())
    };
    let agent = start("a", &["-config-file", &configure("rpc-old", "http-old")]);
    let status = |path, token: &str| {
        ask(
            &agent,
            "GET",
            path,
            &[&format!("Authorization: Bearer {token}")],
        )
        .0
    };
    let run_handler = |token, name: &str| {
        say(&agent, token, &format!("event -coalesce=false {name}"));
        eventually("the handler's call", || {
            let members = say(&agent, token, "members");
            members
                .contains(&format!("ran={name}"))
                .then_some(())
                .ok_or(members)
        });
    };
    run_handler("rpc-old", "first");
    for path in ["/", "/metrics", "/v1/members", "/v1/changes", "/v1/states"] {
        assert_eq!(status(path, "wrong"), 401, "{path}");
    }
    agent.process.wait_for("shows a wrong token");
    assert_eq!(
        (status("/livez", ""), status("/metrics", "http-old")),
        (200, 200)
    );
    assert_eq!(
        ask(&agent, "GET", "/healthz", &[]),
        (503, "{}\n".to_owned())
    );

    let args = ["monitor", "-rpc-addr", &agent.rpc_addr, "-rpc-auth=rpc-old"];
    let mut monitor = Process::start(Which::Ours, &args);
    monitor.wait_for("Serf agent starting");
    let url = format!("http://{}:7374/v1/changes", agent.ip);
    let mut follower = Process::of(Command::new("curl").args(["-sSN", "-u", "any:http-old", &url]));
    follower.wait_for("event: cluster");

    configure("rpc-new", "http-new");
    let report = say(&agent, "rpc-old", "reload");
    assert!(
        report.contains("Applied: http_read_auth, rpc_auth"),
        "{report}"
    );
    assert_eq!(
        (monitor.exit_code(), follower.exit_code()),
        (Some(1), Some(0))
    );
    assert!(say(&agent, "rpc-old", "members").contains("Invalid authentication"));
    assert_eq!(
        ["http-old", "http-new"].map(|it| status("/metrics", it)),
        [401, 200]
    );
    run_handler("rpc-new", "second");
}

#[test]
fn a_handler_calls_its_own_agent_and_others_with_or_without_an_inherited_token() {
    let serf = Which::Ours.program();
    for inherited in ["", READ] {
        let other = start("other", &[&format!("-set=rpc_auth={inherited}")]);
        let (ip, there) = (fresh_ip(), &other.rpc_addr);
        let (bind, rpc) = (format!("-bind={ip}"), format!("-rpc-addr={ip}:7373"));
        let handler = format!(
            "-event-handler=member-join={serf} info && {serf} tags -rpc-addr={there} -set called=yes"
        );
        let token = format!("-set=rpc_auth={FULL}");
        let args = ["agent", "-node=own", &bind, &rpc, &token, &handler];
        let _own = Process::start_in(Which::Ours, &args, &[("SERF_RPC_AUTH", inherited)]);
        eventually("the handler's calls", || {
            let members = say(&other, inherited, "members");
            members.contains("called=yes").then_some(()).ok_or(members)
        });
    }
}
