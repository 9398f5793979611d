//! Parses the log of our agent or HashiCorp's, as text or JSON, from a terminal, a file or
//! journalctl.

use std::time::{Duration, UNIX_EPOCH};

use serde::Deserialize;
use serf_core::{Config, Name};
use serf_sim::postmortem::Witness;

/// A JSON log line.
#[derive(Deserialize)]
struct Object {
    time: String,
    message: String,
}

/// Prefixes in the banner that an agent prints at startup.
const NAME: &str = "Node name: '";
const PROFILE: &str = "Profile: ";

/// Parses a log, or returns `None` if `text` is not one. `otherwise` is the node's name if the log
/// does not reveal it.
pub(crate) fn read(text: &str, otherwise: &str) -> Option<Witness> {
    let lines: Vec<(Duration, String)> = text.lines().filter_map(line).collect();
    let after = |what| text.lines().find_map(|line| Some(line.split_once(what)?.1));
    let name = after(NAME).and_then(|rest| rest.split('\'').next());
    // The first join that an agent logs is its own.
    let starts = lines
        .iter()
        .position(|line| line.1 == "Serf agent starting");
    let joins = starts.map_or(&[][..], |nth| &lines[nth..]).iter();
    let joined = joins.filter_map(|line| line.1.strip_prefix("EventMemberJoin: "));
    let joined = joined.filter_map(|rest| rest.rsplit_once(' ')).next();
    let name = name.or(joined.map(|it| it.0)).unwrap_or(otherwise);
    let config = match after(PROFILE).map(str::trim) {
        Some("wan") => Config::wan(),
        Some("local") => Config::local(),
        _ => Config::lan(),
    };
    let messages = lines.iter().map(|(at, message)| (*at, message.as_str()));
    Witness::read_log(Name::new(name).ok()?, config, messages)
}

/// Returns a line's timestamp and message.
fn line(line: &str) -> Option<(Duration, String)> {
    if let Some(object) = line.find('{')
        && let Ok(object) = serde_json::from_str::<Object>(&line[object..])
    {
        return Some((time(&object.time)?, object.message));
    }
    // A prefix, such as syslog's, may precede the timestamp.
    let (at, rest) = line.match_indices(" [").find_map(|(end, _)| {
        let written = line.get(end.checked_sub("2026/12/31 23:59:59".len())?..end)?;
        let written = written.replace('/', "-").replace(' ', "T") + "Z";
        Some((time(&written)?, &line[end..]))
    })?;
    let (_, message) = rest.split_once("] ")?.1.split_once(": ")?;
    Some((at, message.to_owned()))
}

fn time(text: &str) -> Option<Duration> {
    let time = humantime::parse_rfc3339(text).ok()?;
    time.duration_since(UNIX_EPOCH).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_in_each_form() {
        let message = "EventMemberFailed: web-1 10.0.0.1";
        let at = Duration::from_secs(1_798_001_433);
        for text in [
            "    2026/12/23 04:50:33 [INFO] serf: EventMemberFailed: web-1 10.0.0.1",
            "Dec 23 04:50:33 db-1 serf[77]:     2026/12/23 04:50:33 [INFO] serf: EventMemberFailed: web-1 10.0.0.1",
            r#"{"component":"serf","level":"INFO","message":"EventMemberFailed: web-1 10.0.0.1","time":"2026-12-23T04:50:33Z"}"#,
        ] {
            assert_eq!(line(text), Some((at, message.to_owned())), "{text}");
        }
        for text in [
            "==> Serf agent running!",
            "",
            " [",
            "é2026/12/23 04:50 [INFO] x: y",
        ] {
            assert_eq!(line(text), None, "{text}");
        }
    }
}
