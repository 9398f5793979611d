//! RandomFaults that are applied by hand.

use std::time::Duration;

use serf_turmoil::{Handle, Options, bind, run_for, turmoil};

/// Your service. In production, its node comes from `serf_tokio::bind`.
async fn service(node: Handle) -> turmoil::Result {
    let pause = Duration::from_secs(1);
    node.join_retrying(&["web-0", "web-1"], pause).await?;
    Ok(node.ended().await?)
}

#[test]
fn twenty_nodes_recover_from_loss_a_crash_and_a_broken_link() -> turmoil::Result {
    let mut sim = serf_turmoil::builder(42).fail_rate(0.01).build();
    for n in 0..20 {
        sim.host(format!("web-{n}"), move || async move {
            service(bind(Options::new(format!("web-{n}"))).await?).await
        });
    }
    run_for(&mut sim, Duration::from_secs(60))?;
    sim.crash("web-7");
    sim.partition("web-2", "web-3");
    run_for(&mut sim, Duration::from_secs(240))?;
    sim.bounce("web-7");
    run_for(&mut sim, Duration::from_secs(300))?;

    sim.client("observer", async {
        let node = bind(Options::new("observer")).await?;
        node.join_retrying(&["web-2"], Duration::ZERO).await?;
        assert_eq!(node.stats().await?.alive, 21);
        Ok(())
    });
    sim.run()
}
