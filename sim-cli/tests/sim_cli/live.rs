//! Tests of `serf-sim live` over HTTP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

/// A server process that is killed on drop.
struct Page {
    child: Child,
    addr: String,
}

impl Drop for Page {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _gone = self.child.wait();
    }
}

impl Page {
    fn open(args: &[&str]) -> Self {
        let mut child = Command::new(env!("CARGO_BIN_EXE_serf-sim"))
            .args(["live", "--port", "0"])
            .args(args)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        let stdout = child.stdout.take().unwrap();
        BufReader::new(stdout).read_line(&mut line).unwrap();
        let addr = line
            .strip_prefix("http://")
            .and_then(|it| it.split('/').next());
        let addr = addr.unwrap().to_owned();
        Self { child, addr }
    }

    /// Sends a request with these headers, and returns the whole response.
    fn ask(&self, request: &str, headers: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(&self.addr).unwrap();
        let length = body.len();
        write!(
            stream,
            "{request} HTTP/1.1\r\nConnection: close\r\nContent-Length: {length}\r\n{headers}\r\n{body}"
        )
        .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }

    fn wish(&self, wish: &str) -> serde_json::Value {
        let headers = format!("Host: {}\r\nContent-Type: application/json\r\n", self.addr);
        let answer = self.ask("POST /wish", &headers, wish);
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 200"), "{answer}");
        serde_json::from_str(body).unwrap()
    }
}

/// Runs a command that the page shows, and returns its output.
#[cfg(unix)]
fn shell(command: &str) -> String {
    let ours = command.replacen("serf-sim", env!("CARGO_BIN_EXE_serf-sim"), 1);
    let output = Command::new("sh").args(["-c", &ours]).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the error with which `--repeat` refuses a link.
fn refusal(link: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_serf-sim"));
    let output = command.args(["live", "--repeat", link]).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{link}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
#[cfg(unix)]
fn a_link_repeats_a_run_whatever_its_steps_were() {
    let scenarios: [&[&str]; 3] = [
        &["--nodes", "10"],
        &["s21-churn", "--nodes", "12"],
        &["s01-split-halves", "--set", "network.loss=0.05"],
    ];
    for arguments in scenarios {
        let page = Page::open(arguments);
        // Actions at one instant, and a millisecond apart, coincide with the packets that they cause.
        for wish in [
            r#"{"event":1}"#,
            r#"{"crash":[5,3,4,3]}"#,
            r#"{"run":1}"#,
            r#"{"cut":[0,1]}"#,
            r#"{"network":[0.5,0.1]}"#,
            r#"{"run":9999.6}"#,
            r#"{"run":7000}"#,
            r#"{"heal":null}"#,
            r#"{"run":333}"#,
            r#"{"start":[3]}"#,
            r#"{"run":2000}"#,
            r#"{"event":0}"#,
        ] {
            assert!(page.wish(wish)["wrong"].is_null(), "{wish}");
        }
        let about = &page.wish(r#"{"about":null}"#)["about"];
        let [link, repeat, trace] =
            ["link", "repeat", "trace"].map(|it| about[it].as_str().unwrap());
        assert!(link.contains("&until=19.334&") && link.contains("&do=0:crash:3-5&"));
        assert_eq!(shell(repeat).split_whitespace().last(), Some(trace));
    }
}

#[test]
fn a_link_that_was_cut_short_is_noticed() {
    let page = Page::open(&["--nodes", "5"]);
    page.wish(r#"{"crash":[1]}"#);
    page.wish(r#"{"run":5000}"#);
    let about = page.wish(r#"{"about":null}"#);
    let link = about["about"]["link"].as_str().unwrap();
    let error = refusal(link.strip_suffix("&do=0:crash:1").unwrap());
    assert!(error.contains("not the run that the link"), "{error}");
}

#[test]
fn a_bad_link_is_refused_with_the_cause() {
    for (link, cause) in [
        (
            "http://host/#sead=1",
            r#""sead=1", expected scenario, seed"#,
        ),
        ("seed=1&seed=2", "this key only once"),
        ("seed=-1", "a whole number"),
        ("scenario=Cargo.toml", "no built-in scenario"),
        ("scenario=%1B%5B2J", r#""\u{1b}[2J""#),
        ("nodes=2001", "at most 2000"),
        ("fanout=0", "gossip_nodes"),
        ("until=NaN", "a time from 0 to 86400"),
        ("until=1e30", "a time from 0 to 86400"),
        ("until=1&trace=12ab", "a hash"),
        ("do=2:heal&do=1:heal", "in the order"),
        ("do=1:crash:0-4000000000", "ascending nodes"),
        ("do=1:crash:1-9,1-9", "ascending nodes"),
        ("do=1:latency:inf", "a latency from 0"),
        ("nodes=3&do=1:event:3", "there is no node 3"),
        (&"do=1:heal&".repeat(3_001), "too long"),
    ] {
        let error = refusal(link);
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_full_link_takes_no_more_actions_and_still_opens() {
    let page = Page::open(&["--nodes", "600"]);
    let odd: Vec<_> = (1..600).step_by(2).collect();
    let wish = serde_json::json!({ "start": odd }).to_string();
    let wrong = (0..100).find_map(|_| page.wish(&wish)["wrong"].as_str().map(str::to_owned));
    assert!(wrong.unwrap().contains("full"));
    let link = &page.wish(r#"{"about":null}"#)["about"]["link"];
    let opened = page.wish(&serde_json::json!({ "open": link }).to_string());
    assert_eq!(opened["about"]["link"], *link);
}

#[test]
#[cfg(unix)]
fn the_displayed_command_reproduces_the_session() {
    let page = Page::open(&["--nodes", "10", "--seed", "3"]);
    let html = page.ask("GET /", &format!("Host: {}\r\n", page.addr), "");
    let script = page.ask("GET /main.js", &format!("Host: {}\r\n", page.addr), "");
    assert!(html.contains("<canvas") && script.contains("requestAnimationFrame"));

    assert_eq!(page.wish("{\"run\":1000}")["frame"]["running"], 10);
    page.wish("{\"crash\":[3]}");
    page.wish("{\"event\":4}");
    page.wish("{\"network\":[20,null]}");
    let frame = page.wish("{\"run\":9000}");
    assert_eq!(frame["frame"]["states"], "rrrdrrrrrr");
    let story = page.wish("{\"story\":3}")["story"].to_string();
    assert!(story.contains("crashes"), "{story}");

    let about = page.wish("{\"about\":null}");
    let command = about["about"]["command"].as_str().unwrap();
    let said = shell(command);
    assert!(said.contains("seed 3, 10 nodes"), "{command}: {said}");
    assert!(
        said.lines()
            .any(|line| line.split_whitespace().eq(["crashes", "1"])),
        "{said}"
    );

    let larger = page.wish("{\"begin\":[12,100,4]}");
    assert_eq!(
        (&larger["about"]["nodes"], &larger["about"]["fanout"]),
        (&12.into(), &4.into())
    );
    let wrong = page.wish("{\"begin\":[0,100,4]}")["wrong"].to_string();
    assert!(wrong.contains("cluster.nodes is 0"), "{wrong}");
}

#[test]
fn cross_origin_requests_are_rejected() {
    let page = Page::open(&["--nodes", "5"]);
    let status = |request, headers: &str, body| {
        let answer = page.ask(request, headers, body);
        answer.split(' ').nth(1).unwrap_or_default().to_owned()
    };
    let ours = format!("Host: {}\r\n", page.addr);
    let json = "Content-Type: application/json\r\n";
    let run = "{\"run\":1}";
    assert_eq!(status("GET /", "Host: example.com\r\n", ""), "403");
    assert_eq!(status("POST /wish", &ours, run), "404");
    assert_eq!(status("POST /wish", &format!("{ours}{json}"), run), "200");
    assert_eq!(
        status("POST /wish", &format!("{ours}{json}"), "{\"fly\":1}"),
        "400"
    );
}
