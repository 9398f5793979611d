//! Escapes remote text. On a terminal and in the log it then cannot end its line, move the cursor,
//! change colours or reorder the surrounding text.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Returns the text on one line, with control characters escaped as in `\n` or `\u{1b}`.
pub(crate) fn line(text: &str) -> Cow<'_, str> {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return Cow::Borrowed(text);
    }
    escape(text, acts)
}

/// As [`line`], for text of several lines that are our own, tabs included.
pub(crate) fn lines(text: &str) -> Cow<'_, str> {
    escape(text, |c| acts(c) && !matches!(c, '\n' | '\t'))
}

/// Escapes bytes that may be several lines of text. All lines but the first are indented, so that none
/// looks like the agent's own. Invalid UTF-8 is written as in `\xf6`.
pub(crate) fn block(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(&lines(chunk.valid()).replace('\n', "\n    "));
        for byte in chunk.invalid() {
            // Writing to a string cannot fail.
            let _ = write!(text, "\\x{byte:02x}");
        }
    }
    text
}

/// Returns equivalent JSON with control characters escaped. Line ends are kept: inside of
/// texts JSON has none.
pub(crate) fn json(text: &str) -> Cow<'_, str> {
    if !text.contains(|c| acts(c) && c != '\n') {
        return Cow::Borrowed(text);
    }
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match acts(c) && c != '\n' {
            // Every escaped character is below U+10000, so four digits suffice.
            true => drop(write!(safe, "\\u{:04x}", u32::from(c))),
            false => safe.push(c),
        }
    }
    Cow::Owned(safe)
}

fn escape(text: &str, which: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&which) {
        return Cow::Borrowed(text);
    }
    let mut safe = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match which(c) {
            true => safe.extend(c.escape_default()),
            false => safe.push(c),
        }
    }
    Cow::Owned(safe)
}

/// Control characters, ends of lines and paragraphs, and what changes the direction of writing.
fn acts(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Removes the brackets around a host that is not an IPv6 address. Manifests write `[$POD_IP]:7946` so
/// that both families fit.
pub(crate) fn without_brackets(addr: &str) -> Cow<'_, str> {
    match addr.strip_prefix('[').and_then(|it| it.split_once(']')) {
        Some((host, port)) if !host.contains(':') => format!("{host}{port}").into(),
        _ => addr.into(),
    }
}

/// Names the first few members on one line, and counts the rest.
pub(crate) fn list(names: &[impl ToString]) -> String {
    const MAX_LISTED: usize = 10;
    let shown: Vec<_> = names
        .iter()
        .take(MAX_LISTED)
        .map(ToString::to_string)
        .collect();
    let text = line(&shown.join(", ")).into_owned();
    match names.len() - shown.len() {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_are_escaped() {
        let plain = "web-1 ö€😀 a\\nb ع\u{200d}";
        assert!(matches!(line(plain), Cow::Borrowed(text) if text == plain));
        assert_eq!(line("a\n\u{1b}[31m\tb"), r"a\n\u{1b}[31m\tb");
        assert_eq!(
            line("\u{9b}1m\u{2028}\u{202e}"),
            r"\u{9b}1m\u{2028}\u{202e}"
        );
        assert_eq!(lines("a\n\tb\u{7}"), "a\n\tb\\u{7}");
    }

    #[test]
    fn further_lines_of_an_answer_are_indented_and_bytes_that_are_no_text_are_numbers() {
        assert_eq!(block(b"a\nResponse\x1b[1m"), "a\n    Response\\u{1b}[1m");
        assert_eq!(block(b"K\xf6ln"), r"K\xf6ln");
    }

    #[test]
    fn json_means_the_same() {
        let text = "[\n\"\u{9b}1m\u{7f}\"]";
        assert_eq!(json(text), "[\n\"\\u009b1m\\u007f\"]");
        let read = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        assert_eq!(read(&json(text)), read(text));
    }
}
