//! Which members have other gossip keys than the rest. To a probe, that looks like a broken path or a crash.

use std::collections::{BTreeMap, BTreeSet};

use serf_core::Name;
use serf_core::keyring::Keyring;
use ssh_key::HashAlg;

use super::report::Report;

/// A report has no fingerprints of a larger keyring.
const MAX_KEYS: usize = 8;

/// Returns a short hash of each key, the primary one first. Reports are encrypted, and no client sees them.
pub(super) fn fingerprints(keyring: &Keyring) -> Vec<u16> {
    let keys = keyring.keys();
    let others = keys.iter().filter(|key| *key != keyring.primary());
    let hashes = std::iter::once(keyring.primary()).chain(others).map(|key| {
        let hash = HashAlg::Sha256.digest(key.as_bytes());
        u16::from_be_bytes([hash[0], hash[1]])
    });
    hashes.filter(|_| keys.len() <= MAX_KEYS).collect()
}

/// Returns the members that lack the most common primary key, or use one that most others lack. For a member without a
/// report, the others' reports say that.
pub(super) fn outsiders(reports: &BTreeMap<Name, Report>) -> BTreeSet<&str> {
    let mut used: BTreeMap<u16, usize> = BTreeMap::new();
    let mut installed: BTreeMap<u16, usize> = BTreeMap::new();
    for report in reports.values() {
        for (index, &key) in report.keys.iter().enumerate() {
            *installed.entry(key).or_default() += 1;
            *used.entry(key).or_default() += usize::from(index == 0);
        }
    }
    let keyrings: usize = used.values().sum();
    let common = used
        .iter()
        .max_by_key(|(key, count)| (**count, installed[*key]));
    let is_outsider = |report: &Report| match (report.keys.first(), common) {
        (Some(primary), Some((common, _))) if primary != common => {
            !report.keys.contains(common) || 2 * installed[primary] <= keyrings
        }
        _ => false,
    };
    let mut outsiders = BTreeSet::new();
    for (member, report) in reports {
        if is_outsider(report) {
            outsiders.insert(member.as_str());
        } else {
            let names = report.other_keys.iter().map(String::as_str);
            outsiders.extend(
                names.filter(|name| reports.get(*name).is_none_or(|it| it.keys.is_empty())),
            );
        }
    }
    outsiders
}
