//! Describes in sentences what has happened to one node of a live run.

use super::Live;
use crate::chronicle::{Hop, Ripples, UpdateKind};

impl Live {
    /// Returns a node's timeline: its faults, the updates it received, and the first and last
    /// receipt of each update about it.
    #[must_use]
    pub fn story(&self, node: usize) -> Vec<(f64, String)> {
        let began = self.began();
        let mut lines: Vec<(f64, String)> = Vec::new();
        // The update about this node that is spreading: its kind, its receipt count and its line.
        let mut spreading: Option<(UpdateKind, usize, usize)> = None;
        let hops = self.world.find_check::<Ripples>().into_iter();
        for hop in hops.flat_map(|ripples| ripples.since(0)) {
            let at = hop.at - began;
            if hop.node == node {
                if let Some(text) = self.own(hop) {
                    lines.push((at, text));
                }
            } else if hop.about == node && hop.news != UpdateKind::Event {
                let text = others(hop.news);
                let by = self.world.name(hop.node);
                match &mut spreading {
                    Some((news, count, line)) if *news == hop.news => {
                        *count += 1;
                        let more = format!("{by} is the last of {count} to {text}");
                        match *count {
                            2 => {
                                *line = lines.len();
                                lines.push((at, more));
                            }
                            _ => lines[*line] = (at, more),
                        }
                    }
                    _ => {
                        spreading = Some((hop.news, 1, 0));
                        lines.push((at, format!("{by} is the first to {text}")));
                    }
                }
            }
        }
        lines.sort_by(|one, other| one.0.total_cmp(&other.0));
        lines
    }

    /// Describes a hop from its receiver's point of view.
    fn own(&self, hop: &Hop) -> Option<String> {
        let about = self.world.name(hop.about);
        let from = match hop.from {
            Some(from) => format!("learns from {} that", self.world.name(from)),
            None => "finds that".to_owned(),
        };
        Some(match hop.news {
            UpdateKind::Event => match hop.from {
                Some(from) => format!("receives an event from {}", self.world.name(from)),
                None => "sends an event".to_owned(),
            },
            UpdateKind::Suspected if hop.from.is_none() => {
                format!("gets no answer from {about}, and suspects it")
            }
            UpdateKind::Suspected => format!("{from} {about} is suspected"),
            UpdateKind::Failed => format!("{from} {about} has failed"),
            UpdateKind::Left => format!("{from} {about} has left"),
            UpdateKind::Joined if hop.about == hop.node => return None,
            UpdateKind::Joined => format!("{from} {about} is alive"),
            UpdateKind::Refuted => "refutes a suspicion".to_owned(),
            UpdateKind::Stopped => "crashes".to_owned(),
            UpdateKind::Started => "starts".to_owned(),
        })
    }
}

fn others(kind: UpdateKind) -> &'static str {
    match kind {
        UpdateKind::Suspected => "learn that it is suspected",
        UpdateKind::Failed => "mark it as failed",
        UpdateKind::Left => "learn that it has left",
        _ => "mark it as alive",
    }
}
