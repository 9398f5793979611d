//! The dates in the cells of a sheet, as spreadsheets and logs of any locale write them.

use jiff::civil::{Date, date};
use serde::Deserialize;

use super::sheet::{Row, Sheet};
use crate::BadInput;

const MONTHS: &str =
    "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";

const A_DATE: &str = "a number that is not negative, or a date such as 2026-07-02 14:30:00";
const A_ZONE: &str = "a time in UTC, or with an offset such as +02:00";

/// The order of the day, the month and the year in a date of three numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Order {
    Dmy,
    Mdy,
    Ymd,
}

/// A date with its time of day.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Moment {
    /// The seconds since 1970. A cell without an offset is in UTC.
    pub(super) seconds: f64,
    /// The seconds east of UTC, if the cell states them.
    pub(super) offset: Option<i32>,
}

impl Order {
    /// Finds the order in which all dates of these columns are valid. Refuses to guess what `01/02/2026` means.
    pub(super) fn of(sheet: &Sheet, columns: &[usize]) -> Result<Self, BadInput> {
        let mut orders = vec![Self::Dmy, Self::Mdy, Self::Ymd];
        for (row, column) in sheet.cells(columns) {
            let cell = row.cell(column);
            let fits = |order: &Self| order.is_usual_for(cell) && order.read(cell).is_ok();
            // A cell that fits none is reported when it is read.
            if orders.iter().any(fits) {
                orders.retain(fits);
            }
        }
        let first = orders[0];
        let is_ambiguous = |&(row, column): &(&Row, usize)| {
            let read = |order: Self| order.read(row.cell(column));
            orders.iter().any(|&order| read(order) != read(first))
        };
        let Some((row, column)) = sheet.cells(columns).find(is_ambiguous) else {
            return Ok(first);
        };
        let names = orders.iter().map(|it| format!("\"{it:?}\"").to_lowercase());
        let names = Vec::from_iter(names).join(" or ");
        let expected = format!("a date that has only one reading: set `date_order` to {names}");
        Err(sheet.wrong_cell(row, column, &expected))
    }

    /// The locales that write `02.07.2026` begin with the day. So does a spreadsheet in `02-Jul-26`.
    fn is_usual_for(self, cell: &str) -> bool {
        let day = cell.split([' ', ':']).next().unwrap_or(cell);
        let has_points = day.contains('.') && day.find('.') <= Some(2);
        match self {
            Self::Dmy => true,
            Self::Mdy => !has_points,
            Self::Ymd => !has_points && !cell.split(['-', ' ']).any(|word| month(word).is_some()),
        }
    }

    /// Reads a cell, or returns what was expected.
    pub(super) fn read(self, cell: &str) -> Result<Moment, &'static str> {
        let cell = cell.trim_start_matches('\'').to_lowercase();
        let (day, time) = match cell.split_once(':') {
            Some((before, _)) => {
                let day = before.trim_end_matches(|c: char| c.is_ascii_digit());
                let time = &cell[day.len()..];
                let is_separator = |c: char| c == 't' || c.is_whitespace();
                (day.strip_suffix(is_separator).ok_or(A_DATE)?, time)
            }
            None => (&*cell, "0:00"),
        };
        let day = self.day(day).ok_or(A_DATE)?;
        let (clock, zone) = time_of_day(time).ok_or(A_DATE)?;
        let offset = match zone {
            "" => None,
            _ => Some(offset(zone).ok_or(A_ZONE)?),
        };
        let midnight = day.duration_since(date(1970, 1, 1)).as_secs_f64();
        Ok(Moment {
            seconds: midnight + clock - f64::from(offset.unwrap_or(0)),
            offset,
        })
    }

    fn day(self, text: &str) -> Option<Date> {
        let words = text.split(|c: char| c.is_whitespace() || "-/.,".contains(c));
        let is_filler = |word: &&str| matches!(*word, "" | "at") || named(WEEKDAYS, word).is_some();
        let words = Vec::from_iter(words.filter(|word| !is_filler(word)));
        let [year, month_of_year, day] = match (self, &words[..]) {
            (_, &[first, day, year]) if month(first).is_some() => [year, first, day],
            (_, &[year, second, day]) if year.len() == 4 => [year, second, day],
            (Self::Ymd, &[year, second, day]) => [year, second, day],
            (_, &[day, second, year]) if month(second).is_some() => [year, second, day],
            (Self::Dmy, &[day, second, year]) | (Self::Mdy, &[second, day, year]) => {
                [year, second, day]
            }
            _ => return None,
        };
        let year = match (year.len(), digits(year)?) {
            (2, year @ ..70) => 2000 + year,
            (2, year) => 1900 + year,
            (4, year @ 1970..) => year,
            _ => return None,
        };
        let month = month(month_of_year).or_else(|| digits(month_of_year))?;
        let [month, day] = [month, digits(day)?].map(i8::try_from);
        Date::new(year, month.ok()?, day.ok()?).ok()
    }
}

/// Reads a number without a sign.
fn digits(text: &str) -> Option<i16> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_plain)
}

/// Returns the position of the name that a word spells out or abbreviates, counted from one.
fn named(names: &str, word: &str) -> Option<i16> {
    let word = word.to_lowercase();
    let mut names = names.split(' ').zip(1..);
    let found = names.find(|(name, _)| word.len() >= 3 && name.starts_with(&word));
    found.map(|(_, position)| position)
}

fn month(word: &str) -> Option<i16> {
    named(MONTHS, word)
}

/// Reads a time such as `9:30` or `2:30:00.25 pm`. Returns its seconds since midnight, and the text that follows.
fn time_of_day(text: &str) -> Option<(f64, &str)> {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit() || ":.,".contains(c));
    let clock = text[..text.len() - rest.len()].replace(',', ".");
    let (hour, minute, second) = match Vec::from_iter(clock.split(':'))[..] {
        [hour, minute] => (digits(hour)?, digits(minute)?, 0.0),
        [hour, minute, second] => (digits(hour)?, digits(minute)?, second.parse().ok()?),
        _ => return None,
    };
    let halves = [("am", 0), ("a.m.", 0), ("pm", 12), ("p.m.", 12)];
    let half = |(name, hours)| Some((rest.trim_start().strip_prefix(name)?, hours));
    let (hour, rest) = match halves.into_iter().find_map(half) {
        Some((rest, hours)) if (1..=12).contains(&hour) => (hour % 12 + hours, rest),
        Some(_) => return None,
        None => (hour, rest),
    };
    // A minute can have a leap second.
    let is_valid = hour < 24 && minute < 60 && second < 61.0;
    is_valid.then(|| (f64::from(hour * 60 + minute) * 60.0 + second, rest.trim()))
}

/// Reads a zone such as `z`, `+02:00`, `-0500` or `utc+2`. Abbreviations such as `cst` have several meanings.
fn offset(zone: &str) -> Option<i32> {
    let zone = zone.trim_start_matches("utc").trim_start_matches("gmt");
    let zone = zone.trim_end_matches("utc").trim();
    let sign = match zone.chars().next() {
        None => return Some(0),
        Some('z') => return (zone == "z").then_some(0),
        Some('+') => 1,
        Some('-') => -1,
        Some(_) => return None,
    };
    let (hours, minutes) = match zone[1..].split_once(':') {
        Some(both) => both,
        None if zone.len() == 5 => zone[1..].split_at_checked(2)?,
        None => (&zone[1..], "0"),
    };
    let (hours, minutes) = (digits(hours)?, digits(minutes)?);
    (hours < 24 && minutes < 60).then(|| sign * 60 * i32::from(hours * 60 + minutes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-07-02 14:30 in UTC.
    const MOMENT: f64 = 1_783_002_600.0;

    #[test]
    fn every_spelling_of_a_moment_is_that_moment() {
        for cell in [
            "2026-07-02 14:30",
            "2026-07-02T14:30:00Z",
            "2026/7/2 2:30:00 PM",
            "2026-07-02T16:30:00.000+02:00",
            "2026-07-02 9:30:00 -0500",
            "2026-07-02 20:00:00,0 UTC+5:30",
            "2026-07-03 00:30:00+10",
            "2026-07-02 14:30:00 +0000 UTC",
            "02.07.2026 14:30",
            "2/7/26 2:30\u{202f}p.m.",
            "2-Jul-26 14:30",
            "July 2, 2026 at 2:30 PM",
            "Thu, 02 Jul 2026 14:30:00 GMT",
        ] {
            let seconds = Order::Dmy.read(cell).map(|it| it.seconds);
            assert_eq!(seconds, Ok(MOMENT), "{cell}");
        }
        let midnight = Order::Mdy.read("7/2/2026 12:00 AM").map(|it| it.seconds);
        assert_eq!(midnight, Ok(MOMENT - 14.5 * 3_600.0));
    }

    #[test]
    fn what_is_no_moment_is_refused() {
        for (cell, expected) in [
            ("2026-02-30", A_DATE),
            ("2026-07-02 24:30", A_DATE),
            ("2026-07-02 14:30 PM", A_DATE),
            ("2026-07-02-05:00", A_DATE),
            ("14:30:00", A_DATE),
            ("7/2", A_DATE),
            ("1899-12-30", A_DATE),
            ("2026-07-02 14:30 CST", A_ZONE),
            ("2026-07-02 14:30 +2é0", A_ZONE),
        ] {
            assert_eq!(Order::Dmy.read(cell), Err(expected), "{cell}");
        }
    }
}
