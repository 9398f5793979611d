//! Parses a scenario's TOML and applies `--set` overrides.

use std::borrow::Cow;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue, Error, ValueDeserializer};

use super::admission::Rule;
use super::deployment::Deployment;
use super::hardware::Hardware;
use super::host_fault::{HostFault, HostFaultKind};
use super::mistakes::{check_forms, in_words};
use super::roster::Roster;
use super::settings::MoreSettings;
use super::workload::Options;
use super::{Invalid, Scenario, Trial, Workload, selector};

/// A key of the `expect` table that [`Expect`](super::Expect) has no field for.
const TAKEN_FOR_FAILED: &str = "taken_for_failed";

/// Parses a scenario without validating it. All work is in `workloads` and all faults are in
/// `host_faults`, in file order. Integers stay text until they are deserialised, so that any `u64`
/// fits.
pub(super) fn parse(text: &str, overrides: &[(&str, &str)]) -> Result<Trial, Invalid> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.trim().is_empty() {
        let accepted = "TOML with `lasts` and `cluster.nodes` at least";
        return Err(Invalid::new("the scenario", "empty", accepted));
    }
    let table = DeTable::parse(text).map_err(|error| no_toml(text, error))?;
    let mut given = Spanned::new(table.span(), DeValue::Table(table.into_inner()));
    for (key, value) in overrides {
        set(given.get_mut(), key, value)?;
    }
    let resolved = selector::resolve(given.get_ref());
    // Unlike `given`, this can borrow from `resolved`.
    let mut root = given;
    for (key, value) in resolved.iter().flatten() {
        set(root.get_mut(), key, value)?;
    }
    check_forms(&root, read)?;
    resolved.as_ref().map_err(Invalid::clone)?;
    read(root).map_err(|mut error| {
        // Show the source location only for errors that also occur without the overrides.
        match overrides.is_empty() {
            true => error.set_input(Some(text)),
            false => {
                if let Err(own) = parse(text, &[]) {
                    return own;
                }
            }
        }
        in_words(&error)
    })
}

fn read(mut root: Spanned<DeValue<'_>>) -> Result<Trial, Error> {
    let mut most = None;
    if let DeValue::Table(table) = root.get_mut()
        && let Some(expect) = table.get_mut("expect")
        && let DeValue::Table(expect) = expect.get_mut()
        && let Some(value) = expect.remove(TAKEN_FOR_FAILED)
    {
        let number = u64::deserialize(ValueDeserializer::from(value));
        let accepted = "expect.taken_for_failed: expected a whole number from 0 up";
        most = Some(number.map_err(|_| serde::de::Error::custom(accepted))?);
    }
    let mut region_tags = false;
    let mut state_visible_within = None;
    let mut audit = false;
    let mut recovers = false;
    let mut deployment = Deployment::default();
    let mut settings = MoreSettings::default();
    let mut options = Vec::new();
    let mut admission = None;
    let mut kinds = Vec::new();
    let mut variants = Vec::new();
    let mut roster = Roster::default();
    let mut hardware = Hardware::default();
    let mut region_names = Vec::new();
    if let DeValue::Table(table) = root.get_mut() {
        if let Some(value) = table.remove("member") {
            roster = Roster::deserialize(ValueDeserializer::from(value))?;
        }
        if let Some(value) = table.remove("hosts") {
            hardware = Hardware::deserialize(ValueDeserializer::from(value))?;
        }
        if let Some(DeValue::Table(network)) = table.get_mut("network").map(Spanned::get_mut) {
            region_names = take(network, "regions", "names")?.unwrap_or_default();
        }
        if let Some(value) = table.remove("variant") {
            variants = Vec::deserialize(ValueDeserializer::from(value))?;
        }
        if let Some(value) = table.remove("admission") {
            admission = Some(Rule::deserialize(ValueDeserializer::from(value))?);
        }
        if let Some(DeValue::Array(faults)) = table.get_mut("fault").map(Spanned::get_mut) {
            for entry in faults.iter_mut() {
                kinds.push(extract(entry, HostFaultKind::KEYS)?);
            }
        }
        if let Some(value) = table.remove("deployment") {
            deployment = Deployment::deserialize(ValueDeserializer::from(value))?;
        }
        state_visible_within = take(table, "expect", "state_visible_within")?;
        audit = take(table, "expect", "audit")?.unwrap_or(false);
        recovers = take(table, "expect", "recovers")?.unwrap_or(false);
        region_tags = take(table, "cluster", "region_tags")?.unwrap_or(false);
        if let Some(config) = table.get_mut("config") {
            settings = extract(config, MoreSettings::KEYS)?;
        }
        if let Some(DeValue::Array(work)) = table.get_mut("work").map(Spanned::get_mut) {
            for entry in work.iter_mut() {
                options.push(extract(entry, Options::KEYS)?);
            }
        }
    }
    let mut scenario = Scenario::deserialize(ValueDeserializer::from(root))?;
    let work = std::mem::take(&mut scenario.work).into_iter().zip(options);
    let faults = std::mem::take(&mut scenario.faults).into_iter().zip(kinds);
    Ok(Trial {
        admission,
        host_faults: faults
            .map(|(schedule, kind)| HostFault { schedule, kind })
            .collect(),
        scenario,
        taken_for_failed: most,
        region_tags,
        state_visible_within,
        audit,
        recovers,
        deployment,
        workloads: work
            .map(|(work, options)| Workload { work, options })
            .collect(),
        settings,
        variants,
        roster,
        hardware,
        region_names,
    })
}

/// Removes one key from a section of the file and deserialises it.
fn take<'a, T: Deserialize<'a>>(
    root: &mut DeTable<'a>,
    section: &str,
    key: &str,
) -> Result<Option<T>, Error> {
    let Some(DeValue::Table(table)) = root.get_mut(section).map(Spanned::get_mut) else {
        return Ok(None);
    };
    let value = table.remove(key).map(ValueDeserializer::from);
    value.map(T::deserialize).transpose()
}

/// Removes `keys` from a table and deserialises them.
fn extract<'a, T: Deserialize<'a>>(
    from: &mut Spanned<DeValue<'a>>,
    keys: &[&str],
) -> Result<T, Error> {
    let mut taken = DeTable::new();
    if let DeValue::Table(table) = from.get_mut() {
        taken.extend(keys.iter().filter_map(|key| table.remove_entry(*key)));
    }
    T::deserialize(ValueDeserializer::from(Spanned::new(
        from.span(),
        DeValue::Table(taken),
    )))
}

/// Explains a syntax error, and recognises artefacts of editors and web pages.
fn no_toml(text: &str, error: Error) -> Invalid {
    let lines = || (1..).zip(text.lines());
    let fence = lines().find(|(_, line)| line.trim_start().starts_with("```"));
    if let Some((nth, _)) = fence {
        let value = format!("a Markdown fence at line {nth}");
        return Invalid::new("the scenario", value, "TOML alone, without lines of ```");
    }
    let typeset = |c: &char| matches!(c, '\u{a0}' | '“' | '”' | '„' | '‘' | '’');
    let before = error.span().and_then(|span| text.get(..span.start));
    let place = before.map_or(0, |before| before.matches('\n').count());
    let odd = lines()
        .nth(place)
        .and_then(|(nth, line)| Some((nth, line.chars().find(typeset)?)));
    match odd {
        Some((nth, c)) => {
            let value = format!("not TOML at line {nth}, which has a {:?}", c);
            Invalid::new(
                "the scenario",
                value,
                "plain spaces, and quotes like \" there",
            )
        }
        None => in_words(&error),
    }
}

/// Sets one value, given as TOML or as a bare word. The index after the last one appends to a list.
fn set<'a>(root: &mut DeValue<'a>, key: &'a str, value: &'a str) -> Result<(), Invalid> {
    let number = |part: &str| part.parse::<usize>().ok();
    let mut place = root;
    let mut parts = key.split('.').peekable();
    while let Some(part) = parts.next() {
        // Create a missing parent as an array if the next part of the key is a number.
        let empty = match parts.peek().and_then(|next| number(next)) {
            Some(_) => DeValue::Array(DeArray::new()),
            None => DeValue::Table(DeTable::new()),
        };
        let empty = Spanned::new(0..0, empty);
        place = match place {
            DeValue::Table(table) => {
                let entry = table.entry(Spanned::new(0..0, Cow::Borrowed(part)));
                entry.or_insert(empty).get_mut()
            }
            DeValue::Array(items) => {
                let count = items.len();
                let accepted = format!("an index below {count}, or {count} to append");
                let nth = number(part);
                if nth == Some(count) {
                    items.push(empty);
                }
                let item = nth.and_then(|nth| items.get_mut(nth));
                item.ok_or_else(|| Invalid::new(key, format!("about {part:?}"), &accepted))?
                    .get_mut()
            }
            _ => {
                let value = format!("a path to {part:?} inside a value that is not a table");
                return Err(Invalid::new(key, value, "the name of a key"));
            }
        };
    }
    let parsed = DeValue::parse(value).map(Spanned::into_inner);
    *place = parsed.unwrap_or_else(|_| DeValue::String(value.into()));
    Ok(())
}
