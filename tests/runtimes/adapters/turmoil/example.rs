//! The test that docs/guides/embedding/turmoil.md shows.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serf_turmoil::{JoinOptions, Options, RandomFaults, SeedError, sweep};

const HOSTS: [&str; 4] = ["a", "b", "c", "d"];

#[test]
fn all_instances_agree_on_the_owners_after_any_faults() -> Result<(), SeedError> {
    sweep(0..5, |seed| {
        let views = Rc::new(RefCell::new(BTreeMap::new()));
        let mut sim = serf_turmoil::builder(seed).build();
        for name in HOSTS {
            let views = views.clone();
            sim.host(name, move || {
                let views = views.clone();
                async move {
                    // In production, this is `serf_tokio::bind`.
                    let node = serf_turmoil::bind(Options::new(name)).await?;
                    let view = node.view().await?;
                    views.borrow_mut().insert(name, view);
                    let retrying = JoinOptions::new().retry(Duration::from_secs(1));
                    node.join_with(&HOSTS, retrying).await?;
                    Ok(node.ended().await?)
                }
            });
        }
        RandomFaults::new(seed, HOSTS).run(&mut sim)?;

        let owners = |host| {
            let owners = views.borrow()[host].owners("user:42", 4);
            Vec::from_iter(owners.iter().map(|it| it.name().clone()))
        };
        assert_eq!(owners("a").len(), 4);
        assert_eq!(HOSTS.map(owners), ["a"; 4].map(owners));
        Ok(())
    })
}
