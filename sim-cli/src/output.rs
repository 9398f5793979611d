//! Standard output and standard error that tolerate a closed pipe.

use std::collections::BTreeSet;
use std::fmt::Arguments;
use std::io::{BufWriter, ErrorKind, Write, stderr, stdout};
use std::sync::Mutex;

use serde::Serialize;

/// Writes to standard output. A closed pipe, as with `head`, is ignored, so that files are still
/// written and the exit code still reports the result.
pub(crate) fn write(text: Arguments<'_>) {
    check(stdout().lock().write_fmt(text));
}

/// Writes a value as JSON to standard output, without holding its text in memory.
pub(crate) fn print_json(value: &impl Serialize) {
    let mut out = BufWriter::new(stdout().lock());
    let written = serde_json::to_writer_pretty(&mut out, value).map_err(Into::into);
    check(
        written
            .and_then(|()| writeln!(out))
            .and_then(|()| out.flush()),
    );
}

pub(crate) fn json(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).expect("maps have text as keys")
}

/// Rounds the times in a text, such as `1.234567891s`, to three decimals.
pub(crate) fn rounded(text: &str) -> String {
    let round = |word: &str| {
        let unit = word.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
        let number = &word[..word.len() - unit.len()];
        let is_time =
            ["s", "ms", "µs"].contains(&unit.trim_end_matches(|c: char| !c.is_alphanumeric()));
        let is_long = number.split_once('.').is_some_and(|it| it.1.len() > 3);
        match number.parse::<f64>() {
            Ok(time) if is_time && is_long => format!("{time:.3}{unit}"),
            _ => word.to_owned(),
        }
    };
    text.split_inclusive([' ', '(']).map(round).collect()
}

fn check(written: std::io::Result<()>) {
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            write_error(format_args!("error: cannot write the output: {error}\n"));
            std::process::exit(2);
        }
        _ => {}
    }
}

/// Writes to standard error. Errors are ignored, because there is nowhere to report them.
pub(crate) fn write_error(text: Arguments<'_>) {
    let _ignored = stderr().lock().write_fmt(text);
}

/// The notes that follow the results. A command can load its scenario many times, and each note appears once.
static NOTES: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Adds a note on how to read the results.
pub(crate) fn note_at_end(note: String) {
    NOTES
        .lock()
        .expect("nothing panics under this lock")
        .insert(note);
}

pub(crate) fn print_notes() {
    for note in &*NOTES.lock().expect("nothing panics under this lock") {
        write_error(format_args!("note: {note}\n"));
    }
}

/// Like `print!`, but ignores a closed pipe.
macro_rules! out {
    ($($text:tt)*) => {
        $crate::output::write(format_args!($($text)*))
    };
}

/// Like `println!`, but ignores a closed pipe.
macro_rules! outln {
    ($($text:tt)*) => {
        $crate::output::write(format_args!("{}\n", format_args!($($text)*)))
    };
}

/// Like `eprintln!`, but ignores a closed pipe.
macro_rules! errln {
    ($($text:tt)*) => {
        $crate::output::write_error(format_args!("{}\n", format_args!($($text)*)))
    };
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_times_are_rounded() {
        assert_eq!(
            super::rounded("10.0.0.1 took 1.23456789s, not 1.5s (2.000999ms) or 0.12345 of it"),
            "10.0.0.1 took 1.235s, not 1.5s (2.001ms) or 0.12345 of it"
        );
    }
}
