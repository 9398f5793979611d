//! Standard output and standard error that tolerate a closed pipe.

use std::fmt::Arguments;
use std::io::{BufWriter, ErrorKind, Write, stderr, stdout};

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
