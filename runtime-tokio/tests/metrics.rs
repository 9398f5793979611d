//! The `metrics` feature.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use serf_tokio::Options;

#[derive(Default)]
struct Values(Mutex<BTreeMap<Key, Arc<AtomicU64>>>);

impl Values {
    fn cell(&self, key: &Key) -> Arc<AtomicU64> {
        let mut values = self.0.lock().unwrap();
        values.entry(key.clone()).or_default().clone()
    }

    fn get(&self, name: &'static str, node: &'static str) -> u64 {
        let key = Key::from_parts(name, &[("node", node)]);
        self.cell(&key).load(Ordering::Relaxed)
    }
}

impl Recorder for Values {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.cell(key))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.cell(key))
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

#[tokio::test(start_paused = true)]
async fn counters_are_reported_per_node_and_add_up_across_restarts() {
    let values = Values::default();
    let _recorder = metrics::set_default_local_recorder(&values);
    for (name, total) in [("a", 2), ("b", 2), ("a", 4)] {
        let node = serf_tokio::bind(Options::new(name).bind("127.0.0.1:0"))
            .await
            .unwrap();
        node.user_event("running", b"", false).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        assert_eq!(values.get("serf_user_events_total", name), total - 1);
        assert_eq!(f64::from_bits(values.get("serf_members_alive", name)), 1.0);
        node.user_event("stopping", b"", false).await.unwrap();
        node.shutdown().await;
        assert_eq!(values.get("serf_user_events_total", name), total);
    }
}
