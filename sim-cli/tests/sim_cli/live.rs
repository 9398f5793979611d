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

#[test]
fn the_displayed_command_reproduces_the_session() {
    let page = Page::open(&["--nodes", "10", "--seed", "3"]);
    let html = page.ask("GET /", &format!("Host: {}\r\n", page.addr), "");
    assert!(html.contains("<canvas") && html.contains("requestAnimationFrame"));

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
    let ours = command.replacen("serf-sim", env!("CARGO_BIN_EXE_serf-sim"), 1);
    let again = Command::new("sh").args(["-c", &ours]).output().unwrap();
    let said = String::from_utf8(again.stdout).unwrap();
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
