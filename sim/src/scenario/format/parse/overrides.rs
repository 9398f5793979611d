//! Parses a scenario's TOML and applies `--set` overrides.

use std::borrow::Cow;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue, Error, ValueDeserializer};

use super::mistakes::{check_forms, in_words};
use super::selector;
use super::wording::Wording;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::roster::Roster;

/// Parses a scenario without validating it. Integers stay text until they are deserialised, so that any
/// `u64` fits.
pub(in crate::scenario) fn parse(text: &str, overrides: &[(&str, &str)]) -> Result<Model, Invalid> {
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
    let is_resized = overrides.iter().any(|(key, _)| *key == "cluster.nodes");
    let members = is_resized
        .then(|| selector::scaled_members(given.get_ref()))
        .flatten();
    let mut scaled = given;
    if let Some(members) = &members {
        set(scaled.get_mut(), "member", members)?;
    }
    let mut selections = Vec::new();
    let resolved = selector::resolve(scaled.get_ref(), &mut selections);
    // Unlike `scaled`, this can borrow from `resolved`.
    let mut root = scaled;
    for (key, value) in resolved.iter().flatten() {
        set(root.get_mut(), key, value)?;
    }
    check_forms(&root, read)?;
    resolved.as_ref().map_err(Invalid::clone)?;
    let wording = Wording::of(text, selections);
    let model = read(root.clone()).map(|mut model| {
        model.wording = wording;
        model.inherit_network(root.get_ref());
        model
    });
    model.map_err(|mut error| {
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

fn read(root: Spanned<DeValue<'_>>) -> Result<Model, Error> {
    // The cluster's size and selections derive from the members, so a mistake in those comes first.
    if let Some(members) = root.get_ref().get("member") {
        Roster::deserialize(ValueDeserializer::from(members.clone()))?;
    }
    Model::deserialize(ValueDeserializer::from(root))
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
