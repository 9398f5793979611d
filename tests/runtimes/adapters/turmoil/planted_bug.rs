//! A bug that depends on the order of events, which a sweep finds and its seed replays.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use serf_turmoil::{
    Event, Handle, LamportTime, Options, bind, run_for, sweep, sweep_in_parallel, turmoil,
};

type Setting = (LamportTime, String);
type Merge = fn(Setting, Setting) -> Setting;

/// The bug: events from different senders can arrive in a different order at each node.
const LAST_ARRIVAL_WINS: Merge = |_, new| new;
const HIGHEST_TIME_WINS: Merge = Setting::max;

/// Broadcasts this node's name as the new setting, and applies those of all nodes.
async fn service(node: Handle, delay: Duration, merge: Merge, setting: &RefCell<Setting>) {
    let mut events = node.events();
    node.join_retrying(&["web-0"], Duration::ZERO)
        .await
        .unwrap();
    tokio::time::sleep(delay).await;
    let value = node.name().as_bytes();
    node.user_event("set", value, false).await.unwrap();
    while let Some(event) = events.next().await {
        if let Ok(Event::User(set)) = event {
            let new = (set.ltime, String::from_utf8_lossy(&set.payload).into());
            setting.replace_with(|old| merge(old.clone(), new));
        }
    }
}

fn nodes_agree(seed: u64, merge: Merge) -> turmoil::Result {
    let mut sim = serf_turmoil::builder(seed).build();
    let settings: Rc<[RefCell<Setting>; 3]> = Rc::default();
    for n in 0..3 {
        let settings = settings.clone();
        sim.host(format!("web-{n}"), move || {
            let settings = settings.clone();
            async move {
                let node = bind(Options::new(format!("web-{n}"))).await?;
                let delay = Duration::from_millis(2000 + 60 * n as u64);
                service(node, delay, merge, &settings[n]).await;
                Ok(())
            }
        });
    }
    run_for(&mut sim, Duration::from_secs(5))?;
    let values = settings.each_ref().map(|it| it.take().1);
    if values.iter().any(|it| it.is_empty() || *it != values[0]) {
        return Err(format!("the nodes ended with {values:?}").into());
    }
    Ok(())
}

#[test]
fn a_sweep_finds_the_bug_and_its_seed_replays_it() -> turmoil::Result {
    let found = sweep(0..100, |seed| nodes_agree(seed, LAST_ARRIVAL_WINS)).unwrap_err();
    println!("{found}");

    let replayed = nodes_agree(found.seed, LAST_ARRIVAL_WINS).unwrap_err();
    assert_eq!(replayed.to_string(), found.reason);
    assert!(found.repeats);

    Ok(sweep_in_parallel(0..100, |seed| {
        nodes_agree(seed, HIGHEST_TIME_WINS)
    })?)
}

#[test]
fn a_seed_that_does_not_repeat_names_the_host_that_first_differs() {
    let mut other_seeds = 0..;
    let found = sweep(0..1, |_| {
        nodes_agree(other_seeds.next().unwrap(), HIGHEST_TIME_WINS)?;
        Err("wrong".into())
    });
    let details = found.unwrap_err().details;
    assert!(
        details.contains("does not repeat") && details.contains("s, web-"),
        "{details}"
    );
}
