//! The live page, in a browser.

use std::process::Command;

use crate::many_members::announce;
use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, run};
use serde_json::{Value, json};
use serf_core::tags;

/// Headless Chromium under its driver. It exits when dropped.
struct Browser {
    driver: Process,
    session: String,
}

impl Browser {
    fn start(width: u32) -> Self {
        let driver = Process::of(Command::new("chromedriver").arg("--port=0"));
        let line = driver.wait_for("started successfully on port ");
        let port = line.rsplit(' ').next().unwrap().trim_end_matches('.');
        let mut browser = Self {
            driver,
            session: format!("http://127.0.0.1:{port}/session"),
        };
        let metrics = json!({ "width": width, "height": 800, "pixelRatio": 1 });
        let options = json!({
            "args": ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-background-networking"],
            "mobileEmulation": { "deviceMetrics": metrics },
        });
        let wanted = json!({ "alwaysMatch": { "goog:chromeOptions": options } });
        let started = browser.tell("", &json!({ "capabilities": wanted }));
        browser.session += &format!("/{}", started["sessionId"].as_str().unwrap());
        browser
    }

    fn tell(&self, what: &str, with: &Value) -> Value {
        let url = format!("{}{what}", self.session);
        let mut curl = Command::new("curl");
        curl.args([
            "-sS",
            "-H",
            "Content-Type: application/json",
            "-d",
            &with.to_string(),
            &url,
        ]);
        let output = curl.output().unwrap();
        let mut answer: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(answer["value"]["error"].is_null(), "{answer}");
        answer["value"].take()
    }

    fn open(&self, url: &str) {
        self.tell("/url", &json!({ "url": url }));
    }

    fn run(&self, script: &str) -> Value {
        self.tell("/execute/sync", &json!({ "script": script, "args": [] }))
    }

    /// Waits until the element with this id shows the text.
    fn shows(&self, id: &str, text: &str) {
        let element = format!("document.getElementById('{id}')");
        self.wait_for(&format!(
            "!{element}.hidden && {element}.innerText.includes({text:?})"
        ));
    }

    fn assert_fits_the_screen(&self) {
        let overflow =
            "return document.documentElement.scrollWidth - document.documentElement.clientWidth";
        assert_eq!(self.run(overflow), 0);
    }

    /// Waits until this is true of the page.
    fn wait_for(&self, what: &str) {
        eventually(what, || {
            let text = "return document.body.innerText";
            let holds = self.run(&format!("return !!({what})")) == true;
            holds
                .then_some(())
                .ok_or_else(|| self.run(text).to_string())
        });
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Its driver would leave it behind.
        let mut curl = Command::new("curl");
        let _ = curl.args(["-sS", "-X", "DELETE", &self.session]).output();
        self.driver.kill();
    }
}

#[serf_test_macros::needs(browser)]
#[test]
fn names_tags_and_payloads_are_text_whatever_they_contain() {
    let browser = Browser::start(390);
    let scratch = Scratch::new("page");
    let name = "<img src=x onerror=document.title='caught'>";
    let config = json!({
        "node_name": name,
        "tags": { "<script>": "<b>bold</b>" },
        "services": [{ "name": "web", "port": 80 }],
    });
    let config = scratch.write("odd.json", &config.to_string());
    let ip = fresh_ip();
    let http = format!("{ip}:7374");
    let agent = Agent::start_at(
        Which::Ours,
        ip,
        "a",
        &["-profile=local", "-http-addr", &http],
    );
    let other = fresh_ip();
    let bind = format!("{other}:7946");
    let rpc = format!("{other}:7373");
    let _odd = Process::start(
        Which::Ours,
        &[
            "agent",
            "-config-file",
            &config,
            "-bind",
            &bind,
            "-rpc-addr",
            &rpc,
            "-profile=local",
            "-join",
            &ip.to_string(),
        ],
    );

    browser.open(&format!("http://{http}/"));
    let row =
        "[...document.querySelectorAll('#list li')].find(it => it.textContent.includes('onerror'))";
    browser.wait_for(row);
    browser.run(&format!("{row}.querySelector('button').click()"));
    browser.wait_for("document.querySelector('.more td')");
    agent.run(Which::Ours, "event", &["<i>deploy</i>", "<u>v1</u>"]);
    browser.wait_for(
        "document.querySelector('#news').innerText.includes('<i>deploy</i> — <u>v1</u>')",
    );
    run(Which::Ours, &["service", "-rpc-addr", &rpc, "-out", "web"]);
    browser.wait_for("document.querySelector('#news').innerText.includes('web is out on <img')");
    let text = browser.run(&format!("return {row}.textContent"));
    let text = text.as_str().unwrap();
    for part in [name, "<script>=<b>bold</b>", "web :80"] {
        assert!(text.contains(part), "{part} is not in {text}");
    }
    let made = browser
        .run("return document.querySelectorAll('main img, main script, main u, main i i').length");
    assert_eq!(made, 0);
    assert_eq!(browser.run("return document.title"), "a · Serf");
    browser.assert_fits_the_screen();
}

#[serf_test_macros::needs(browser)]
#[test]
fn the_demo_shows_a_stopped_node_as_failed_and_explains_a_partition() {
    let browser = Browser::start(1280);
    let http = format!("{}:7374", fresh_ip());
    let demo = Process::start(Which::Ours, &["demo", "-http-addr", &http]);
    demo.wait_for(&format!("http://{http}/"));
    eventually("the page", || {
        let mut curl = Command::new("curl");
        let done = curl
            .args(["-fsS", "-o", "/dev/null", &format!("http://{http}/")])
            .output();
        let done = done.unwrap();
        done.status
            .success()
            .then_some(())
            .ok_or_else(|| format!("{done:?}"))
    });
    browser.open(&format!("http://{http}/"));
    let row =
        "[...document.querySelectorAll('#list li')].find(it => it.textContent.includes('web2'))";
    browser.wait_for(&format!("{row} && {row}.querySelector('button.act')"));
    browser.run(&format!("{row}.querySelector('button.act').click()"));
    browser.wait_for(&format!("{row}.dataset.state === 'failed'"));
    browser.wait_for(&format!("{row} === $('list').firstChild"));
    browser.shows("list", concat!(" · ", env!("CARGO_PKG_VERSION")));
    browser.shows("news", "web2 is suspected");
    browser.shows("services", "1 failed on web2");
    browser.run(&format!("{row}.querySelector('button.act').click()"));
    browser.wait_for(&format!("{row}.dataset.state === 'alive'"));

    browser.shows("cut", "Cut zone a");
    browser.run("$('cut').click()");
    browser.shows("broken", "zone=a cannot reach zone=b over UDP");
    browser.shows("matrix", "no UDP");
}

#[serf_test_macros::needs(browser)]
#[test]
fn the_page_shows_instances_and_reconnects_after_an_error_status() {
    let browser = Browser::start(1280);
    let ip = fresh_ip();
    let http = format!("{ip}:7374");
    let first = Agent::start_at(Which::Ours, ip, "first", &["-http-addr", &http]);
    browser.open(&format!("http://{http}/"));
    browser.wait_for("document.title.includes('first')");
    drop(first);
    // A proxy in front of a stopped agent answers like this, and browsers then stop retrying.
    let proxy = std::net::TcpListener::bind(&http).unwrap();
    proxy.set_nonblocking(true).unwrap();
    let (mut client, _) = eventually("a retry", || proxy.accept().map_err(|it| it.to_string()));
    drop(proxy);
    let reply = b"HTTP/1.1 502 Bad Gateway\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
    std::io::Write::write_all(&mut client, reply).unwrap();

    // Every JavaScript object has properties of these names.
    let _second = Agent::start_at(Which::Ours, ip, "__proto__", &["-http-addr", &http]);
    let other = Agent::start(Which::Ours, "constructor", &["-join", &ip.to_string()]);
    for (id, port) in [("-id=blue", "-port=81"), ("-id=green", "-port=82")] {
        other.run(Which::Ours, "service", &["-add=web", id, port, "-weight=5"]);
    }
    browser.wait_for("document.querySelector('#list').innerText.includes('web ×2')");
    browser.wait_for("document.querySelector('#notice').hidden && !members.has('first')");
    browser.run("document.querySelectorAll('.name').forEach(it => it.click())");
    browser.wait_for("/green.*:82.*weight 5/.test(document.querySelector('#list').innerText)");
    let shown = browser.run("return [0, 0.256, 9.99, 80.2, 150].map(milliseconds).join()");
    assert_eq!(shown, "0 ms,0.26 ms,10 ms,80 ms,150 ms");
}

#[serf_test_macros::needs(browser)]
#[test]
fn an_outage_comes_first_with_its_reason_also_if_it_began_before_the_page_was_opened() {
    let browser = Browser::start(390);
    let (ip, files) = (fresh_ip(), Scratch::new("page-outage"));
    let http = format!("{ip}:7374");
    let config = json!({ "allowed_signers": files.path("missing"), "signature_cluster": "c" });
    let config = files.write("agent.json", &config.to_string());
    let agent = Agent::start_at(
        Which::Ours,
        ip,
        "lb",
        &["-http-addr", &http, "-config-file", &config],
    );
    let host = Agent::start(Which::Ours, "host", &["-join", &ip.to_string()]);
    let on = |agent: &Agent, command, args: &[&str]| {
        let output = agent.run(Which::Ours, command, args);
        assert!(output.status.success(), "{output:?}");
    };
    // The instances that a member has when it first appears are no activity.
    eventually("the catalogue lists the member", || {
        let members = crate::http::get(&agent, "/v1/members")?.to_string();
        members.contains("\"host\"").then_some(()).ok_or(members)
    });
    for id in ["-id=blue", "-id=green"] {
        on(&host, "service", &["-add=web", id, "-port=80", "-ttl=1h"]);
    }
    on(
        &host,
        "service",
        &["-fail=blue", "-reason=<b>disk full</b>"],
    );
    on(&host, "state", &["-set=config/max=<u>10</u>"]);
    on(&host, "ban", &["intruder"]);

    browser.open(&format!("http://{http}/"));
    browser.shows("outage", "web has no usable instance");
    browser.shows("outage", "1 down on host: <b>disk full</b>");
    browser.wait_for("$('outage').getBoundingClientRect().top < 50");
    browser.wait_for("$('list').firstChild.matches('[data-degraded]')");
    browser.shows("services", "0 of 2 up");
    browser.shows("news", "<b>disk full</b>");
    browser.shows("keys", "<u>10</u>");
    browser.shows("bans", "intruder");
    browser.shows("health", "no-signers");
    browser.assert_fits_the_screen();

    on(&host, "service", &["-pass=green"]);
    browser.shows("services", "1 of 2 up");
    browser.wait_for("$('outage').hidden");
    browser.shows("news", "web (green) is up on host");
    on(&host, "tags", &["-set=version=2"]);
    browser.shows("news", "host added tag version=2");
    on(&agent, "state", &["-delete=config/max"]);
    browser.shows("news", "config/max was deleted");
    on(&host, "service", &["-out-all", "-reason=kernel upgrade"]);
    browser.shows("outage", "2 drained on host: kernel upgrade");
    on(&host, "leave", &[]);
    browser.shows("services", "2 left on host");
    browser.wait_for("$('outage').hidden");
}

#[serf_test_macros::needs(browser)]
#[test]
fn members_with_trouble_come_first_and_show_their_tags() {
    let browser = Browser::start(390);
    let a = crate::containers::start("a", &["-set=detection_time=10m"]);
    let join = format!("-join={}", a.ip);
    let _b = crate::containers::start("b", &[&join, "-tag=rack=r1"]);
    let z = crate::containers::start("z", &[&join, "-tag=rack=r7"]);
    browser.open(&format!("http://{}:7374/", a.ip));
    browser.wait_for("$('list').children.length === 3");
    z.process.signal("STOP");
    browser.wait_for("troubles.has('z') && $('list').firstChild.textContent.includes('rack=r7')");
    browser.wait_for("!$('list').textContent.includes('rack=r1')");
    browser.assert_fits_the_screen();
}

#[serf_test_macros::needs(browser)]
#[test]
fn a_thousand_members_are_summarised() {
    let browser = Browser::start(390);
    let ip = fresh_ip();
    let http = format!("{ip}:7374");
    let agent = Agent::start_at(
        Which::Ours,
        ip,
        "lb",
        &["-http-addr", &http, "-profile=wan"],
    );
    announce(&agent, 1000, &tags::of([("svc:web", "80 down")]));
    browser.open(&format!("http://{http}/"));
    browser.shows("services", "0 of 1000 up");
    browser.shows("outage", "web has no usable instance");
    browser.shows("news", "more like this");
    browser.wait_for("$('list').children.length === 1001");
    browser.wait_for("$('services').getBoundingClientRect().bottom < innerHeight");
    browser.assert_fits_the_screen();
}

#[serf_test_macros::needs(browser)]
#[test]
fn a_rollout_is_shown_with_its_failed_host_instead_of_its_keys() {
    let browser = Browser::start(390);
    let agent = crate::containers::start("a", &["-event-handler=user:deploy=exit 3"]);
    agent.run(Which::Ours, "state", &["-set=motd=hello"]);
    let _peer = crate::containers::start("b", &[&format!("-join={}", agent.ip)]);
    agent.run(Which::Ours, "rollout", &["-node=a", "deploy", "<i>v2</i>"]);
    browser.open(&format!("http://{}:7374/", agent.ip));
    browser.shows("rollouts", "deploy <i>v2</i>");
    browser.shows("rollouts", "a failed: exit status 3");
    browser.shows("keys", "motd");
    let has_keys = "return document.body.innerText.includes('serf/rollout')";
    assert_eq!(browser.run(has_keys), false);
    browser.assert_fits_the_screen();
}
