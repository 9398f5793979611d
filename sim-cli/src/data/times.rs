//! The starts and ends of a trace, which must all be on one clock.

use super::dates::Order;
use super::numbers::{Notation, Unit};
use super::sheet::{Row, Sheet};
use crate::BadInput;

/// Reads the times of a sheet, and compares each with the earlier ones.
pub(super) struct Times<'a> {
    sheet: &'a Sheet,
    notation: Notation,
    unit: Option<Unit>,
    order: Order,
    has_numbers: bool,
    has_dates: bool,
    /// Whether a date had no offset, and whether one was not in UTC.
    lacks_offset: bool,
    is_local: bool,
}

impl<'a> Times<'a> {
    pub(super) fn new(
        sheet: &'a Sheet,
        notation: Notation,
        unit: Option<Unit>,
        order: Order,
    ) -> Self {
        Self {
            sheet,
            notation,
            unit,
            order,
            has_numbers: false,
            has_dates: false,
            lacks_offset: false,
            is_local: false,
        }
    }

    /// Returns the time in a cell, in seconds from an origin that all cells share.
    pub(super) fn read(&mut self, row: &Row, column: usize) -> Result<f64, BadInput> {
        let seconds = self.seconds(row.cell(column), self.sheet.header.cell(column));
        seconds.map_err(|expected| self.sheet.wrong_cell(row, column, expected))
    }

    fn seconds(&mut self, cell: &str, column: &str) -> Result<f64, &'static str> {
        let unit = self.unit.or_else(|| Unit::of_column(column).pop());
        let seconds = if let Some(seconds) = self.notation.seconds(cell, unit) {
            self.has_numbers = true;
            seconds
        } else if self.notation.number(cell).is_some() {
            return Err(
                "a time with its unit, or the key `unit`, which is \"d\" for a spreadsheet's serial dates",
            );
        } else {
            let moment = self.order.read(cell)?;
            self.has_dates = true;
            self.lacks_offset |= moment.offset.is_none();
            self.is_local |= moment.offset.is_some_and(|offset| offset != 0);
            moment.seconds
        };
        if self.has_numbers && self.has_dates {
            Err("only dates, or only numbers")
        } else if self.lacks_offset && self.is_local {
            Err("an offset from UTC in all dates, or in none")
        } else {
            Ok(seconds)
        }
    }
}
