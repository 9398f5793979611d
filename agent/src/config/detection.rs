//! Applies `detection_time` to the protocol's settings.

use std::time::Duration;

use serf_core::Config;

use crate::text::duration::GoDuration;

/// Makes a silent member fail after about `time`, in a cluster of any size.
pub(super) fn tune(config: &mut Config, time: Duration) -> Result<(), String> {
    let Ok(tuned) = config.clone().with_detection_time(time) else {
        let time = GoDuration(time);
        return Err(format!(
            "Invalid detection_time: {time} (expected 2s to 10m)"
        ));
    };
    *config = tuned;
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
