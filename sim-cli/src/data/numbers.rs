//! The numbers and times in the cells of a sheet, with a decimal point or a decimal comma.

use std::time::UNIX_EPOCH;

use serde::Deserialize;

use super::sheet::{Row, Sheet};
use crate::BadInput;

/// The unit of the numbers in a column.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Unit {
    pub(super) seconds: f64,
}

impl TryFrom<String> for Unit {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        let unknown = || format!("the unit is {name:?}, expected us, ms, s, min, h or d");
        Self::named(&name).ok_or_else(unknown)
    }
}

impl Unit {
    fn named(name: &str) -> Option<Self> {
        let is_word = name.chars().all(char::is_alphabetic);
        let time = humantime::parse_duration(&format!("1{}", name.to_lowercase()));
        let seconds = time.ok().filter(|_| is_word)?.as_secs_f64();
        Some(Self { seconds })
    }

    /// Returns the unit that ends the name of a column, as in `start_day` or `RTT (ms)`.
    pub(super) fn of_column(name: &str) -> Option<Self> {
        let mut words = name.split(|c: char| !c.is_alphabetic());
        Self::named(words.rfind(|word| !word.is_empty())?)
    }
}

/// How a sheet writes its numbers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Notation {
    decimal: char,
}

/// A time in a cell, in seconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Time {
    /// A length of time, or a time from an unknown origin.
    Relative(f64),
    /// A date, since 1970.
    Date(f64),
}

impl Notation {
    /// Finds the decimal mark of these columns, unless it is `given`. Refuses to guess whether `1,234` is more than a thousand.
    pub(super) fn of(
        sheet: &Sheet,
        columns: &[usize],
        given: Option<char>,
    ) -> Result<Self, BadInput> {
        let cells = || {
            let rows = sheet.rows.iter();
            rows.flat_map(|row| columns.iter().map(move |&column| (row, column)))
        };
        let [point, comma] = ['.', ','].map(|decimal| Self { decimal });
        let mut ambiguous = None;
        let mut found = given;
        for (row, column) in cells().take_while(|_| given.is_none()) {
            match (
                point.number(row.cell(column)),
                comma.number(row.cell(column)),
            ) {
                (Some(_), None) => found = found.or(Some('.')),
                (None, Some(_)) => found = found.or(Some(',')),
                (one, other) if one != other => ambiguous = ambiguous.or(Some((row, column))),
                _ => {}
            }
        }
        // Spreadsheets separate by commas only where the decimal mark is a point.
        let is_plain =
            |row: &Row, column| sheet.delimiter == b',' && row.cell(column).contains('.');
        match (found, ambiguous) {
            (Some(decimal @ ('.' | ',')), _) => Ok(Self { decimal }),
            (Some(other), _) => Err(BadInput(format!(
                "decimal is {other:?}, expected \".\" or \",\""
            ))),
            (None, Some((row, column))) if !is_plain(row, column) => {
                let expected =
                    "a number that has only one reading: set `decimal` to \".\" or \",\"";
                Err(sheet.wrong_cell(row, column, expected))
            }
            (None, _) => Ok(point),
        }
    }

    /// Reads a number that is not negative. Its thousands may be grouped.
    pub(super) fn number(self, cell: &str) -> Option<f64> {
        let cell = cell.trim_start_matches(['\'', '+']);
        let (whole, fraction) = cell.split_once(self.decimal).unwrap_or((cell, ""));
        let groups = Vec::from_iter(whole.split(['.', ',', ' ', '\u{202f}', '\'', '\u{2019}']));
        if let [first, later @ ..] = &groups[..]
            && !later.is_empty()
            && (!(1..=3).contains(&first.len())
                || first.starts_with('0')
                || later.iter().any(|group| group.len() != 3))
        {
            return None;
        }
        let text = match fraction {
            "" => groups.concat(),
            _ => format!("{}.{fraction}", groups.concat()),
        };
        let number = text.parse::<f64>().ok();
        number.filter(|number| number.is_finite() && *number >= 0.0)
    }

    /// Reads a number in `unit`, a time with its own unit such as `79 ms`, or a date in UTC.
    pub(super) fn time(self, cell: &str, unit: Option<Unit>) -> Result<Time, &'static str> {
        if let Some(number) = self.number(cell) {
            let unit = unit.ok_or("a time with its unit, or the key `unit` in the scenario")?;
            return Ok(Time::Relative(number * unit.seconds));
        }
        let digits = cell.trim_end_matches(char::is_alphabetic);
        if let Some((number, unit)) = self
            .number(digits.trim())
            .zip(Unit::named(&cell[digits.len()..]))
        {
            return Ok(Time::Relative(number * unit.seconds));
        }
        // A spreadsheet leaves out the seconds, or the whole time of day.
        let dates = ["", ":00", " 00:00:00"]
            .map(|rest| humantime::parse_rfc3339_weak(&format!("{cell}{rest}")));
        let since = dates
            .into_iter()
            .flatten()
            .find_map(|date| date.duration_since(UNIX_EPOCH).ok());
        since
            .map(|since| Time::Date(since.as_secs_f64()))
            .ok_or("a number that is not negative, or a date in UTC such as 2026-07-02 14:30:00")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_in_one_notation_or_not_at_all() {
        for (cell, with_point, with_comma) in [
            ("12", Some(12.0), Some(12.0)),
            ("1 200", Some(1_200.0), Some(1_200.0)),
            ("3.8955", Some(3.8955), None),
            ("0,125", None, Some(0.125)),
            ("1,234", Some(1_234.0), Some(1.234)),
            ("1.234,5", None, Some(1_234.5)),
            ("1.5E+2", Some(150.0), None),
            ("-1", None, None),
            ("NaN", None, None),
            ("", None, None),
        ] {
            let read = |decimal| Notation { decimal }.number(cell);
            assert_eq!((read('.'), read(',')), (with_point, with_comma), "{cell}");
        }
    }

    #[test]
    fn times_have_a_unit_or_are_dates() {
        let read = |cell, unit| Notation { decimal: '.' }.time(cell, unit).ok();
        let day = Unit::of_column("Start (days)");
        assert_eq!(read("0.5", day), Some(Time::Relative(43_200.0)));
        assert_eq!(read("1.5 s", day), Some(Time::Relative(1.5)));
        assert_eq!(read("1970-01-02 00:01", None), Some(Time::Date(86_460.0)));
        assert_eq!(read("0.5", Unit::of_column("start")), None);
        assert_eq!(read("01/02/2024", day), None);
    }
}
