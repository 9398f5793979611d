//! An idle driver sends and answers probes without allocating.
#![cfg(target_os = "linux")]

use std::time::Duration;

use serf_tokio::{Config, Handle, Options};
use tokio::runtime::Builder;

/// Returns the probes of both nodes, and a count that grows whenever one of them times out.
async fn probes(nodes: &[Handle; 2]) -> (u64, u64) {
    let (mut probes, mut late) = (0, 0);
    for node in nodes {
        let counters = node.stats().await.expect("the node runs").counters;
        probes += counters.probes;
        late += counters.late_acks + counters.failed_probes + counters.probes_saved_by_helpers;
    }
    (probes, late)
}

#[test]
fn pings_and_acks_do_not_allocate() {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("tokio starts");
    let config = Config {
        probe_interval: Duration::from_millis(10),
        probe_timeout: Duration::from_millis(10),
        push_pull_interval: Duration::ZERO,
        ..Config::local()
    };
    let options = |name, addr| Options::new(name).bind(addr).config(config.clone());
    let nodes = runtime.block_on(async {
        let a = serf_tokio::bind(options("a", "127.82.0.1:0")).await;
        let b = serf_tokio::bind(options("b", "127.82.0.2:0")).await;
        let nodes = [a.expect("a starts"), b.expect("b starts")];
        let seed = nodes[0].bind_addr().to_string();
        let joined = nodes[1].join(&[seed]).await;
        assert_eq!(joined.expect("b joins").contacted.len(), 1);
        nodes
    });
    let run = || runtime.block_on(async { tokio::time::sleep(Duration::from_millis(100)).await });
    // Wait until the join has spread and the buffers have grown.
    while runtime.block_on(probes(&nodes)).0 < 200 {
        run();
    }
    // Measure only between commands, because commands allocate.
    let (mut made, mut allocations) = (0, 0);
    for _ in 0..1_000 {
        let (probes_before, late_before) = runtime.block_on(probes(&nodes));
        let counted = allocation_counter::measure(run).count_total;
        let (probes_after, late_after) = runtime.block_on(probes(&nodes));
        // A busy machine makes probes time out. A node that recovers from that is not idle, and may allocate.
        if late_after == late_before {
            allocations += counted;
            made += probes_after - probes_before;
        }
        if made >= 300 {
            break;
        }
    }
    assert!(
        made >= 300,
        "only {made} probes in periods without a timeout"
    );
    println!("{allocations} allocations in {made} probes, pings and acks of both sides");
    assert!(allocations < made / 10, "{allocations} in {made} probes");
}
