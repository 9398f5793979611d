//! The local time at the start of a line.

use std::sync::{Arc, Mutex};

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::system::sync::lock;

/// Formats each second once, because that is a third of the work for a line.
#[derive(Debug, Default)]
pub(super) struct Clock {
    /// The last second since the epoch that was formatted, and its text.
    latest: Mutex<Option<(i64, Arc<str>)>>,
}

impl Clock {
    /// Returns a time in the system's time zone, as in `2026/01/31 12:00:00`.
    pub(super) fn local_time(&self, time: Timestamp) -> Arc<str> {
        let mut latest = lock(&self.latest);
        if let Some((second, text)) = &*latest
            && *second == time.as_second()
        {
            return Arc::clone(text);
        }
        let local = TimeZone::system().to_datetime(time);
        let text = Arc::from(local.strftime("%Y/%m/%d %H:%M:%S").to_string());
        *latest = Some((time.as_second(), Arc::clone(&text)));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_follows_the_second_in_both_directions() {
        let clock = Clock::default();
        let at = |millis| clock.local_time(Timestamp::from_millisecond(millis).unwrap());
        let seconds = [1_000, 1_999, 2_000, 1_000].map(|millis| {
            let text = at(1_800_000_000_000 + millis);
            text.rsplit(':').next().unwrap().to_owned()
        });
        assert_eq!(seconds, ["01", "01", "02", "01"]);
    }
}
