use super::*;
use crate::network::Ratio;
use crate::rng::Draws;

const MS: u64 = 1_000_000;

/// A round trip of 100 ms.
const PASSES: Fate = Fate {
    leaves: 0,
    arrives: Some(50 * MS),
    acked: Some(100 * MS),
};
const LOST: Fate = Fate {
    leaves: 0,
    arrives: None,
    acked: None,
};

fn connected() -> Flow {
    Flow {
        round_trip: Some(100 * MS),
        ..Flow::default()
    }
}

/// Sends for up to ten minutes. Returns the bytes that arrived, and the millisecond of the last.
fn transfer(mut flow: Flow, len: usize, mut fate: impl FnMut(u64) -> Fate) -> (usize, u64) {
    flow.write(len);
    let mut arrived = 0;
    let mut last = 0;
    let mut wake = Some(0);
    while let Some(now) = wake.filter(|&now| now < 600_000 * MS) {
        wake = flow.advance(now, true, |_| fate(now));
        while let Some((at, bytes)) = flow.pop_arrival() {
            arrived += bytes;
            last = at.max(last);
        }
    }
    (arrived, last / MS)
}

/// Returns the milliseconds at which a packet is sent over a dead link.
fn attempts(flow: Flow) -> Vec<u64> {
    let mut times = Vec::new();
    transfer(flow, 1, |now| {
        times.push(now / MS);
        LOST
    });
    times
}

#[test]
fn a_lost_handshake_is_repeated_after_a_second_with_backoff_up_to_two_minutes() {
    let times = attempts(Flow::default());
    assert_eq!(times[..4], [0, 1_000, 3_000, 7_000]);
    assert_eq!(times[9] - times[8], 120_000);
}

#[test]
fn a_lone_lost_packet_is_repeated_after_the_round_trip_and_200_ms() {
    assert_eq!(attempts(connected())[..3], [0, 300, 900]);
}

fn on_linux(flow: Flow) -> Flow {
    Flow {
        follows_linux: true,
        ..flow
    }
}

#[test]
fn linux_repeats_a_handshake_and_a_lone_packet_sooner() {
    let handshakes = [0, 1_000, 2_000, 3_000, 4_000, 5_000, 7_000, 11_000];
    assert_eq!(attempts(on_linux(Flow::default()))[..8], handshakes);
    assert_eq!(
        attempts(on_linux(connected()))[..5],
        [0, 300, 600, 1_200, 2_400]
    );
}

#[test]
fn linux_keeps_the_initial_window_after_one_lost_handshake_but_not_after_two() {
    for (lost, packets) in [(1, 10), (2, 1)] {
        let mut flow = on_linux(Flow::default());
        flow.write(1);
        for second in 0..=lost {
            let fate = if second < lost { LOST } else { PASSES };
            flow.advance(second * 1_000 * MS, true, |_| fate);
        }
        assert_eq!(flow.window.packets(), packets);
    }
}

#[test]
fn the_window_starts_at_ten_packets_and_doubles_each_round_trip() {
    for (packets, took) in [(10, 50), (11, 150), (30, 150), (31, 250), (700, 650)] {
        let len = packets * MAX_PAYLOAD;
        assert_eq!(transfer(connected(), len, |_| PASSES), (len, took));
    }
}

#[test]
fn a_loss_before_other_packets_costs_one_round_trip() {
    let mut fates = [LOST].into_iter();
    let result = transfer(connected(), 5_000, |_| fates.next().unwrap_or(PASSES));
    assert_eq!(result, (5_000, 150));
}

#[test]
fn only_one_window_arrives_without_acknowledgements() {
    let unacked = Fate {
        acked: None,
        ..PASSES
    };
    let (arrived, _) = transfer(connected(), 1 << 20, |_| unacked);
    assert_eq!(arrived, 10 * MAX_PAYLOAD);
}

#[test]
fn the_rate_under_loss_follows_the_square_root_law() {
    for loss in [0.005, 0.02] {
        let mut draws = Draws::new(1, 2, 3, 4, 5);
        let fate = |_| {
            if Ratio::from(loss).hits(&mut draws) {
                LOST
            } else {
                PASSES
            }
        };
        let (arrived, took) = transfer(connected(), 20_000 * MAX_PAYLOAD, fate);
        assert_eq!(arrived, 20_000 * MAX_PAYLOAD);
        let per_round_trip = 20_000.0 / (took as f64 / 100.0);
        let ratio = per_round_trip / libm::sqrt(1.5 / loss);
        assert!((0.7..1.4).contains(&ratio), "{ratio} at a loss of {loss}");
    }
}

#[test]
fn a_slow_host_queues_two_packets_of_a_stream_at_a_time() {
    let mut flow = connected();
    flow.write(1 << 20);
    let mut leaves = 0;
    let wake = flow.advance(0, true, |_| {
        leaves += 10 * MS;
        Fate { leaves, ..PASSES }
    });
    assert_eq!((leaves, wake), (20 * MS, Some(20 * MS)));
}
