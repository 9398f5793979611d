//! Derives the failure detector's settings from `detection_time`.

use std::ops::RangeInclusive;
use std::time::Duration;

use serf_core::Config;

use crate::duration::GoDuration;

const DETECTION_TIMES: RangeInclusive<Duration> = Duration::from_secs(2)..=Duration::from_secs(600);

/// The fewest probe intervals in the detection time.
const MIN_INTERVALS: u32 = 8;

/// The probe intervals that pass outside the suspicion: until a member is probed, during that probe, and
/// until all nodes have the suspicion.
const OTHER_INTERVALS: u32 = 3;

/// Makes a silent member fail after about `time`, in a cluster of any size.
pub(super) fn tune(config: &mut Config, time: Duration) -> Result<(), String> {
    if !DETECTION_TIMES.contains(&time) {
        let time = GoDuration(time);
        return Err(format!(
            "Invalid detection_time: {time} (expected 2s to 10m)"
        ));
    }
    let intervals = MIN_INTERVALS.max(time.div_duration_f64(config.probe_interval).ceil() as u32);
    config.probe_interval = time / intervals;
    config.probe_timeout = config.probe_timeout.min(config.probe_interval / 2);
    config.suspicion_mult = intervals - OTHER_INTERVALS;
    config.suspicion_max_mult = 0;
    Ok(())
}

#[cfg(test)]
mod tests {
    use serf_core::{Params, Status};
    use serf_sim::World;

    use super::*;

    #[test]
    fn a_silent_host_fails_in_time_and_a_paused_one_does_not_at_any_size() {
        let mut config = Config::lan();
        tune(&mut config, Duration::from_secs(4)).unwrap();
        for nodes in [2, 5, 250] {
            let builder = World::builder(1)
                .nodes(nodes)
                .params(Params::new(config.clone()).unwrap());
            let mut world = builder.joined().unchecked().build();
            let mut pause = |millis| {
                world.run_for(Duration::from_secs(2)).unwrap();
                world.pause(1);
                world.run_for(Duration::from_millis(millis)).unwrap();
                let mut members = world.node(0).unwrap().members();
                let failed = members.any(|it| it.status() == Status::Failed);
                drop(members);
                world.resume(1);
                failed
            };
            assert_eq!([pause(2500), pause(5000)], [false, true], "{nodes} nodes");
        }
    }
}
