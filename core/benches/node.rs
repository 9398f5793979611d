//! Times a node's most frequent operations. Wall time is noisy, so compare within one run.
//!
//! `cargo bench -p serf-bench-core --bench node`

#![expect(
    clippy::disallowed_methods,
    reason = "a measurement reads the real clock"
)]

mod work;

use std::hint::black_box;
use std::time::{Duration, Instant};

use criterion::{BatchSize, Criterion, criterion_group, criterion_main};

const SIZES: [usize; 3] = [100, 1_000, 10_000];

fn pings(c: &mut Criterion) {
    let mut buf = Vec::with_capacity(2048);
    for members in SIZES {
        let mut node = work::quiet_node(members);
        let ping = work::ping();
        c.bench_function(&format!("answer a ping/{members} members"), |b| {
            b.iter(|| {
                node.handle_datagram(work::addr(1), black_box(&ping), work::NOW);
                black_box(work::drain(&mut node, &mut buf))
            });
        });
    }
}

fn gossip(c: &mut Criterion) {
    for members in SIZES {
        let mut node = work::quiet_node(members);
        let known = work::announcements(50..60, 1);
        c.bench_function(&format!("10 alives already known/{members} members"), |b| {
            b.iter(|| node.handle_datagram(work::addr(1), black_box(&known), work::NOW));
        });
        // Rising incarnations keep the updates new for one warm node. A clone would copy the shared
        // table at its first write.
        let mut incarnation = 1;
        c.bench_function(&format!("10 alives that are news/{members} members"), |b| {
            b.iter_batched(
                || {
                    incarnation += 1;
                    work::announcements(50..60, incarnation)
                },
                |updates| node.handle_datagram(work::addr(1), black_box(&updates), work::NOW),
                BatchSize::SmallInput,
            );
        });
        newcomers(c, members);
    }
}

/// A member is new only once, so each clone gets enough packets to grow by a tenth. An unmeasured
/// first newcomer triggers the copy-on-write and the reallocations.
fn newcomers(c: &mut Criterion, members: usize) {
    let node = work::quiet_node(members);
    let packets = work::newcomers(members / 100 + 1);
    let (first, packets) = packets.split_first().expect("at least one");
    let mut buf = Vec::with_capacity(2048);
    c.bench_function(&format!("10 new members/{members} members"), |b| {
        b.iter_custom(|times| {
            let (mut took, mut left) = (Duration::ZERO, times as usize);
            while left > 0 {
                let mut node = node.clone();
                node.handle_datagram(work::addr(1), first, work::NOW);
                work::drain(&mut node, &mut buf);
                let now = left.min(packets.len());
                let start = Instant::now();
                for packet in &packets[..now] {
                    node.handle_datagram(work::addr(1), black_box(packet), work::NOW);
                    black_box(work::drain(&mut node, &mut buf));
                }
                took += start.elapsed();
                left -= now;
            }
            took
        });
    });
}

fn packets(c: &mut Criterion) {
    let busy = work::busy_node(200);
    let ping = work::ping();
    let mut buf = Vec::with_capacity(2048);
    c.bench_function("answer a ping with a full packet/200 queued", |b| {
        b.iter_batched_ref(
            || busy.clone(),
            |node| {
                node.handle_datagram(work::addr(1), black_box(&ping), work::later(0));
                black_box(work::drain(node, &mut buf))
            },
            BatchSize::SmallInput,
        );
    });
}

fn exchanges(c: &mut Criterion) {
    let quiet = work::quiet_node(1_000);
    let bytes = work::exchange(1_000);
    c.bench_function("merge a state exchange of 1,000 known members", |b| {
        b.iter_batched_ref(
            || {
                let mut node = quiet.clone();
                let stream = work::accept(&mut node);
                (node, stream)
            },
            |(node, stream)| work::merge(node, *stream, black_box(&bytes)),
            BatchSize::SmallInput,
        );
    });
    let mut buf = Vec::with_capacity(1 << 20);
    c.bench_function(
        "merge and answer a state exchange of 1,000 known members",
        |b| {
            b.iter_batched_ref(
                || {
                    let mut node = quiet.clone();
                    let stream = work::accept(&mut node);
                    (node, stream)
                },
                |(node, stream)| {
                    work::merge(node, *stream, black_box(&bytes));
                    black_box(work::drain(node, &mut buf))
                },
                BatchSize::SmallInput,
            );
        },
    );
}

criterion_group!(benches, pings, gossip, packets, exchanges);
criterion_main!(benches);
