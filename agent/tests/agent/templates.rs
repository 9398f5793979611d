//! Templates: files that follow the cluster.

use std::fs;
use std::process::Command;

use crate::support::{Agent, Scratch, Which, eventually, stdout};
use serde_json::json;

const SOURCE: &str = "{% for s in services.web %}\n{{ s.address }}\n{% endfor %}\n";

/// Waits until the file has exactly this content.
fn wait_for_content(path: &str, expected: &str) {
    eventually("the content of a file", || {
        let content = fs::read_to_string(path).unwrap_or_default();
        (content == expected)
            .then_some(())
            .ok_or_else(|| format!("{content:?} instead of {expected:?}"))
    });
}

/// Starts an agent with this template and further settings.
pub(crate) fn follower(scratch: &Scratch, template: &serde_json::Value, args: &[&str]) -> Agent {
    let mut template = template.clone();
    template["source"] = scratch.write("list.j2", SOURCE).into();
    template["destination"] = scratch.path("list").into();
    template["wait"] = "100ms".into();
    let config = json!({ "templates": [template] }).to_string();
    let config = scratch.write("agent.json", &config);
    let mut all = vec!["-profile=local", "-config-file", config.as_str()];
    all.extend(args);
    Agent::start(Which::Ours, "lb", &all)
}

fn web(name: &str, join: &str) -> Agent {
    let args = ["-profile=local", "-tag", "svc:web=80", "-join", join];
    Agent::start(Which::Ours, name, &args)
}

#[test]
fn a_file_follows_the_services_and_its_command_runs_only_when_it_changed() {
    let scratch = Scratch::new("follow");
    let runs = scratch.path("runs");
    let command = format!("wc -l < {} >> {runs}", scratch.path("list"));
    let lb = follower(&scratch, &json!({ "command": command }), &[]);
    let list = scratch.path("list");
    fs::write(&list, "from before\n").unwrap();
    let join = lb.ip.to_string();
    let a = web("a", &join);
    wait_for_content(&runs, "1\n");
    wait_for_content(&list, &format!("{}:80\n", a.ip));
    // A change that is none for the file.
    a.run(Which::Ours, "tags", &["-set", "x=1"]);
    let b = web("b", &join);
    wait_for_content(&runs, "1\n2\n");
    let mut both = [a.ip, b.ip];
    both.sort_by_key(|ip| *ip != a.ip);
    wait_for_content(&list, &format!("{}:80\n{}:80\n", both[0], both[1]));
    b.run(Which::Ours, "leave", &[]);
    wait_for_content(&runs, "1\n2\n1\n");
    wait_for_content(&scratch.path(".list.serf-old"), "");

    let tried = scratch.write("try.j2", "{{ services.web | length }} of {{ node.name }}");
    let output = lb.run(Which::Ours, "render", &[&tried]);
    assert_eq!(stdout(&output), "1 of lb");
    let wrong = scratch.write("wrong.j2", "\n{{ nope }}");
    let output = lb.run(Which::Ours, "render", &[&wrong]);
    assert!(
        stdout(&output).contains("wrong.j2:2"),
        "{}",
        stdout(&output)
    );
    let large = scratch.write("large.j2", &"x".repeat(1 << 20));
    let said = stdout(&lb.run(Which::Ours, "render", &[&large]));
    assert!(said.contains("the limit of 1048576"), "{said}");
}

#[test]
fn a_refused_file_is_rolled_back_and_a_failed_update_is_retried() {
    let scratch = Scratch::new("refused");
    let (fine, ready, ran) = (
        scratch.path("fine"),
        scratch.path("ready"),
        scratch.path("ran"),
    );
    let tries = scratch.path("tries");
    let template = json!({
        "check": format!("echo >> {tries}; test -e {fine} || {{ echo no good: $$; exit 1; }}"),
        "command": format!("test -e {ready} && echo ran >> {ran}"),
    });
    let list = scratch.write("list", "from before\n");
    let lb = follower(&scratch, &template, &[]);
    let a = web("a", &lb.ip.to_string());
    lb.process.wait_for("no good: ");
    wait_for_content(&tries, "\n\n");
    // The new file is in place until the second check has ended.
    wait_for_content(&list, "from before\n");
    fs::write(&fine, "").unwrap();
    lb.process.wait_for("written, but");
    let lines = lb.process.lines();
    let told = lines.iter().filter(|line| line.contains("no good"));
    assert_eq!(told.count(), 1, "the same again, but for a number");
    wait_for_content(&list, &format!("{}:80\n", a.ip));
    fs::write(&ready, "").unwrap();
    wait_for_content(&ran, "ran\n");
}

#[test]
fn a_check_of_the_new_file_by_its_path_comes_before_it_is_in_place() {
    let scratch = Scratch::new("a draft");
    let (list, seen) = (scratch.write("list", "from before\n"), scratch.path("seen"));
    let check = format!("cat %s '{list}' >'{seen}'; test -e '{seen}.fine'");
    let lb = follower(&scratch, &json!({ "check": check }), &[]);
    let a = web("a", &lb.ip.to_string());
    let new = format!("{}:80\n", a.ip);
    wait_for_content(&seen, &format!("{new}from before\n"));
    assert_eq!(fs::read_to_string(&list).unwrap(), "from before\n");
    scratch.write("seen.fine", "");
    wait_for_content(&list, &new);
}

#[test]
fn a_hangup_takes_up_changed_services_and_templates() {
    let scratch = Scratch::new("hangup");
    let list = scratch.path("list");
    let write = |services: &[&str], source: &str| {
        let service = |name: &&str| json!({ "name": name, "port": 80 });
        let services: Vec<_> = services.iter().map(service).collect();
        let template = json!({
            "source": scratch.write("list.j2", source), "destination": list, "wait": "100ms",
        });
        let config = json!({ "services": services, "templates": [template] });
        scratch.write("agent.json", &config.to_string())
    };
    let config = write(&["api", "web"], "{{ services | join(' ') }}\n");
    let args = ["-profile=local", "-config-file", &config];
    let agent = Agent::start(Which::Ours, "a", &args);
    let join = agent.ip.to_string();
    let _other = Agent::start(Which::Ours, "b", &["-profile=local", "-join", &join]);
    wait_for_content(&list, "api web\n");
    write(&["cache", "web"], "now {{ services | join(' ') }}\n");
    agent.process.signal("HUP");
    wait_for_content(&list, "now cache web\n");
    write(&[], "none {{ services | length }}\n");
    agent.process.signal("HUP");
    wait_for_content(&list, "none 0\n");
    // Only the text of the template.
    write(&[], "new\n");
    agent.process.signal("HUP");
    wait_for_content(&list, "new\n");
    agent.process.wait_for("==> Reloaded the templates");
}

#[test]
fn only_a_change_of_its_text_delays_a_template() {
    let scratch = Scratch::new("independent");
    let (list, started) = (scratch.path("list"), scratch.path("started"));
    let source = scratch.write("list.j2", "{{ node.tags.x }}");
    let (broken, failing) = (
        scratch.write("broken.j2", "{{ state.none }}"),
        scratch.path("failing"),
    );
    let hang = format!("echo >> {started}; while test -e {started}; do sleep 0.2; done");
    let http = format!("{}:7374", crate::support::fresh_ip());
    let config = json!({ "doubt_below": 0, "http_addr": http, "tags": { "x": "1" }, "templates": [
        { "source": source, "destination": scratch.path("slow"), "wait": "1ms", "command": hang },
        { "source": broken, "destination": failing, "wait": "1ms" },
        { "source": source, "destination": list, "wait": "1s:1h" },
    ]});
    let config = scratch.write("agent.json", &config.to_string());
    let agent = Agent::start(Which::Ours, "a", &["-config-file", &config]);
    wait_for_content(&started, "\n");
    // Without a reload, an edit has no effect.
    fs::write(&source, "half-written").unwrap();
    agent.run(Which::Ours, "tags", &["-set", "x=2"]);
    eventually("the file, while unrelated changes go on", || {
        agent.run(Which::Ours, "event", &["noise"]);
        let content = fs::read_to_string(&list).unwrap_or_default();
        (content == "2").then_some(()).ok_or(content)
    });
    assert_eq!(
        fs::read_to_string(&started).unwrap(),
        "\n",
        "it still hangs"
    );

    let warns = |expected| {
        eventually("the warning", || {
            let health = Command::new("curl")
                .arg(format!("http://{http}/healthz"))
                .output();
            let health = stdout(&health.unwrap());
            (health.contains(&failing) == expected)
                .then_some(())
                .ok_or(health)
        });
    };
    warns(true);
    agent.run(Which::Ours, "state", &["-set", "none=1"]);
    warns(false);
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn a_mounted_file_is_written_in_place_even_in_a_read_only_directory() {
    for access in ["rw", "ro"] {
        let scratch = Scratch::new(&format!("mounted-{access}"));
        fs::create_dir(scratch.path("etc")).unwrap();
        let behind = scratch.write("behind", "from before");
        let config = json!({ "doubt_below": 0, "templates": [{
            "source": scratch.write("list.j2", "{{ node.name }}"),
            "destination": scratch.write("etc/list", ""),
            "wait": "1ms", "check": "grep -qx a %s", "command": "true",
        }]});
        scratch.write("agent.json", &config.to_string());
        let ip = crate::support::fresh_ip();
        let script = format!(
            "mount --bind -o {access} etc etc && mount --bind behind etc/list && \
             exec \"$0\" agent -node a -bind {ip} -rpc-addr {ip}:7373 -config-file agent.json"
        );
        let mut command = Command::new("unshare");
        command.args(["-rm", "sh", "-c", &script, Which::Ours.program()]);
        crate::support::Process::of(command.current_dir(scratch.path("")))
            .wait_for("Template: wrote");
        assert_eq!(fs::read_to_string(behind).unwrap(), "a");
    }
}

#[test]
fn a_splay_spreads_the_commands_of_one_change() {
    let scratch = Scratch::new("splay");
    let source = scratch.write("source", "new");
    let template = |index: usize| {
        json!({
            "source": source, "destination": scratch.write(&format!("file{index}"), "old"), "wait": "0s",
            "splay": "4s", "command": format!("date +%s%3N >> {}", scratch.path("times")),
        })
    };
    let config = json!({ "templates": Vec::from_iter((0..12).map(template)) });
    let config = scratch.write("agent.json", &config.to_string());
    let agent = Agent::start(Which::Ours, "a", &["-config-file", &config]);
    let _peer = web("b", &agent.ip.to_string());
    let times: Vec<u64> = eventually("all commands", || {
        let text = fs::read_to_string(scratch.path("times")).unwrap_or_default();
        let times = Vec::from_iter(text.lines().map(|line| line.parse().unwrap()));
        (times.len() == 12).then_some(times).ok_or(text)
    });
    // Twelve random delays fall within one second once in 100,000 runs.
    assert!(times[11] - times[0] > 1000, "{times:?}");
}
