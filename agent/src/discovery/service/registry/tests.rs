use tokio::time::sleep;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn register(services: &Arc<Services>, id: &str, check: &str) {
    let text = format!(r#"{{"name": "web", "id": "{id}", "port": 80, "check": {{{check}}}}}"#);
    services
        .register(parse(text.as_bytes()).unwrap().0)
        .unwrap();
}

fn states(services: &Services) -> Vec<&'static str> {
    services
        .instances()
        .iter()
        .map(|it| it.state.as_str())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_failing_ttl_check_is_deregistered_on_time_with_or_without_heartbeats() {
    let services = Arc::default();
    for id in ["repeats", "once", "never"] {
        register(&services, id, r#""ttl": "1h", "deregister_after": "10s""#);
    }
    for id in ["repeats", "once"] {
        services.heartbeat(id, None).unwrap();
        services.heartbeat(id, Some("full")).unwrap();
    }
    for _ in 0..9 {
        sleep(SECOND).await;
        services.heartbeat("repeats", Some("full")).unwrap();
    }
    assert_eq!(states(&services), ["down"; 3]);
    sleep(2 * SECOND).await;
    assert!(states(&services).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_hold_ends_on_time_without_another_heartbeat() {
    let services = Arc::default();
    register(&services, "a", r#""ttl": "1m""#);
    for failure in [None, Some("full"), None, Some("full"), None] {
        services.heartbeat("a", failure).unwrap();
    }
    for (seconds, state) in [(9, "down"), (2, "up"), (48, "up"), (2, "down")] {
        sleep(seconds * SECOND).await;
        assert_eq!(states(&services), [state]);
    }
}

#[tokio::test]
async fn a_drain_outlives_a_deregistration_and_can_be_lifted_meanwhile() {
    let services = Arc::default();
    for id in ["a", "b"] {
        register(&services, id, "");
    }
    services.set_drain("web", Some("deploy")).unwrap();
    for id in ["a", "b"] {
        services.deregister(id).unwrap();
    }
    services.set_drain("b", None).unwrap();
    assert!(services.set_drain("b", None).is_err());
    for id in ["a", "b"] {
        register(&services, id, "");
    }
    assert_eq!(states(&services), ["out", "up"]);
    assert_eq!(services.instances()[0].reason, "deploy");
}

#[tokio::test]
async fn a_drain_of_the_host_covers_later_instances_and_tags() {
    let services = Arc::default();
    register(&services, "a", "");
    services.set_drain("a", Some("")).unwrap();
    services.set_drain(WHOLE_HOST, Some("kernel")).unwrap();
    register(&services, "b", "");
    assert_eq!(states(&services), ["out", "out"]);
    let tags = serf_core::tags::of([("svc:db", "1"), ("role", "db")]);
    assert_eq!(services.own_tags(&tags)["svc:db"], "1 out");
    assert!(services.set_drain("b", None).is_err());
    services.set_drain(WHOLE_HOST, None).unwrap();
    assert_eq!(states(&services), ["out", "up"]);
    assert_eq!(services.own_tags(&tags), tags);
}

#[tokio::test]
async fn ttl_checks_continue_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(&directory.path().join("snapshot")).unwrap();
    let start = |good_ttl: &str, moved_port: u16| {
        let text = serde_json::json!([
            { "name": "good", "port": 1, "check": { "ttl": good_ttl } },
            { "name": "bad", "port": 2, "check": { "ttl": "1h", "status": "passing" } },
            { "name": "moved", "port": moved_port, "check": { "ttl": "1h" } },
            { "name": "removed", "port": 4, "check": { "ttl": "1h" } },
        ]);
        Services::start(
            parse(text.to_string().as_bytes()).unwrap().0,
            None,
            Tags::new(),
            store.clone(),
        )
    };
    let services = start("1h", 3).await.unwrap();
    for id in ["good", "bad", "moved", "removed"] {
        services
            .heartbeat(id, (id == "bad").then_some("full"))
            .unwrap();
    }
    services.deregister("removed").unwrap();
    let services = start("1h", 33).await.unwrap();
    assert_eq!(states(&services), ["up", "down", "down", "down"]);
    assert_eq!(services.instances()[1].reason, "full");
    // The time since the heartbeat counts.
    sleep(SECOND).await;
    let services = start("1s", 3).await.unwrap();
    assert_eq!(services.instances()[0].reason, "no heartbeat within 1s");
}

#[tokio::test]
async fn an_address_follows_its_host_name_and_outlasts_a_failed_lookup() {
    let text = br#"{"name": "db", "port": 1, "address": "localhost"}"#;
    let service = parse(text).unwrap().0.remove(0);
    let services = Services::start(vec![service.clone()], None, Tags::new(), None)
        .await
        .unwrap();
    let mut changes = services.changes();
    while states(&services) != ["up"] {
        changes.changed().await.unwrap();
    }
    assert_eq!(services.instances()[0].address, Some([127, 0, 0, 1].into()));

    let mut entry = Entry::new(service, None);
    let [a, b] = [1, 2].map(|n| std::net::IpAddr::from([10, 0, 0, n]));
    for (found, address, state) in [
        (Err(String::new()), None, "down"),
        (Ok(vec![a]), Some(a), "up"),
        (Ok(vec![b, a]), Some(a), "up"),
        (Err(String::new()), Some(a), "up"),
        (Ok(vec![b]), Some(b), "up"),
    ] {
        entry.record_lookup(0, found);
        let instance = entry.instance();
        assert_eq!(
            (instance.address, instance.state.as_str()),
            (address, state)
        );
    }
}
