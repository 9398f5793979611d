//! Service instances: registration at run time, TTL checks and HTTPS checks.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;
use std::sync::Arc;

use serde_json::{Value, json};
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, stdout};

pub(crate) fn service(agent: &Agent, args: &str) -> String {
    let args: Vec<_> = args.split(' ').collect();
    stdout(&agent.run(Which::Ours, "service", &args))
}

/// Waits until the instances that `agent` lists satisfy `condition`.
pub(crate) fn wait_until(agent: &Agent, condition: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    eventually("the instances", || {
        let text = service(agent, "-format=json");
        let listed: Vec<Value> = serde_json::from_str(&text).unwrap();
        condition(&listed).then_some(listed).ok_or(text)
    })
}

pub(crate) fn wait_for(agent: &Agent, id: &str, state: &str, reason: &str) {
    let matches = |it: &Value| {
        it["id"] == id && it["state"] == state && it["reason"].as_str().unwrap().contains(reason)
    };
    wait_until(agent, |all| all.iter().any(matches));
}

pub(crate) fn start(scratch: &Scratch, ip: Ipv4Addr, config: &Value) -> Agent {
    let config = scratch.write("agent.json", &config.to_string());
    Agent::start_at(Which::Ours, ip, "a", &["-config-file", &config])
}

#[test]
fn a_hundred_registered_instances_reach_other_agents_and_survive_a_restart() {
    let (scratch, ip) = (Scratch::new("hundred-instances"), fresh_ip());
    let config = json!({ "services_file": scratch.path("services.json") });
    let mut agent = start(&scratch, ip, &config);
    let other = Agent::start(Which::Ours, "b", &["-join", &ip.to_string()]);
    let instance =
        |n| json!({ "name": format!("app-{}", n / 2), "id": format!("i{n}"), "port": n });
    let file = json!({ "services": (1000..1099).map(instance).collect::<Value>() });
    let file = scratch.write("many.json", &format!("\u{feff}{file}\r\n"));
    agent.run(Which::Ours, "service", &["-register", &file]);
    service(
        &agent,
        "-add web -id blue -address 127.0.0.9 -port 80 -tag v1 -weight 3",
    );
    service(&agent, "-out app-500");
    let drained = |all: &[Value]| all.iter().filter(|it| it["state"] == "out").count();
    let listed = wait_until(&other, |all| all.len() == 100 && drained(all) == 2);
    assert_eq!(
        service(&other, "-detailed web"),
        "web  127.0.0.9:80  up  a  blue  weight=3  tags=v1\n"
    );

    agent.process.kill();
    let agent = start(&scratch, ip, &config);
    wait_until(&agent, |all| all == listed);
    service(&agent, "-deregister blue");
    agent.run(Which::Ours, "join", &[&other.ip.to_string()]);
    wait_until(&other, |all| all == &listed[..99]);
}

#[test]
fn a_container_registers_over_http_and_lives_by_its_heartbeats() {
    let (scratch, ip) = (Scratch::new("heartbeats"), fresh_ip());
    let config = json!({
        "http_addr": format!("{ip}:7374"), "http_auth": "t", "service": { "name": "db", "port": 1 },
    });
    let _agent = start(&scratch, ip, &config);
    let other = Agent::start(Which::Ours, "b", &["-join", &ip.to_string()]);
    let curl = |path: &str, args: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args(["-s", &format!("http://{ip}:7374{path}")]);
        stdout(&curl.args(args).output().unwrap())
    };
    let post = |path: &str, body: &str| {
        let args = [
            "-HAuthorization: Bearer t",
            "-o/dev/null",
            "-w%{http_code}",
            "-d",
            body,
        ];
        curl(&format!("/v1/service/{path}"), &args)
    };
    let register = |check| {
        post(
            "register",
            &json!({ "name": "web", "port": 80, "check": check }).to_string(),
        )
    };
    assert_eq!(register(json!({ "command": "true" })), "400");
    assert_eq!(post("pass?id=web", ""), "404");
    assert_eq!(post("deregister?id=db", ""), "409");
    assert_eq!(register(json!({ "ttl": "1h" })), "200");
    wait_for(&other, "web", "down", "no heartbeat yet");
    for _ in 0..2 {
        post("pass?id=web", "");
        wait_for(&other, "web", "up", "");
        post("fail?id=web", "disk full");
        wait_for(&other, "web", "down", "disk full");
    }
    assert!(curl("/metrics", &[]).contains("serf_service_up{id=\"web\"} 0\n"));
    // It is flapping now, but it is the last instance.
    post("pass?id=web", "");
    wait_for(&other, "web", "up", "");
    register(json!({ "ttl": "1s" }));
    wait_for(&other, "web", "down", "no heartbeat within 1s");
    register(json!({ "ttl": "1s", "deregister_after": "1s" }));
    wait_until(&other, |all| all.len() == 1);
}

/// Serves HTTPS for `web.test` to clients with a password and a header. Returns the certificate.
fn https_server(ip: Ipv4Addr) -> Vec<u8> {
    let issued = rcgen::generate_simple_self_signed(["web.test".to_owned()]).unwrap();
    let (certificate, key) = (
        issued.cert.der().clone(),
        issued.signing_key.serialize_der(),
    );
    #[allow(deprecated, reason = "only one provider is compiled in")]
    let config = ServerConfig::builder().with_no_client_auth();
    let config = Arc::new(
        config
            .with_single_cert(vec![certificate], key.try_into().unwrap())
            .unwrap(),
    );
    let listener = TcpListener::bind((ip, 8443)).unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let session = ServerConnection::new(Arc::clone(&config)).unwrap();
            let mut stream = StreamOwned::new(session, stream.unwrap());
            let lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let admitted = head.contains("Basic dTpw") && head.contains("X-Key: 1");
            let status = if admitted { 200 } else { 401 };
            let _ = write!(stream, "HTTP/1.1 {status} x\r\ncontent-length: 0\r\n\r\n");
        }
    });
    issued.cert.der().to_vec()
}

#[test]
fn https_checks_verify_the_server_and_send_credentials() {
    use base64::prelude::*;

    let (scratch, ip) = (Scratch::new("https-checks"), fresh_ip());
    let pem = BASE64_STANDARD.encode(https_server(ip));
    let pem = format!("-----BEGIN CERTIFICATE-----\n{pem}\n-----END CERTIFICATE-----\n");
    let ca = scratch.write("ca.pem", &pem);
    let checks = [
        (
            "trusted",
            json!({ "tls_ca_file": ca, "tls_server_name": "web.test" }),
        ),
        ("misnamed", json!({ "tls_ca_file": ca })),
        ("untrusted", json!({ "tls_server_name": "web.test" })),
        ("unverified", json!({ "tls_skip_verify": true })),
    ];
    let services = checks.map(|(name, mut check)| {
        check["http"] = format!("https://u:p@{ip}:8443").into();
        check["header"] = json!({ "X-Key": ["1"] });
        json!({ "name": name, "port": 8443, "check": check })
    });
    let agent = start(&scratch, ip, &json!({ "services": services }));
    wait_for(&agent, "trusted", "up", "");
    wait_for(&agent, "unverified", "up", "");
    wait_for(&agent, "misnamed", "down", "set tls_server_name");
    wait_for(&agent, "untrusted", "down", "tls_ca_file");
}

#[test]
fn a_first_check_may_outlast_the_start_of_the_agent() {
    let scratch = Scratch::new("slow-check");
    let command = format!("until [ -e {} ]; do sleep 0.1; done", scratch.path("go"));
    let check = json!({ "command": command, "timeout": "2m", "interval": "1h" });
    let config = json!({ "service": { "name": "web", "port": 80, "check": check } });
    let agent = start(&scratch, fresh_ip(), &config);
    wait_for(&agent, "web", "down", "has not finished");
    scratch.write("go", "");
    wait_for(&agent, "web", "up", "");
}

#[test]
fn a_released_services_file_keeps_its_drains() {
    let scratch = Scratch::new("released-drains");
    let file = scratch.write("services.json", "{\n  \"web\": \"out\"\n}");
    let config = json!({ "services": [{ "name": "web", "port": 80 }], "services_file": file });
    wait_for(&start(&scratch, fresh_ip(), &config), "web", "out", "");
}
