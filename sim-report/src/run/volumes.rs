//! The charts of bytes by kind: of the whole cluster, and of its busiest links.

use serf_sim::chronicle::Volume;

use super::Page;
use super::panels::{shades, time_axis, values};
use crate::chart::{Chart, Line};

/// The most links that get a chart. Two sites have two.
const LINKS: usize = 2;

/// The colours, which also limit a chart to its largest kinds.
const CLASSES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

pub(super) fn all(page: &Page<'_>) -> String {
    let Some(volumes) = page.volumes else {
        return String::new();
    };
    let links = volumes.links().into_iter().take(LINKS);
    let all = [volumes.total()].into_iter().chain(links);
    all.filter(|volume| !volume.kinds.is_empty())
        .map(|volume| chart(page, &volume))
        .collect()
}

fn chart(page: &Page<'_>, volume: &Volume) -> String {
    let lines = volume.kinds.iter().zip(CLASSES).map(|(kind, class)| {
        let rates = kind.rates.iter().map(|&(at, rate)| (page.time(at), rate));
        Line::new(
            kind.name,
            class,
            rates.filter(|&(at, _)| at <= page.span().1),
        )
    });
    Chart {
        title: &format!("Bytes by kind, {}", volume.what),
        note: format!(
            "As they were sent, before any queue or loss. The bytes {}.",
            volume.summary()
        ),
        x: time_axis(page),
        y: values("bytes per second"),
        lines: lines.collect(),
        shades: shades(page),
        failed_at: page.failed_at(),
        wide: true,
        ..Chart::default()
    }
    .html()
}
