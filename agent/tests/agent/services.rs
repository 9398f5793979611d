//! Services: their checks, and how the cluster sees them.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, run, stderr, stdout};
use serde_json::json;

/// A web server that answers every request with a status of the test's choice.
fn web_server(ip: Ipv4Addr) -> Arc<AtomicU16> {
    let status = Arc::new(AtomicU16::new(200));
    let listener = TcpListener::bind((ip, 8080)).unwrap();
    let shared = Arc::clone(&status);
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 1024]);
            let status = shared.load(Ordering::Relaxed);
            let _ = write!(stream, "HTTP/1.1 {status} x\r\ncontent-length: 0\r\n\r\n");
        }
    });
    status
}

/// Waits until this agent lists exactly these services.
fn wait_for_services(agent: &Agent, expected: &[&str]) {
    eventually("the services", || {
        let listed = stdout(&agent.run(Which::Ours, "service", &[]));
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let listed: Vec<String> = listed.lines().map(words).collect();
        (listed == expected)
            .then_some(())
            .ok_or_else(|| format!("{listed:?} instead of {expected:?}"))
    });
}

#[test]
fn the_state_of_a_service_reaches_all_members_and_other_tags_stay() {
    let scratch = Scratch::new("health");
    let ip = fresh_ip();
    let status = web_server(ip);
    let config = json!({
        "tags": { "dc": "x" },
        "services": [
            { "name": "web", "port": 8080,
              "check": { "http": format!("http://{ip}:8080/health"), "interval": "1s" } },
            { "name": "db", "port": 5432,
              "check": { "tcp": format!("{ip}:5432"), "interval": "1s" } },
            { "name": "plain", "port": 9 },
        ]
    });
    let config = scratch.write("agent.json", &config.to_string());
    let args = ["-profile=local", "-config-file", &config];
    let agent = Agent::start_at(Which::Ours, ip, "a", &args);
    let join = ip.to_string();
    let other = Agent::start(Which::Ours, "b", &["-profile=local", "-join", &join]);
    let [db, plain, web] = ["db", "plain", "web"].map(|name| {
        let port = json!({ "db": 5432, "plain": 9, "web": 8080 })[name].clone();
        move |state: &str| format!("{name} {ip}:{port} {state} a")
    });
    wait_for_services(&other, &[&db("down"), &plain("up"), &web("up")]);

    status.store(503, Ordering::Relaxed);
    wait_for_services(&other, &[&db("down"), &plain("up"), &web("down")]);
    agent
        .process
        .wait_for("Service 'web' is down: it answers with status 503");
    let _db = TcpListener::bind((ip, 5432)).unwrap();
    status.store(204, Ordering::Relaxed);
    wait_for_services(&other, &[&db("up"), &plain("up"), &web("up")]);

    // Other tags are kept, and cannot override those of services.
    let set = ["-set", "new=1", "-set", "svc:web=1", "-delete", "svc:db"];
    let output = agent.run(Which::Ours, "tags", &set);
    assert!(output.status.success(), "{}", stdout(&output));
    let tags = "dc=x,new=1,svc:db=5432,svc:plain=9,svc:web=8080";
    eventually("all tags", || {
        let listed = stdout(&other.run(Which::Ours, "members", &["-tag", "svc:web=8080"]));
        listed
            .trim_end()
            .ends_with(tags)
            .then_some(())
            .ok_or(listed)
    });
    let wide = format!("wide={}", "x".repeat(445));
    let output = agent.run(Which::Ours, "tags", &["-set", &wide]);
    assert!(
        stdout(&output).contains("limit of 512 bytes"),
        "there is no room for `down`"
    );

    status.store(500, Ordering::Relaxed);
    let line = agent.process.wait_for("Service 'web' is down again: ");
    assert!(line.contains("must pass for 10s"), "{line}");
}

#[test]
fn a_service_stays_out_until_it_is_taken_back_in_also_after_a_restart() {
    let scratch = Scratch::new("out");
    let config = json!({
        "services": [{ "name": "web", "port": 80 }],
        "services_file": scratch.path("services.json"),
    });
    let config = scratch.write("agent.json", &config.to_string());
    let args = ["-config-file", config.as_str()];
    let ip = fresh_ip();
    let mut agent = Agent::start_at(Which::Ours, ip, "a", &args);
    let output = agent.run(Which::Ours, "service", &["-out", "web"]);
    assert_eq!(stdout(&output), "Service 'web' is taken out of service\n");
    let out = format!("web {ip}:80 out a");
    wait_for_services(&agent, &[&out]);
    agent.process.kill();
    let agent = Agent::start_at(Which::Ours, ip, "a", &args);
    wait_for_services(&agent, &[&out]);
    agent.run(Which::Ours, "service", &["-in", "web"]);
    wait_for_services(&agent, &[&format!("web {ip}:80 up a")]);

    let output = agent.run(Which::Ours, "service", &["-out", "cache"]);
    assert_eq!(output.status.code(), Some(1));
    let words = "Error changing service: this agent offers no service 'cache' (it offers web)\n";
    assert_eq!(stdout(&output), words);
}

#[serf_test_macros::needs(reference)]
#[test]
fn hashicorps_agents_show_services_and_can_offer_them() {
    let scratch = Scratch::new("mixed");
    let config = json!({ "services": [{ "name": "web", "port": 80 }] });
    let config = scratch.write("agent.json", &config.to_string());
    let ours = Agent::start(Which::Ours, "a", &["-config-file", &config]);
    let join = ours.ip.to_string();
    let theirs = ["-join", &join, "-tag", "svc:web=81"];
    let theirs = Agent::start(Which::Reference, "b", &theirs);
    let both = [
        format!("web {}:80 up a", ours.ip),
        format!("web {}:81 up b", theirs.ip),
    ];
    let both = both.each_ref().map(String::as_str);
    wait_for_services(&ours, &both);
    wait_for_services(&theirs, &both);
    let usable = theirs.run(Which::Reference, "members", &["-tag", "svc:web=80"]);
    assert!(stdout(&usable).starts_with("a "), "{}", stdout(&usable));
    let refused = theirs.run(Which::Ours, "service", &["-out", "web"]);
    assert!(stdout(&refused).contains("does not support this command"));
}

#[test]
fn a_member_that_returns_without_records_keeps_none_of_its_instances() {
    let scratch = Scratch::new("rollback");
    let config = json!({ "services": [{ "name": "api", "port": 81, "tags": ["v1"] }] });
    let config = scratch.write("agent.json", &config.to_string());
    let (lb, ip) = (Agent::start(Which::Ours, "lb", &[]), fresh_ip());
    let join = format!("-join={}", lb.ip);
    for more in ["-wire=memberlist", "-wire=auto"] {
        let before = Agent::start_at(Which::Ours, ip, "w", &[&join, "-config-file", &config]);
        eventually("the record", || {
            let listed = stdout(&lb.run(Which::Ours, "service", &["-detailed"]));
            listed.contains("tags=v1").then_some(()).ok_or(listed)
        });
        drop(before);
        let _after = Agent::start_at(Which::Ours, ip, "w", &[&join, "-tag=svc:web=80", more]);
        wait_for_services(&lb, &[&format!("web {ip}:80 up w")]);
    }
}

#[test]
fn a_file_in_hcl_is_named() {
    let scratch = Scratch::new("hcl");
    let file = scratch.write("web.hcl", "service {\n}\n");
    for (path, code) in [(scratch.path(""), 0), (file, 1)] {
        let output = run(
            Which::Ours,
            &["agent", "-check-config", "-config-file", &path],
        );
        let text = stdout(&output) + &stderr(&output);
        assert!(
            text.contains("web.hcl") && text.contains("HCL is not supported"),
            "{text}"
        );
        assert_eq!(output.status.code(), Some(code));
    }
}

#[test]
fn mistakes_in_services_keep_an_agent_from_starting() {
    let scratch = Scratch::new("mistakes");
    for (config, words) in [
        (
            json!({ "services": [{ "name": "web", "port": 80, "check": { "interval": "1s" } }] }),
            "Invalid services: 'web': check needs exactly one of http, tcp, command, args and ttl",
        ),
        (
            json!({ "services": [{ "name": "web", "port": 80 }], "protocol": 2 }),
            "Failed to setup the Serf agent: services and protocol: protocol 2 advertises only the \
             'role' tag, so it cannot advertise services",
        ),
    ] {
        let config = scratch.write("agent.json", &config.to_string());
        let output = run(Which::Ours, &["agent", "-config-file", &config]);
        assert_eq!(stdout(&output), format!("==> {words}\n"));
        assert_eq!(output.status.code(), Some(1));
    }
}

/// Starts a load balancer that lists the members with `web` in the file `out`.
fn balancer(scratch: &Scratch, ip: Ipv4Addr, join: &str) -> Agent {
    let source = "{% for s in services.web | default([]) %}{{ s.node }} {% endfor %}\
                  of {{ members | length }}";
    let config = json!({
        "snapshot_path": scratch.path("snapshot"), "leave_on_terminate": true, "retry_join": [join],
        "templates": [{
            "source": scratch.write("source", source), "destination": scratch.path("out"),
            "wait": "10ms",
        }],
    });
    let config = scratch.write("lb.json", &config.to_string());
    Agent::start_at(Which::Ours, ip, "lb", &["-config-file", &config])
}

fn wait_for_file(scratch: &Scratch, expected: &str) {
    eventually("the file", || {
        let text = std::fs::read_to_string(scratch.path("out")).unwrap_or_default();
        (text == expected).then_some(()).ok_or(text)
    });
}

#[test]
fn a_restarted_balancer_that_meets_only_another_seed_keeps_its_backends() {
    let (scratch, ip) = (Scratch::new("remembered"), fresh_ip());
    let web = Agent::start(Which::Ours, "w", &["-tag=svc:web=80"]);
    let mut lb = balancer(&scratch, ip, &web.ip.to_string());
    wait_for_file(&scratch, "w of 2");
    lb.process.signal("TERM");
    lb.process.exit_code();

    // Its gossip port accepts connections, but it cannot take part.
    web.process.signal("STOP");
    let seed = Agent::start(Which::Ours, "seed", &[]);
    let _lb = balancer(&scratch, ip, &seed.ip.to_string());
    wait_for_file(&scratch, "w of 3");
}

#[test]
fn a_released_doubt_file_moves_into_the_store() {
    let (scratch, ip, backend) = (Scratch::new("released-doubt"), fresh_ip(), fresh_ip());
    let _ports = [7946, 8080].map(|port| TcpListener::bind((backend, port)).unwrap());
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let released = include_str!("../released/da044f1/snapshot.doubt")
        .replace("127.0.0.2", &backend.to_string())
        .replace("1798307000", &now.to_string());
    let file = scratch.write("snapshot.doubt", &released);
    for _ in 0..2 {
        scratch.write("out", "");
        let _lb = balancer(&scratch, ip, &fresh_ip().to_string());
        wait_for_file(&scratch, "w of 2");
        assert!(!std::path::Path::new(&file).exists());
    }
}
