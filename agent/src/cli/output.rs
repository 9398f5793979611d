//! What commands print: lines, tables, JSON.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{IsTerminal, Write, stderr, stdout};

use serde::Serialize;

use crate::text;

/// Prints a line. On a terminal, control characters are escaped so that remote text stays on one line. A
/// closed output is not an error.
pub(crate) fn say(line: impl Display) {
    print(&mut stdout().lock(), &line.to_string(), a_line);
}

/// Prints text of our own that may have several lines.
pub(crate) fn say_lines(lines: impl Display) {
    print(&mut stdout().lock(), &lines.to_string(), text::lines);
}

/// As [`say`], to standard error.
pub(crate) fn complain(line: impl Display) {
    print(&mut stderr().lock(), &line.to_string(), a_line);
}

/// As [`say_lines`], to standard error.
pub(crate) fn complain_lines(lines: impl Display) {
    print(&mut stderr().lock(), &lines.to_string(), text::lines);
}

/// Prints a prefix and a remote payload, whose bytes are escaped only on a terminal.
pub(crate) fn say_bytes(words: &str, bytes: &[u8]) {
    let mut output = stdout().lock();
    let line = match output.is_terminal() {
        true => [
            a_line(words).as_bytes(),
            text::block(bytes).as_bytes(),
            b"\n",
        ]
        .concat(),
        false => [words.as_bytes(), bytes, b"\n"].concat(),
    };
    let _ = output.write_all(&line);
}

/// Prints multi-line text unchanged, except for escapes on a terminal.
pub(crate) fn say_document(text: &str) {
    let mut output = stdout().lock();
    let text = match output.is_terminal() {
        true => text::lines(text),
        false => Cow::Borrowed(text),
    };
    let _ = output.write_all(text.as_bytes());
}

/// Prints text and a newline, with escapes if the output is a terminal.
fn print(
    output: &mut (impl Write + IsTerminal),
    text: &str,
    safe: impl FnOnce(&str) -> Cow<'_, str>,
) {
    let text = match output.is_terminal() {
        true => safe(text),
        false => Cow::Borrowed(text),
    };
    let _ = writeln!(output, "{text}");
}

/// Escapes a line, except for its tabs, which are indentation.
fn a_line(text: &str) -> Cow<'_, str> {
    match text::lines(text) {
        safe if safe.contains('\n') => safe.replace('\n', "\\n").into(),
        safe => safe,
    }
}

/// Prints an error to standard output, as HashiCorp's command line does, and to standard error. It
/// appears once if both are the same file.
pub(crate) fn fail(text: impl Display) {
    say_lines(&text);
    if !outputs_are_one() {
        complain_lines(text);
    }
}

fn outputs_are_one() -> bool {
    use std::os::unix::fs::MetadataExt;
    let identity = |path| {
        let file = std::fs::metadata(path).ok()?;
        Some((file.dev(), file.ino()))
    };
    identity("/dev/stdout") == identity("/dev/stderr")
}

/// How structured output is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Text,
    Json,
}

impl Format {
    /// Reads the value of a `-format` flag.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text {
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            _ => Err(format!("Encoding error: Invalid output format \"{text}\"")),
        }
    }
}

/// Prints a value as JSON.
pub(crate) fn say_json(value: &impl Serialize) {
    print(&mut stdout().lock(), &json(value), text::json);
}

/// Prints JSON as HashiCorp's does: indented by two spaces, with HTML's special characters escaped.
fn json(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value)
        .expect("plain data has a JSON form")
        // In JSON, these characters occur only inside strings.
        .replace('&', "\\u0026")
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('\u{2028}', "\\u2028")
        .replace('\u{2029}', "\\u2029")
}

/// Prints aligned columns. On a terminal, remote text cannot break a row.
pub(crate) fn say_table(rows: &[Vec<String>]) {
    let mut output = stdout().lock();
    let table = match output.is_terminal() {
        true => {
            let safe = |row: &Vec<String>| row.iter().map(|cell| text::line(cell).into()).collect();
            table(&rows.iter().map(safe).collect::<Vec<_>>())
        }
        false => table(rows),
    };
    let _ = writeln!(output, "{table}");
}

/// Aligns columns, two spaces apart. A `|` in a cell begins a new one: existing scripts rely on
/// that, and so does the width of what follows.
fn table(rows: &[Vec<String>]) -> String {
    let cells = |row| <[String]>::iter(row).flat_map(|cell| cell.split('|').map(str::trim));
    let mut widths = Vec::new();
    for row in rows {
        for (column, cell) in cells(row).enumerate() {
            let width = cell.chars().count();
            match widths.get_mut(column) {
                Some(widest) => *widest = width.max(*widest),
                None => widths.push(width),
            }
        }
    }
    let mut table = String::new();
    for row in rows {
        let mut cells = cells(row).zip(&widths).peekable();
        while let Some((cell, &width)) = cells.next() {
            table.push_str(cell);
            if cells.peek().is_some() {
                let gap = width - cell.chars().count() + 2;
                table.extend(std::iter::repeat_n(' ', gap));
            }
        }
        table.push('\n');
    }
    // Scripts expect trailing spaces to be trimmed only at the end of the table.
    table.truncate(table.trim_end().len());
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell_in_characters() {
        let row = |cells: [&str; 3]| cells.map(str::to_owned).to_vec();
        let text = table(&[row(["ä", "b", ""]), row(["abc", " x|y", "z"])]);
        assert_eq!(text, "ä    b  \nabc  x  y  z");
        let text = table(&[row(["abc", "x", "z"]), row(["a", "b", ""])]);
        assert_eq!(text, "abc  x  z\na    b");
        assert_eq!(table(&[]), "");
    }

    #[test]
    fn a_large_cluster_is_a_table_like_any_other() {
        let rows = (0..100_000).map(|n| vec![format!("node-{n}"), "alive".to_owned()]);
        let text = table(&rows.collect::<Vec<_>>());
        assert!(text.starts_with("node-0      alive\n"));
        assert!(text.ends_with("\nnode-99999  alive"));
    }

    #[test]
    fn json_is_safe_in_html() {
        assert_eq!(json(&"a<b>&c"), r#""a\u003cb\u003e\u0026c""#);
    }
}
