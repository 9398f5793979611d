//! The numbers and lengths of time in the cells of a sheet, with a decimal point or a decimal comma.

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
    pub(super) const MILLISECOND: Self = Self { seconds: 1e-3 };

    fn named(name: &str) -> Option<Self> {
        let name = name.to_lowercase().replace(['µ', 'μ'], "u");
        // `humantime` knows these only by their abbreviations.
        let prefixes = [("milli", "ms"), ("micro", "us"), ("nano", "ns")];
        let is_long = |prefix| {
            matches!(
                name.strip_prefix(prefix),
                Some("s" | "sec" | "secs" | "second" | "seconds")
            )
        };
        let short = prefixes.into_iter().find(|(prefix, _)| is_long(*prefix));
        let name = short.map_or(&*name, |(_, short)| short);
        let is_word = name.chars().all(char::is_alphabetic);
        let time = humantime::parse_duration(&format!("1{name}"));
        let seconds = time.ok().filter(|_| is_word)?.as_secs_f64();
        Some(Self { seconds })
    }

    /// Returns the units among the words of a column's name, as in `start_day`, `rttMs` or `RTT (ms), avg`.
    pub(super) fn of_column(name: &str) -> Vec<Self> {
        let mut spaced = String::new();
        for letter in name.chars() {
            if letter.is_uppercase() && spaced.ends_with(char::is_lowercase) {
                spaced.push(' ');
            }
            spaced.push(letter);
        }
        let words = spaced.split(|c: char| !c.is_alphabetic());
        words.filter_map(Self::named).collect()
    }
}

/// How a sheet writes its numbers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Notation {
    decimal: char,
}

impl Notation {
    /// Finds the decimal mark of these columns, unless it is `given`. Refuses to guess whether `1,234` is more than a thousand.
    pub(super) fn of(
        sheet: &Sheet,
        columns: &[usize],
        given: Option<char>,
    ) -> Result<Self, BadInput> {
        let [point, comma] = ['.', ','].map(|decimal| Self { decimal });
        let mut ambiguous = None;
        let mut found = given;
        for (row, column) in sheet.cells(columns).take_while(|_| given.is_none()) {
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

    /// Reads the seconds of a number in `unit`, or of a time with its own unit, such as `79 ms`.
    pub(super) fn seconds(self, cell: &str, unit: Option<Unit>) -> Option<f64> {
        let digits = cell.trim_end_matches(char::is_alphabetic);
        let unit = match &cell[digits.len()..] {
            "" => unit,
            own => Unit::named(own),
        };
        Some(self.number(digits.trim())? * unit?.seconds)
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
    fn a_time_has_its_own_unit_or_that_of_its_column() {
        for (cell, column, seconds) in [
            ("0.5", "Start (days)", Some(43_200.0)),
            ("1.5 s", "start_day", Some(1.5)),
            ("2", "rttMs", Some(0.002)),
            ("2", "RTT (microseconds), avg", Some(2e-6)),
            ("2 µs", "rtt", Some(2e-6)),
            ("0.5", "start", None),
            ("01/02/2024", "start_day", None),
        ] {
            let unit = Unit::of_column(column).pop();
            let read = Notation { decimal: '.' }.seconds(cell, unit);
            assert_eq!(read, seconds, "{cell} in {column}");
        }
    }
}
