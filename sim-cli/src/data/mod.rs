//! Real data in a scenario: the tables `[round_trips]` and `[outages]`, which name CSV files.
//!
//! The simulator reads no files, so both tables become ordinary keys before it parses the scenario. Whatever is
//! written from that scenario therefore needs no other file.
//!
//! - `sheet`, `numbers`, `dates`, `times`: a CSV file and its cells, however a spreadsheet has saved them
//! - `round_trips`: becomes `network.regions`
//! - `outages`: becomes one fault for each row

mod dates;
mod numbers;
mod outages;
mod round_trips;
mod sheet;
mod times;

use std::path::Path;

use serde::de::DeserializeOwned;
use toml::{Table, Value};

use self::outages::Outages;
use self::round_trips::RoundTrips;
use crate::BadInput;

const TABLES: [&str; 2] = ["round_trips", "outages"];

type Overrides = Vec<(String, String)>;

/// Returns the scenario with the contents of the files that it names, and the overrides that remain.
/// Its own paths count from `directory`, and those of overrides from the working directory.
pub(crate) fn inline(
    text: String,
    directory: &Path,
    overrides: Overrides,
) -> Result<(String, Overrides), BadInput> {
    let is_own =
        |(key, _): &(String, String)| TABLES.contains(&key.split('.').next().unwrap_or(key));
    let is_used = overrides.iter().any(is_own) || TABLES.iter().any(|name| text.contains(name));
    // The simulator's parser explains a syntax error better.
    let Some(mut scenario) = is_used.then(|| text.parse::<Table>().ok()).flatten() else {
        return Ok((text, overrides));
    };
    let mut data = Table::new();
    for name in TABLES {
        if let Some(mut table) = scenario.remove(name) {
            if let Some(Value::String(file)) = table.get_mut("file") {
                *file = directory.join(&*file).to_string_lossy().into_owned();
            }
            data.insert(name.to_owned(), table);
        }
    }
    let (own, others): (Overrides, Overrides) = overrides.into_iter().partition(is_own);
    for (key, value) in &own {
        set(&mut data, key, value)?;
    }
    if data.is_empty() {
        return Ok((text, others));
    }
    // The data depends on these keys, so they apply first.
    let needed = ["lasts", "expect", "expect.detected_within", "expect.except"];
    for (key, value) in &others {
        if needed.contains(&key.as_str())
            || key == "cluster.nodes" && !scenario.contains_key("member")
        {
            set(&mut scenario, key, value)?;
        }
    }
    if let Some(outages) = take::<Outages>(&mut data, "outages")? {
        outages.add_to(&mut scenario)?;
    }
    if let Some(round_trips) = take::<RoundTrips>(&mut data, "round_trips")? {
        let resized = others.iter().rfind(|(key, _)| key == "cluster.nodes");
        let nodes = resized.and_then(|(_, nodes)| nodes.parse().ok());
        let nodes = nodes.unwrap_or_else(|| names(&scenario).len());
        round_trips.add_to(&mut scenario, nodes)?;
    }
    // A report quotes the comment with which an exported cluster begins.
    let comment = text.lines().take_while(|line| line.starts_with('#'));
    let comment = String::from_iter(comment.map(|line| format!("{line}\n")));
    Ok((format!("{comment}{scenario}"), others))
}

fn take<T: DeserializeOwned>(data: &mut Table, name: &str) -> Result<Option<T>, BadInput> {
    let table = data.remove(name).map(Value::try_into).transpose();
    table.map_err(|error| {
        BadInput(format!(
            "{name}: {}",
            error.to_string().trim().replace('\n', " ")
        ))
    })
}

/// Sets a key to a value, which is TOML or a bare word.
fn set(root: &mut Table, key: &str, value: &str) -> Result<(), BadInput> {
    let (path, last) = key.rsplit_once('.').unwrap_or(("", key));
    let value = value.parse().unwrap_or_else(|_| Value::from(value));
    table_at(root, path)?.insert(last.to_owned(), value);
    Ok(())
}

/// Returns the table at a path such as `network.regions`, and creates it if it is missing.
fn table_at<'a>(root: &'a mut Table, path: &str) -> Result<&'a mut Table, BadInput> {
    let mut table = root;
    for key in path.split('.').filter(|key| !key.is_empty()) {
        let inner = table
            .entry(key)
            .or_insert_with(|| Table::new().into())
            .as_table_mut();
        table = inner.ok_or_else(|| BadInput(format!("{key} is not a table")))?;
    }
    Ok(table)
}

/// Returns the names of a scenario's nodes, or none if it does not say how many there are.
fn names(scenario: &Table) -> Vec<String> {
    let mut nodes = scenario.clone();
    nodes.retain(|key, _| key == "cluster" || key == "member");
    if let Some(Value::Table(cluster)) = nodes.get_mut("cluster") {
        cluster.retain(|key, _| key == "nodes");
    }
    let trial = crate::source::parse(&format!("lasts = '1s'\n{nodes}"), &[]);
    trial.map_or_else(|_| Vec::new(), |trial| trial.names())
}
