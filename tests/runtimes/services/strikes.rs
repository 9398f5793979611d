//! The faults that strike at a call, and what a failure shows of them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::pending;
use std::io::ErrorKind;
use std::rc::Rc;

use serf_io::fs::{self, File};
use serf_io::net::{TcpListener, TcpStream, lookup_host};
use serf_sim_runtime::{Event, EventFilter, Handle, Result, Sweep, Trial, all_faults};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;

use super::sockets::kind;
use super::{SECOND, assert_mentions, results, scenario, seconds, service};

/// Returns a scenario in which a fault waits at node 0 from the first second to the fourth.
fn waiting(nodes: usize, keys: &str) -> Trial {
    let fault = format!("{{ at = '1s', for = '3s', at_call = {{ nodes = 0, {keys} }} }}");
    scenario(nodes, &fault)
}

async fn write_synced(path: &str, text: &str) -> Result {
    let mut file = File::create(path).await?;
    file.write_all(text.as_bytes()).await?;
    file.flush().await?;
    Ok(file.sync_all().await?)
}

/// Replaces `data` in the second second. After a restart, it returns that file and `next`.
async fn replace(node: &Handle) -> Result<[Option<String>; 2]> {
    if seconds(node) == 0 {
        write_synced("data", "old").await?;
        sleep(2 * SECOND).await;
        write_synced("next", "new").await?;
        fs::rename("next", "data").await?;
        pending::<()>().await;
    }
    let data = fs::read_to_string("data").await;
    Ok([data.ok(), fs::read_to_string("next").await.ok()])
}

#[test]
fn a_crash_strikes_just_before_or_after_its_call() {
    for (point, expected) in [
        ("before = 'write'", [Some("old"), Some("")]),
        ("after = 'write'", [Some("old"), Some("new")]),
        ("before = 'rename'", [Some("old"), Some("new")]),
        ("after = 'rename'", [Some("new"), None]),
    ] {
        let found = results(&waiting(1, &format!("{point}, then = 'crash'")), 0, replace);
        assert_eq!(found, [expected.map(|it| it.map(str::to_owned))], "{point}");
    }
}

#[test]
fn a_power_loss_keeps_a_write_only_once_its_sync_is_done() {
    let survivors = |keys: &str| {
        let scenario = waiting(1, &format!("{keys}, then = 'power_off'"));
        let found = (0..40).flat_map(|seed| results(&scenario, seed, replace));
        let texts = found.map(|[_, next]| next.unwrap_or_else(|| "no file".to_owned()));
        Vec::from_iter(BTreeSet::from_iter(texts))
    };
    assert_eq!(survivors("after = 'sync'"), ["new"]);
    assert!(survivors("before = 'sync'").contains(&String::new()));
    assert_eq!(
        survivors("before = 'sync', torn = true"),
        ["n", "ne", "no file"]
    );
}

#[test]
fn a_peer_gets_what_was_sent_before_the_strike_and_nothing_else() {
    let main = async |node: &Handle| {
        if node.name() == "node-1" {
            let (mut stream, _) = TcpListener::bind("0.0.0.0:7").await?.accept().await?;
            sleep(3 * SECOND).await;
            let mut bytes = [0; 8];
            let len = stream.try_read(&mut bytes)?;
            stream.shutdown().await?;
            return Ok(bytes[..len].to_vec());
        }
        if seconds(node) == 0 {
            sleep(2 * SECOND).await;
            let mut stream = TcpStream::connect("node-1:7").await?;
            for byte in 1..=4 {
                stream.write_u8(byte).await?;
            }
        }
        pending().await
    };
    for then in ["crash", "power_off"] {
        for (point, expected) in [("before", &[1][..]), ("after", &[1, 2][..])] {
            let keys = format!("{point} = 'send', skip = 1, then = '{then}'");
            assert_eq!(results(&waiting(2, &keys), 0, main), [expected], "{keys}");
        }
    }
}

#[test]
fn a_message_through_the_node_is_a_send_too() {
    for (point, expected) in [("before", 0), ("after", 1)] {
        let scenario = waiting(2, &format!("{point} = 'send', then = 'crash'"));
        let received = results(&scenario, 0, async |node| {
            let mut messages = node.subscribe([EventFilter::Messages]);
            if node.name() == "node-1" {
                let message = messages.next().await;
                return Ok(matches!(message, Some(Ok(Event::Message { .. }))));
            }
            if seconds(node) == 0 {
                sleep(2 * SECOND).await;
                node.send("node-1", b"vote").await?;
                panic!("the process has survived");
            }
            pending().await
        });
        assert_eq!(received, vec![true; expected]);
    }
}

/// Returns the second of each start of a node that writes once a second, if it is node 0.
fn starts(keys: &str) -> Vec<(String, u64)> {
    let starts = Rc::new(RefCell::new(Vec::new()));
    let of_service = Rc::clone(&starts);
    let writing = service(async move |node| {
        if seconds(node) > 0 {
            let start = (node.name().to_string(), seconds(node));
            of_service.borrow_mut().push(start);
        }
        while node.name() == "node-0" {
            sleep(SECOND).await;
            fs::write("data", "new").await?;
        }
        pending().await
    });
    let keys = format!("nodes = [0, 1], after = 'write', then = 'crash', {keys}");
    let fault = format!("{{ at = '500ms', for = '7s', at_call = {{ {keys} }} }}");
    let report = writing.run(&scenario(3, &fault), 0).unwrap();
    assert!(report.faults.contains_key("struck_calls"));
    starts.take()
}

#[test]
fn the_keys_decide_which_calls_and_nodes_are_struck_and_for_how_long() {
    let at = |node: &str, second| (node.to_owned(), second);
    assert_eq!(starts("times = 1"), [at("node-0", 7)]);
    assert_eq!(starts("lasts = '1s', skip = 2"), [at("node-0", 4)]);
    assert_eq!(
        starts("lasts = '1s', times = 2"),
        [at("node-0", 2), at("node-0", 4)]
    );
    assert_eq!(
        starts("lasts = '1s', together = true"),
        [at("node-0", 2), at("node-1", 2)]
    );
}

#[test]
fn a_disk_that_fills_at_a_write_fails_that_write() {
    let full = waiting(1, "before = 'write', then = 'full_disk', lasts = '10ms'");
    let written = results(&full, 0, async |_| {
        let mut written = Vec::new();
        for _ in 0..3 {
            written.push(kind(fs::write("data", "new").await));
            sleep(SECOND).await;
        }
        Ok(written)
    });
    assert_eq!(written, [[Ok(()), Err(ErrorKind::StorageFull), Ok(())]]);
}

#[test]
fn a_failed_sync_loses_its_writes_although_the_next_succeeds() {
    let faults = "{ for = '1s', at_call = { nodes = 0, before = 'sync', then = 'error' } }, \
                  { at = '2s', for = '1s', crash.nodes = 0 }";
    let found = results(&scenario(1, faults), 0, async |node| {
        if seconds(node) == 0 {
            let mut file = File::create("data").await?;
            file.write_all(b"one").await?;
            assert!(file.sync_all().await.is_err());
            file.write_all(b"two").await?;
            file.sync_all().await?;
            assert_eq!(fs::read("data").await?, b"onetwo");
            pending::<()>().await;
        }
        Ok(fs::read("data").await?)
    });
    assert_eq!(found, [b"\0\0\0two"]);
}

#[test]
fn lookups_and_accepts_fail_as_often_as_their_fault_says() {
    let lookups = waiting(1, "before = 'lookup', then = 'error', times = 2");
    let found = results(&lookups, 0, async |_| {
        let mut found = Vec::new();
        for _ in 0..4 {
            found.push(lookup_host("node-0:7").await.is_ok());
            sleep(SECOND).await;
        }
        Ok(found)
    });
    assert_eq!(found, [[true, false, false, true]]);

    let accepts = waiting(1, "before = 'accept', then = 'error', times = 10");
    let errors = results(&accepts, 0, async |_| {
        let listener = TcpListener::bind("127.0.0.1:7").await?;
        sleep(SECOND).await;
        let mut clients = Vec::new();
        for _ in 0..11 {
            clients.push(TcpStream::connect("127.0.0.1:7").await?);
        }
        let mut errors = Vec::new();
        while let Err(error) = listener.accept().await {
            errors.extend(error.raw_os_error());
        }
        assert_eq!(errors.len(), 10);
        assert!(clients[0].read_u8().await.is_err());
        Ok(BTreeSet::from_iter(errors))
    });
    // EMFILE and ECONNABORTED.
    assert_eq!(errors, [BTreeSet::from([24, 103])]);
}

#[test]
fn the_default_faults_have_errors_duplicates_and_resets() {
    let files = String::from_iter((0..40).map(|seed| all_faults(seed, 3, 60 * SECOND).to_toml()));
    let error_at = |call| format!("before = \"{call}\"\nthen = \"error\"");
    let errors = ["lookup", "accept", "sync"].map(error_at);
    let links = ["\nduplicate = ", "\nsever = "];
    for part in errors.iter().map(String::as_str).chain(links) {
        assert!(files.contains(part), "{part}");
    }
}

#[test]
fn a_fault_that_cannot_exist_is_refused() {
    for (keys, key) in [
        ("then = 'crash'", "before, after"),
        ("before = 'send', then = 'error'", "at_call.then"),
        ("after = 'lookup', then = 'crash'", "at_call.then"),
        (
            "after = 'send', then = 'crash', torn = true",
            "at_call.torn",
        ),
        ("after = 'send', then = 'crash', times = 0", "at_call.times"),
    ] {
        let fault = format!("fault = [{{ at_call = {{ nodes = 0, {keys} }} }}]");
        let error = Trial::parse(&format!("lasts = '1m'\ncluster.nodes = 2\n{fault}")).unwrap_err();
        assert_mentions(&error.to_string(), &[key]);
    }
}

#[test]
fn a_failure_shows_the_calls_around_a_power_loss_and_what_that_discarded() {
    let appending = || {
        service(async |node| {
            let mut log = File::options()
                .append(true)
                .create(true)
                .open("log")
                .await?;
            while seconds(node) < 8 {
                log.write_all(b"record\n").await?;
                log.sync_all().await?;
                sleep(SECOND * 2 / 3).await;
            }
            assert_eq!(log.metadata().await?.len() % 7, 0);
            pending().await
        })
    };
    let torn = |_| waiting(1, "before = 'sync', then = 'power_off', torn = true");
    let error = Sweep::new(0..1).run(torn, appending).unwrap_err();
    let error = error.to_string();
    let (_, calls) = error.split_once("File calls of node-0:\n").expect(&error);
    let parts = [
        "node-0 called write \"log\" at offset 14: \"record\\n\"",
        "node-0 lost its power just before a sync of \"log\"",
        "node-0 lost with its power bytes of \"/log\", which had 21 and has ",
        "\\n\" has become \"\"",
        "node-0 called open \"log\" (append, create)",
    ];
    assert_mentions(calls, &parts);
}
