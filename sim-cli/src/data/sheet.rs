//! Reads a CSV file in any usual encoding and with any usual delimiter, and finds its header.

use csv_core::{ReadFieldResult, ReaderBuilder};

use crate::BadInput;
use crate::source::read_bytes;

/// The comma comes last, because it can also be a decimal mark.
const DELIMITERS: [u8; 4] = *b"\t;|,";

/// The header must be among this many rows. Titles and notes may precede it.
const HEADER_ROWS: usize = 20;

const MAX_MEBIBYTES: u64 = 16;

/// A table of text.
#[derive(Debug)]
pub(super) struct Sheet {
    path: String,
    pub(super) delimiter: u8,
    pub(super) header: Row,
    /// The rows below the header, without empty ones and comments.
    pub(super) rows: Vec<Row>,
}

#[derive(Debug)]
pub(super) struct Row {
    pub(super) line: usize,
    pub(super) cells: Vec<String>,
    /// Whether a quote that is not closed has taken later lines into a cell.
    has_open_quote: bool,
}

impl Row {
    pub(super) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }
}

/// Returns a name without case, spaces or punctuation, so that `Start day` equals `start_day`.
pub(super) fn plain(name: &str) -> String {
    name.to_lowercase()
        .replace(|c: char| !c.is_alphanumeric(), "")
}

impl Sheet {
    /// Reads a file. Its header is the first row that `is_header` accepts; `expected` describes that.
    pub(super) fn read(
        path: &str,
        expected: &str,
        is_header: impl Fn(&Row) -> bool,
    ) -> Result<Self, BadInput> {
        let bytes = read_bytes(path, MAX_MEBIBYTES)?;
        let text = decoded(&bytes).map_err(|wrong| BadInput(format!("{path} {wrong}")))?;
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        for delimiter in DELIMITERS {
            let mut rows = rows(&text, delimiter);
            let Some(header) = rows.by_ref().take(HEADER_ROWS).find(&is_header) else {
                continue;
            };
            let sheet = Self {
                path: path.to_owned(),
                delimiter,
                rows: rows.filter(|row| row.cells != header.cells).collect(),
                header,
            };
            return sheet.check().map(|()| sheet);
        }
        let first = text.lines().find(|line| !line.trim().is_empty());
        Err(BadInput(match first {
            Some(line) => {
                let line = String::from_iter(line.chars().take(200));
                format!("{path} begins with {line:?}, expected {expected}")
            }
            None => format!("{path} is empty, expected {expected}"),
        }))
    }

    fn check(&self) -> Result<(), BadInput> {
        if self.header.has_open_quote {
            return Err(self.wrong(&self.header, "a quote is not closed"));
        }
        if self.rows.is_empty() {
            return Err(self.wrong(&self.header, "no row follows the header"));
        }
        let columns = self.header.cells.len();
        for row in &self.rows {
            if row.has_open_quote {
                return Err(self.wrong(row, "a quote is not closed"));
            }
            if row.cells.iter().skip(columns).any(|cell| !cell.is_empty()) {
                let cells = row.cells.len();
                let what = format!(
                    "it has {cells} cells, but the header has {columns}; put quotes around a cell that contains the delimiter"
                );
                return Err(self.wrong(row, &what));
            }
        }
        Ok(())
    }

    /// Returns the places of all cells in these columns, row by row.
    pub(super) fn cells(&self, columns: &[usize]) -> impl Iterator<Item = (&Row, usize)> {
        let rows = self.rows.iter();
        rows.flat_map(move |row| columns.iter().map(move |&column| (row, column)))
    }

    /// Returns the error for a row.
    pub(super) fn wrong(&self, row: &Row, what: &str) -> BadInput {
        BadInput(format!("{}, line {}: {what}", self.path, row.line))
    }

    /// Returns the error for a cell.
    pub(super) fn wrong_cell(&self, row: &Row, column: usize, expected: &str) -> BadInput {
        let (name, value) = (self.header.cell(column), row.cell(column));
        self.wrong(row, &format!("{name:?} is {value:?}, expected {expected}"))
    }
}

/// Splits a text into rows, and leaves out the empty ones and comments.
fn rows(text: &str, delimiter: u8) -> impl Iterator<Item = Row> {
    let mut reader = ReaderBuilder::new().delimiter(delimiter).build();
    let mut input = text.as_bytes();
    let mut cell = vec![0; text.len() + 1];
    let rows = std::iter::from_fn(move || {
        let empty_lines = input.iter().take_while(|byte| **byte == b'\n').count();
        let line = reader.line() as usize + empty_lines;
        let mut cells = Vec::new();
        let mut length = 0;
        let mut has_open_quote = false;
        let mut start = input;
        loop {
            let (result, read, written) = reader.read_field(input, &mut cell[length..]);
            input = &input[read..];
            length += written;
            match result {
                // The buffer has room for any cell, and empty input ends the last one.
                ReadFieldResult::InputEmpty => {}
                ReadFieldResult::OutputFull | ReadFieldResult::End => return None,
                ReadFieldResult::Field { record_end } => {
                    cells.push(trimmed(&cell[..length]));
                    has_open_quote |= is_open(&start[..start.len() - input.len()], delimiter);
                    start = input;
                    length = 0;
                    if record_end {
                        return Some(Row {
                            line,
                            cells,
                            has_open_quote,
                        });
                    }
                }
            }
        }
    });
    rows.filter(|row| {
        let is_empty = row.cells.iter().all(String::is_empty);
        row.has_open_quote || !is_empty && !row.cell(0).starts_with("# ")
    })
}

/// Returns `true` if the source of a cell has several lines, but not the quotes that RFC 4180 requires.
///
/// The reader accepts anything: an open quote ends with the file, or with the quote that begins a later cell.
fn is_open(source: &[u8], delimiter: u8) -> bool {
    let source = source.strip_suffix(&[delimiter]).unwrap_or(source);
    let source = String::from_utf8_lossy(source.trim_ascii());
    let inner = source.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    source.contains('\n') && inner.is_none_or(|inner| inner.replace("\"\"", "").contains('"'))
}

fn trimmed(cell: &[u8]) -> String {
    let is_padding =
        |c: char| c.is_whitespace() || matches!(c, '"' | '\u{feff}' | '\u{200b}' | '\u{1a}');
    let cell = String::from_utf8_lossy(cell);
    cell.trim_matches(is_padding).replace('\u{a0}', " ")
}

/// Decodes UTF-8, UTF-16, or else Latin-1, which Western code pages extend.
fn decoded(bytes: &[u8]) -> Result<String, &'static str> {
    let wide = |unit: fn([u8; 2]) -> u16| {
        let (pairs, _) = bytes.as_chunks();
        let units = Vec::from_iter(pairs.iter().copied().map(unit));
        String::from_utf16(&units).map_err(|_| "is damaged UTF-16: save it as CSV in UTF-8")
    };
    let text = match bytes {
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            return Err("is a workbook or an archive: save it as CSV");
        }
        [0x1f, 0x8b, ..] => return Err("is compressed with gzip: unpack it"),
        [0xff, 0xfe, ..] | [_, 0, ..] => wide(u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, _, ..] => wide(u16::from_be_bytes)?,
        _ => String::from_utf8(bytes.to_vec())
            .unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect()),
    };
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}
