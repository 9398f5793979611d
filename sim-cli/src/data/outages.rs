//! `[outages]`: one fault for each row of a trace, which has a node, a start and an end.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serf_sim::scenario::{Cluster, Span};
use serf_sim_report::table::counted;
use toml::{Table, Value};

use super::dates::Order;
use super::numbers::{Notation, Unit};
use super::sheet::{Row, Sheet, plain};
use super::times::Times;
use super::{names, table_at};
use crate::BadInput;
use crate::output::note_at_end;

/// The most outages of one run. Validating a scenario takes time that grows with the square of its faults.
const MAX_OUTAGES: usize = 5_000;

/// The longest run, in seconds.
const MONTH: f64 = 31.0 * 86_400.0;

/// When the first outage begins by default, and the seconds for which a run goes on after the last.
const FIRST_AT: Duration = Duration::from_secs(10);
const CALM_END: f64 = 120.0;

/// The keys of the table.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Outages {
    file: String,
    /// The columns of the node, the start and the end; by default those whose names begin with these words.
    columns: Option<[String; 3]>,
    unit: Option<Unit>,
    decimal: Option<char>,
    date_order: Option<Order>,
    /// How many times faster than in the file the time passes.
    speedup: Option<f64>,
    /// When the first outage begins.
    at: Option<Span>,
    #[serde(default)]
    fault: Kind,
}

/// The fault that an outage is.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    #[default]
    PowerOff,
    Crash,
    Leave,
    Pause,
}

/// A row of the file, with its times in seconds.
struct Outage {
    node: usize,
    start: f64,
    /// It is `None` if the node never returns.
    end: Option<f64>,
}

impl Outage {
    /// Returns the end, if the node returns within a run of `lasts` seconds.
    fn end_within(&self, lasts: f64) -> Option<f64> {
        self.end.filter(|end| *end < lasts)
    }
}

fn span(seconds: f64) -> Value {
    let time = Duration::from_millis((seconds * 1e3).round() as u64);
    Span(time).to_string().into()
}

impl Outages {
    /// Appends the faults to a scenario. Its `lasts` and `cluster.nodes` default to what the trace needs.
    pub(super) fn add_to(&self, scenario: &mut Table) -> Result<(), BadInput> {
        let expected = match &self.columns {
            Some(columns) => format!("a header with {columns:?}"),
            None => "a header with `node`, `start` and `end`, or `columns` that names these three"
                .to_owned(),
        };
        let sheet = Sheet::read(&self.file, &expected, |row| self.positions(row).is_some())?;
        let mut outages = self.read(&sheet, scenario)?;
        let nodes = outages
            .iter()
            .map(|outage| outage.node + 1)
            .max()
            .unwrap_or(0);
        if !scenario.contains_key("member") {
            table_at(scenario, "cluster")?
                .entry("nodes")
                .or_insert((nodes as i64).into());
        }
        self.compress(&mut outages)?;
        let is_shortened = scenario.contains_key("lasts");
        let lasts = self.lasts(scenario, &outages)?;
        let deadline = self.deadline(scenario);
        let all = outages.len();
        outages.retain(|outage| outage.start + 1e-3 < lasts);
        // An outage that lasts until the end would be undecided if its deadline came later.
        let is_decided = |outage: &Outage| {
            let is_due = |deadline| outage.start + deadline + 1.0 <= lasts;
            outage.end_within(lasts).is_some() || deadline.is_none_or(is_due)
        };
        if is_shortened && outages.iter().any(is_decided) {
            outages.retain(is_decided);
        }
        let count = outages.len();
        if count == 0 || count > MAX_OUTAGES {
            return Err(BadInput(format!(
                "{} has {count} outages within `lasts`, expected 1 to {MAX_OUTAGES}",
                self.file
            )));
        }
        let judged = judged(&outages, deadline, lasts, scenario);
        let run = match all - count {
            0 => "all are run".to_owned(),
            _ => {
                with_verb(count, "is", "are")
                    + " run, because the others begin too late for `lasts`"
            }
        };
        let all = counted(all, "outage");
        note_at_end(format!("{} has {all}: {run}; {judged}", self.file));
        let faults = scenario.entry("fault").or_insert(Value::Array(Vec::new()));
        let faults = faults.as_array_mut();
        let faults =
            faults.ok_or_else(|| BadInput("fault is not a list: write [[fault]]".to_owned()))?;
        faults.extend(outages.iter().map(|outage| self.fault(outage, lasts)));
        Ok(())
    }

    /// Returns the seconds within which each of these outages must be noticed. That applies to no pause.
    fn deadline(&self, scenario: &Table) -> Option<f64> {
        let deadline = scenario.get("expect")?.get("detected_within")?.clone();
        // The simulator's parser reports an invalid one.
        let deadline: Span = deadline.try_into().ok()?;
        (!matches!(self.fault, Kind::Pause)).then_some(deadline.0.as_secs_f64())
    }

    /// Returns the columns of the node, the start and the end, if a row has one of each.
    fn positions(&self, header: &Row) -> Option<[usize; 3]> {
        let only = |matches: &dyn Fn(&str) -> bool| {
            let mut found = (0..header.cells.len()).filter(|&it| matches(&plain(header.cell(it))));
            found.next().filter(|_| found.next().is_none())
        };
        let [node, start, end] = match &self.columns {
            Some(columns) => columns
                .each_ref()
                .map(|name| only(&|cell| cell == plain(name))),
            None => ["node", "start", "end"].map(|word| only(&|cell| cell.starts_with(word))),
        };
        Some([node?, start?, end?])
    }

    /// Returns the outages in the order of their starts.
    fn read(&self, sheet: &Sheet, scenario: &Table) -> Result<Vec<Outage>, BadInput> {
        let [node, start, end] = self.positions(&sheet.header).unwrap_or_default();
        let notation = Notation::of(sheet, &[start, end], self.decimal)?;
        let order = self
            .date_order
            .map_or_else(|| Order::of(sheet, &[start, end]), Ok)?;
        let mut times = Times::new(sheet, notation, self.unit, order);
        let mut time = |row: &Row, column| times.read(row, column);
        let mut outages = Vec::new();
        for (row, node) in sheet
            .rows
            .iter()
            .zip(indices(sheet, node, notation, scenario)?)
        {
            if row.cells.len() <= end {
                return Err(sheet.wrong(
                    row,
                    "it is cut short; an outage without an end has an empty cell",
                ));
            }
            let outage = Outage {
                node,
                start: time(row, start)?,
                end: (!row.cell(end).is_empty())
                    .then(|| time(row, end))
                    .transpose()?,
            };
            if outage.end.is_some_and(|end| end < outage.start) {
                return Err(sheet.wrong_cell(row, end, "a time after the start"));
            }
            outages.push(outage);
        }
        outages.sort_by(|one, other| {
            one.start
                .total_cmp(&other.start)
                .then(one.node.cmp(&other.node))
        });
        Ok(outages)
    }

    /// Converts the times of the file to those of the scenario.
    fn compress(&self, outages: &mut [Outage]) -> Result<(), BadInput> {
        let speedup = self.speedup.unwrap_or(1.0);
        if !speedup.is_finite() || speedup <= 0.0 {
            return Err(BadInput(format!(
                "outages.speedup is {speedup}, expected a number above 0"
            )));
        }
        let origin = outages.first().map_or(0.0, |first| first.start);
        let at = self.at.map_or(FIRST_AT, |at| at.0).as_secs_f64();
        let convert = |time: f64| at + (time - origin) / speedup;
        for outage in outages {
            outage.start = convert(outage.start);
            outage.end = outage.end.map(convert);
        }
        Ok(())
    }

    /// Returns the seconds that the scenario lasts, and sets them if it does not say.
    fn lasts(&self, scenario: &mut Table, outages: &[Outage]) -> Result<f64, BadInput> {
        if let Some(lasts) = scenario.get("lasts") {
            let lasts = lasts.clone().try_into::<Span>();
            let lasts = lasts.map_err(|error| BadInput(format!("lasts: {}", error.message())))?;
            return Ok(lasts.0.as_secs_f64());
        }
        let ends = outages
            .iter()
            .map(|outage| outage.end.unwrap_or(outage.start));
        let lasts = (ends.fold(0.0, f64::max) + CALM_END).ceil();
        if lasts > MONTH {
            return Err(BadInput(format!(
                "{} would take {:.0} days, and a run lasts 31 at most: compress it with `outages.speedup`, \
                 or set `lasts` to run its beginning",
                self.file,
                lasts / 86_400.0
            )));
        }
        scenario.insert("lasts".to_owned(), span(lasts));
        Ok(lasts)
    }

    /// Returns the entry of `[[fault]]` for an outage. If that outlasts the run, the fault has no end. The node
    /// would otherwise return in the last instant, and leave every view wrong.
    fn fault(&self, outage: &Outage, lasts: f64) -> Value {
        let kind = match self.fault {
            Kind::PowerOff => "power_off",
            Kind::Crash => "crash",
            Kind::Leave => "leave",
            Kind::Pause => "pause",
        };
        let nodes = Table::from_iter([("nodes".to_owned(), Value::from(outage.node as i64))]);
        let mut fault = Table::from_iter([
            ("at".to_owned(), span(outage.start)),
            (kind.to_owned(), nodes.into()),
        ]);
        if let Some(end) = outage.end_within(lasts) {
            fault.insert("for".to_owned(), span((end - outage.start).max(1e-3)));
        }
        fault.into()
    }
}

/// Says how many outages could miss the deadline for their detection. A shorter one passes even if no node notices it.
fn judged(outages: &[Outage], deadline: Option<f64>, lasts: f64, scenario: &Table) -> String {
    let Some(deadline) = deadline else {
        return "none is judged by `expect.detected_within`".to_owned();
    };
    let is_long = |outage: &&Outage| {
        let end = outage.end_within(lasts);
        end.is_none_or(|end| end - outage.start > deadline)
    };
    let long = outages.iter().filter(is_long).count();
    let has_exceptions = scenario["expect"].get("except").is_some();
    let bound = if has_exceptions { "at most " } else { "" };
    let short = match outages.len() - long {
        0 => String::new(),
        short => format!(
            ", and {} before that deadline",
            with_verb(short, "ends", "end")
        ),
    };
    let long = with_verb(long, "is", "are");
    format!("{bound}{long} judged by `expect.detected_within`{short}")
}

fn with_verb(count: usize, singular: &str, plural: &str) -> String {
    format!("{count} {}", if count == 1 { singular } else { plural })
}

/// Returns the index of each row's node. The file has indices, or names of the scenario's members. Without
/// members, other names are numbered in their alphabetical order.
fn indices(
    sheet: &Sheet,
    column: usize,
    notation: Notation,
    scenario: &Table,
) -> Result<Vec<usize>, BadInput> {
    let members = names(scenario);
    let count = if members.is_empty() {
        Cluster::MOST
    } else {
        members.len()
    };
    let index = |cell: &str| {
        notation
            .number(cell)
            .filter(|it| it.fract() == 0.0)
            .map(|it| it as usize)
    };
    let cells = || sheet.rows.iter().map(|row| row.cell(column));
    let has_indices = index(sheet.rows[0].cell(column)).is_some();
    let mut known = Vec::from_iter(members.iter().map(String::as_str));
    if !scenario.contains_key("member") && !cells().all(|cell| known.contains(&cell)) {
        known = cells().filter(|cell| !cell.is_empty()).collect();
        known.sort();
        known.dedup();
    }
    let known = BTreeMap::from_iter(known.into_iter().zip(0..));
    let node = |row: &Row| {
        let cell = row.cell(column);
        let node = if has_indices {
            index(cell)
        } else {
            known.get(cell).copied()
        };
        let expected = || match members.len() {
            0 => sheet.wrong_cell(row, column, "a node like that of the first row"),
            _ => sheet.wrong_cell(row, column, &format!("one of the scenario's {count} nodes")),
        };
        node.filter(|node| *node < count).ok_or_else(expected)
    };
    sheet.rows.iter().map(node).collect()
}
