//! `[round_trips]`: the latencies between regions, from a matrix or from one row for each sample.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serf_sim::scenario::{Span, quantile};
use toml::Table;

use super::numbers::{Notation, Unit};
use super::sheet::{Row, Sheet, plain};
use super::table_at;
use crate::BadInput;

const MAX_REGIONS: usize = 256;
const MAX_SECONDS: f64 = 3_600.0;

/// The keys of the table.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RoundTrips {
    file: String,
    /// The regions to use; by default all.
    #[serde(default)]
    regions: Vec<String>,
    /// The columns of the source, the destination and the round trip, if the file has a row for each sample.
    columns: Option<[String; 3]>,
    unit: Option<Unit>,
    decimal: Option<char>,
}

/// A cell of the file, with the regions that it connects.
struct Entry<'a> {
    from: &'a str,
    to: &'a str,
    row: &'a Row,
    column: usize,
}

fn position(header: &Row, name: &str) -> Option<usize> {
    header
        .cells
        .iter()
        .position(|cell| plain(cell) == plain(name))
}

/// Returns the median. That of an even number of samples lies between the two in the middle.
fn median(samples: &[f64]) -> Option<f64> {
    let above_half = 0.5 + 0.25 / samples.len() as f64;
    Some(quantile(samples, 0.5)?.midpoint(quantile(samples, above_half)?))
}

impl RoundTrips {
    /// Sets the names and distances of `network.regions`. Unless it has sizes, the `nodes` are divided evenly.
    pub(super) fn add_to(&self, scenario: &mut Table, nodes: usize) -> Result<(), BadInput> {
        let sheet = self.sheet()?;
        let entries = self.entries(&sheet)?;
        let names = self.names(&entries)?;
        let distances = self.distances(&sheet, &entries, &names)?;
        let regions = table_at(scenario, "network.regions")?;
        if regions.contains_key("distances") || regions.contains_key("names") {
            let what = "round_trips sets the `names` and `distances` of network.regions, so leave those out";
            return Err(BadInput(what.to_owned()));
        }
        let size = |nth| (nodes / names.len() + usize::from(nth < nodes % names.len())) as i64;
        let sizes = Vec::from_iter((0..names.len()).map(size));
        regions.entry("nodes").or_insert(sizes.into());
        regions.insert("names".to_owned(), names.into());
        regions.insert("distances".to_owned(), distances.into());
        Ok(())
    }

    fn sheet(&self) -> Result<Sheet, BadInput> {
        match &self.columns {
            Some(columns) => {
                Sheet::read(&self.file, &format!("a header with {columns:?}"), |row| {
                    columns.iter().all(|name| position(row, name).is_some())
                })
            }
            None => Sheet::read(
                &self.file,
                "a header that names two regions or more",
                |row| {
                    row.cells
                        .iter()
                        .skip(1)
                        .filter(|cell| !cell.is_empty())
                        .count()
                        >= 2
                },
            ),
        }
    }

    fn entries<'a>(&self, sheet: &'a Sheet) -> Result<Vec<Entry<'a>>, BadInput> {
        let header = &sheet.header;
        if let Some(columns) = &self.columns {
            let [from, to, column] = columns
                .each_ref()
                .map(|name| position(header, name).unwrap_or(0));
            let entry = |row: &'a Row| Entry {
                from: row.cell(from),
                to: row.cell(to),
                row,
                column,
            };
            return Ok(sheet.rows.iter().map(entry).collect());
        }
        let first = &sheet.rows[0];
        let is_region = |cell: &String| !cell.is_empty() && position(header, cell).is_some();
        let label = first.cells.iter().position(is_region).ok_or_else(|| {
            let expected = "a region of the header. If each row is one pair of regions, name the columns, \
                            as in `columns = [\"from\", \"to\", \"rtt\"]`";
            sheet.wrong_cell(first, 0, expected)
        })?;
        // A column of remarks has neither numbers nor a row of its own.
        let is_region = |&column: &usize| {
            let name = plain(header.cell(column));
            let belongs = |row: &Row| {
                let digits = row.cell(column).trim_start_matches(['-', '+', '.', ',']);
                plain(row.cell(label)) == name || digits.starts_with(char::is_numeric)
            };
            column != label && !name.is_empty() && sheet.rows.iter().any(belongs)
        };
        let columns = Vec::from_iter((0..header.cells.len()).filter(is_region));
        let mut entries = Vec::new();
        for row in &sheet.rows {
            if self.regions.is_empty() && position(header, row.cell(label)).is_none() {
                return Err(sheet.wrong_cell(row, label, "a region of the header"));
            }
            entries.extend(columns.iter().map(|&column| Entry {
                from: row.cell(label),
                to: header.cell(column),
                row,
                column,
            }));
        }
        Ok(entries)
    }

    /// Returns the regions, in the order of the file unless the scenario lists them.
    fn names(&self, entries: &[Entry<'_>]) -> Result<Vec<String>, BadInput> {
        let mut names = self.regions.clone();
        let sources = entries.iter().map(|entry| entry.from);
        let all = sources.chain(entries.iter().map(|entry| entry.to));
        for name in all.filter(|_| self.regions.is_empty()) {
            if names.len() <= MAX_REGIONS
                && !names.iter().any(|known| known.eq_ignore_ascii_case(name))
            {
                names.push(name.to_owned());
            }
        }
        if names.len() > MAX_REGIONS {
            let what = format!(
                "{} has more than {MAX_REGIONS} regions: select some with `regions`",
                self.file
            );
            return Err(BadInput(what));
        }
        Ok(names)
    }

    /// Returns the unit of the numbers. The name of their column can state it, or brackets in the corner of a matrix.
    fn unit(&self, header: &Row) -> Unit {
        let name = match &self.columns {
            Some([.., name]) => position(header, name).map(|column| header.cell(column)),
            None => header.cell(0).split(['(', '[']).nth(1),
        };
        // In ping's `min`, `avg` and `max`, the first is no unit.
        let named = Unit::of_column(name.unwrap_or_default()).into_iter();
        let named = named.rev().find(|unit| unit.seconds <= 1.0);
        self.unit.or(named).unwrap_or(Unit::MILLISECOND)
    }

    /// Returns the one-way latencies, from the median of each direction's samples. A pair that has only one
    /// direction in the file gets it for both.
    fn distances(
        &self,
        sheet: &Sheet,
        entries: &[Entry<'_>],
        names: &[String],
    ) -> Result<Vec<Vec<String>>, BadInput> {
        let indices = BTreeMap::from_iter(names.iter().map(|name| plain(name)).zip(0..));
        let index = |name| indices.get(&plain(name)).copied();
        let mut columns = Vec::from_iter(entries.iter().map(|entry| entry.column));
        columns.sort();
        columns.dedup();
        let notation = Notation::of(sheet, &columns, self.decimal)?;
        let unit = self.unit(&sheet.header);
        let mut samples = BTreeMap::<(usize, usize), Vec<f64>>::new();
        for Entry {
            from,
            to,
            row,
            column,
        } in entries
        {
            let cell = row.cell(*column);
            let is_blank = matches!(&*plain(cell), "" | "na" | "null");
            let Some(pair) = index(from).zip(index(to)).filter(|_| !is_blank) else {
                continue;
            };
            let time = notation.seconds(cell, Some(unit));
            let time = time.filter(|time| *time <= MAX_SECONDS);
            let wrong = || sheet.wrong_cell(row, *column, "a round trip of up to an hour");
            samples
                .entry(pair)
                .or_default()
                .push(time.ok_or_else(wrong)?);
        }
        let distance = |from: usize, to: usize| {
            let known = samples.get(&(from, to)).or(samples.get(&(to, from)));
            let known = known.and_then(|samples| median(samples));
            let time = known.or((from == to).then_some(0.0)).ok_or_else(|| {
                let (from, to) = (&names[from], &names[to]);
                BadInput(format!(
                    "{} has no round trip between {from:?} and {to:?}: add it, or select others with `regions`",
                    self.file
                ))
            })?;
            Ok(Span(Duration::from_micros((time * 5e5).round() as u64)).to_string())
        };
        let all = 0..names.len();
        all.clone()
            .map(|from| all.clone().map(|to| distance(from, to)).collect())
            .collect()
    }
}
