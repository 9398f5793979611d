//! Shortens the names of members, so that they fit a margin and stay distinct.

use std::collections::BTreeSet;

const ELLIPSIS: char = '\u{2026}';

/// Returns the names with at most `width` characters each, for a width of 12 or more.
///
/// It keeps the start and the end, a part of the middle, or else such a part and the end. If none of that
/// tells all names apart, the long ones are numbered.
pub fn shortened(names: &[impl AsRef<str>], width: usize) -> Vec<String> {
    let names = Vec::from_iter(
        names
            .iter()
            .map(|name| Vec::from_iter(name.as_ref().chars())),
    );
    let cut_all = |cut: &dyn Fn(usize, &[char]) -> String| {
        Vec::from_iter(names.iter().enumerate().map(|(nth, name)| {
            if name.len() <= width {
                String::from_iter(name)
            } else {
                cut(nth, name)
            }
        }))
    };
    let ends = |name: &[char], head: usize, width: usize| {
        let tail = &name[name.len() - (width - head - 1)..];
        String::from_iter(name[..head].iter().chain(&[ELLIPSIS]).chain(tail))
    };
    let middle = |name: &[char], start: usize| {
        let part = String::from_iter(name.iter().skip(start).take(width - 2));
        format!("{ELLIPSIS}{part}{ELLIPSIS}")
    };
    let middle_and_end = |name: &[char], start: usize| {
        let rest = &name[start.min(name.len() - width)..];
        format!("{ELLIPSIS}{}", ends(rest, width / 3, width - 1))
    };

    let mut heads = Vec::from_iter(0..width);
    heads.sort_by_key(|head| head.abs_diff(width / 2));
    let with_ends = heads
        .iter()
        .map(|&head| cut_all(&|_, name| ends(name, head, width)));
    let longest = names.iter().map(Vec::len).max().unwrap_or(0);
    let with_middle = (1..longest).map(|start| cut_all(&|_, name| middle(name, start)));
    let with_both = (1..longest).map(|start| cut_all(&|_, name| middle_and_end(name, start)));
    let distinct = BTreeSet::from_iter(&names).len();
    let mut candidates = with_ends.chain(with_middle).chain(with_both);
    let found = candidates.find(|short| BTreeSet::from_iter(short).len() == distinct);
    found.unwrap_or_else(|| {
        cut_all(&|nth, name| {
            let number = format!("#{nth}");
            let width = width - number.len();
            ends(name, width / 2, width) + &number
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_distinct_wherever_they_differ() {
        let name = |place: usize| format!("{}é{}", "x".repeat(place), "x".repeat(60 - place));
        for places in [0..3, 10..13, 30..33, 57..60, 0..60] {
            let names = Vec::from_iter(places.map(name));
            let short = shortened(&names, 16);
            assert_eq!(BTreeSet::from_iter(&short).len(), names.len(), "{short:?}");
            assert!(short.iter().all(|name| name.chars().count() <= 16));
        }
        assert_eq!(shortened(&["web-1"], 16), ["web-1"]);
    }

    #[test]
    fn a_zone_in_the_middle_and_a_number_at_the_end_are_both_kept() {
        let names = [("a", 1), ("a", 2), ("b", 1)]
            .map(|(zone, number)| format!("production-eu-west-1{zone}-storefront-web-{number}"));
        assert_eq!(shortened(&names, 16)[2], "…st-1b…ont-web-1");
    }
}
