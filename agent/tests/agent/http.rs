//! The cluster over HTTP.

use std::process::Command;

use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip};
use serde_json::{Value, json};

const TOKEN: &str = "t0ken";

/// Status code and body of a request with these headers.
pub(crate) fn ask(agent: &Agent, method: &str, path: &str, headers: &[&str]) -> (u16, String) {
    let url = format!("http://{}:7374{path}", agent.ip);
    let mut curl = Command::new("curl");
    curl.args(["-sS", "-X", method, "-w", "\n%{http_code}", &url]);
    curl.args(headers.iter().flat_map(|header| ["-H", header]));
    let output = curl.output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let (body, status) = text.rsplit_once('\n').unwrap();
    (status.parse().unwrap(), body.to_owned())
}

pub(crate) fn get(agent: &Agent, path: &str) -> Result<Value, String> {
    match ask(agent, "GET", path, &[]) {
        (200, body) => Ok(serde_json::from_str(&body).unwrap()),
        refused => Err(format!("{refused:?}")),
    }
}

fn start(scratch: &Scratch, name: &str, more: Value, args: &[&str]) -> Agent {
    let ip = fresh_ip();
    let mut config = json!({ "http_addr": format!("{ip}:7374"), "profile": "local" });
    config
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    let config = scratch.write(&format!("{name}.json"), &config.to_string());
    let args = [&["-config-file", &config], args].concat();
    Agent::start_at(Which::Ours, ip, name, &args)
}

/// Two web servers that know each other; the first has a token.
fn two(scratch: &Scratch) -> [Agent; 2] {
    let web = json!({ "tags": { "role": "web" }, "services": [{ "name": "web", "port": 80 }] });
    let mut first = web.clone();
    first["http_auth"] = TOKEN.into();
    first["event_handlers"] = json!(["query:load=echo 1"]);
    let first = start(scratch, "web1", first, &[]);
    let second = start(scratch, "web2", web, &["-join", &first.ip.to_string()]);
    eventually("two members", || match get(&first, "/v1/members")? {
        Value::Array(members) if members.len() == 2 => Ok(()),
        other => Err(other.to_string()),
    });
    [first, second]
}

/// The commands that a page of the manual shows.
fn shown(page: &str) -> impl Iterator<Item = &str> {
    page.lines().filter(|line| line.starts_with("curl "))
}

#[test]
fn the_commands_of_the_manual_work() {
    let scratch = Scratch::new("http-manual");
    let [agent, _other] = two(&scratch);
    let page = include_str!("../../../docs/reference/http.md");
    let address = format!("{}:7374", agent.ip);
    for line in shown(page) {
        let line = line.replace("127.0.0.1:7374", &address);
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("exec {line}")])
            .env("TOKEN", TOKEN);
        if line.ends_with("/changes") {
            Process::of(&mut shell).wait_for("event: cluster");
            continue;
        }
        let output = shell.output().unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{line}: {:?}", output.stderr);
        assert!(
            said.starts_with(['[', '{']) && !said.starts_with("[]"),
            "{line}: {said}"
        );
    }
    assert_eq!(shown(page).count(), 11);
}

#[test]
fn filters_select_and_unknown_ones_are_refused() {
    let scratch = Scratch::new("http-filters");
    let [agent, other] = two(&scratch);
    let names = |path: &str| -> Vec<String> {
        let found = get(&agent, path).unwrap();
        let name = |it: &Value| {
            it["name"]
                .as_str()
                .or(it["node"].as_str())
                .unwrap()
                .to_owned()
        };
        found.as_array().unwrap().iter().map(name).collect()
    };
    assert_eq!(names("/v1/members?name=web2&name=x"), ["web2"]);
    assert_eq!(names("/v1/members?service=web&tag=role=web").len(), 2);
    assert_eq!(names("/v1/members?tag=role=db"), [""; 0]);
    assert_eq!(names("/v1/services?state=up&node=web1"), ["web1"]);
    let (status, why) = ask(&agent, "GET", "/v1/members?nmae=a", &[]);
    assert_eq!(status, 400);
    assert!(why.contains("unknown parameter 'nmae'"), "{why}");
    let (status, why) = ask(&agent, "GET", "/v1/targets?service=web&state=Up", &[]);
    assert_eq!(
        status, 400,
        "and not an empty list, which has its targets forgotten"
    );
    assert!(
        why.contains("expected one of up, down, out, failed"),
        "{why}"
    );
    assert_eq!(ask(&agent, "GET", "/v1/why?node=nobody", &[]).0, 404);
    let (status, why) = ask(&agent, "GET", "/v1/nope", &[]);
    let why: Value = serde_json::from_str(&why).unwrap();
    assert_eq!(status, 404);
    assert!(
        why["error"].as_str().unwrap().contains("/v1/members"),
        "{why}"
    );

    let targets = get(&agent, "/v1/targets?service=web").unwrap();
    assert_eq!(targets[1]["targets"], json!([format!("{}:80", other.ip)]));
    assert_eq!(targets[1]["labels"]["__meta_serf_node"], "web2");
    assert_eq!(targets[1]["labels"]["__meta_serf_tag_role"], "web");
}

#[test]
fn an_agent_that_has_not_joined_returns_an_error_instead_of_an_empty_list() {
    let scratch = Scratch::new("http-alone");
    let agent = start(&scratch, "a", json!({}), &[]);
    for path in ["members", "services", "states", "targets"] {
        let (status, why) = ask(&agent, "GET", &format!("/v1/{path}"), &[]);
        assert_eq!(status, 503, "{path}: {why}");
        assert!(why.contains("has not joined its cluster"), "{why}");
    }
}

#[test]
fn writes_need_the_token_and_cross_site_requests_are_refused() {
    let scratch = Scratch::new("http-token");
    let [agent, _other] = two(&scratch);
    let out = "/v1/service?name=web&state=out";
    let token = format!("Authorization: Bearer {TOKEN}");
    assert_eq!(ask(&agent, "POST", out, &[]).0, 403);
    assert_eq!(
        ask(&agent, "POST", out, &["Authorization: Bearer x"]).0,
        403
    );
    assert_eq!(ask(&agent, "GET", out, &[&token]).0, 405);
    let foreign = "Origin: http://evil.example";
    assert_eq!(ask(&agent, "POST", out, &[&token, foreign]).0, 403);
    assert_eq!(ask(&agent, "GET", "/v1/members", &[foreign]).0, 403);
    assert_eq!(
        ask(&agent, "GET", "/v1/members", &["Host: evil.example"]).0,
        403
    );
    let up = get(&agent, "/v1/services?state=up").unwrap();
    assert_eq!(up.as_array().unwrap().len(), 2, "nothing has changed");

    assert_eq!(
        ask(&agent, "POST", out, &[&token]),
        (200, "{}\n".to_owned())
    );
    eventually("the service is out", || {
        let found = get(&agent, "/v1/services?state=out")?;
        let is_out = found[0]["node"] == "web1";
        is_out.then_some(()).ok_or_else(|| found.to_string())
    });
}

#[test]
fn a_follower_receives_suspicions_failures_and_events() {
    let scratch = Scratch::new("http-changes");
    let [agent, mut other] = two(&scratch);
    let url = format!("http://{}:7374/v1/changes", agent.ip);
    let following = Process::of(Command::new("curl").args(["-sSN", &url]));
    following.wait_for(r#""node":"web1""#);
    agent.run(Which::Ours, "event", &["deploy", "<v2>"]);
    following.wait_for(r#""name":"deploy","payload":"<v2>""#);
    // Control characters are escaped.
    agent.run(Which::Ours, "event", &["odd", "\u{9b}1m"]);
    following.wait_for(r#""payload":"\u009b1m""#);
    other.process.kill();
    following.wait_for(r#""status":"alive","#);
    following.wait_for(r#""suspicion":""#);
    following.wait_for(r#""status":"failed""#);
    following.wait_for(r#""event":"member-failed""#);
}
