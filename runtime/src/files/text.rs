//! Decodes hand-edited JSON, and names the common mistakes in it.

use std::str;

/// A common reason why a hand-edited file is not valid JSON.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotJson {
    /// The file is empty or contains only whitespace.
    #[error("it is empty")]
    Empty,
    /// The file is UTF-16, which Windows calls "Unicode".
    #[error("it is saved as UTF-16: save it as UTF-8")]
    Utf16,
    /// A character in a legacy code page.
    #[error(
        "line {line} has a character that is not UTF-8: save it as UTF-8, not as ANSI or Latin-1"
    )]
    CodePage {
        /// The line, from 1.
        line: usize,
    },
    /// The file contains a Markdown code fence.
    #[error("line {line} is a Markdown fence (```): remove the fences")]
    Fence {
        /// The line, from 1.
        line: usize,
    },
    /// The file contains a comment.
    #[error("line {line} has a comment, which JSON does not allow: remove it")]
    Comment {
        /// The line, from 1.
        line: usize,
    },
    /// The file contains typographic quotes.
    #[error("line {line} has invalid quotes: replace them with \"")]
    Quotes {
        /// The line, from 1.
        line: usize,
    },
    /// The file contains a trailing comma.
    #[error("trailing comma before line {line}, column {column}: remove it")]
    Comma {
        /// The line of the next token, from 1.
        line: usize,
        /// The column of the next token, from 1.
        column: usize,
    },
}

/// Decodes a file as UTF-8 and strips any byte order mark.
///
/// # Errors
/// Fails if the file is empty or not UTF-8.
pub fn json_text(bytes: &[u8]) -> Result<&str, NotJson> {
    // JSON begins with an ASCII character, so one of its two UTF-16 bytes is zero.
    let utf16 = matches!(
        bytes,
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, _, ..] | [_, 0, ..]
    );
    if utf16 {
        return Err(NotJson::Utf16);
    }
    let text = str::from_utf8(bytes).map_err(|error| {
        let before = &bytes[..error.valid_up_to()];
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        NotJson::CodePage { line }
    })?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.trim().is_empty() {
        Err(NotJson::Empty)
    } else {
        Ok(text)
    }
}

/// Returns the common mistake that caused a parse error, if it is recognised.
#[must_use]
pub fn explain(text: &str, error: &serde_json::Error) -> Option<NotJson> {
    if !(error.is_syntax() || error.is_eof()) {
        return None;
    }
    let (line, column) = (error.line(), error.column());
    let content = text.lines().nth(line.checked_sub(1)?)?;
    // The column is that of the last byte that was looked at.
    let at = content.floor_char_boundary(column.saturating_sub(1));
    let (before, rest) = content.split_at(at);
    if rest.starts_with('`') || content.trim_start().starts_with("```") {
        return Some(NotJson::Fence { line });
    }
    if rest.starts_with(['/', '#']) {
        return Some(NotJson::Comment { line });
    }
    if rest.starts_with([
        '\'', '\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}', '\u{201e}', '\u{ab}',
    ]) {
        return Some(NotJson::Quotes { line });
    }
    let earlier: usize = text
        .split_inclusive('\n')
        .take(line - 1)
        .map(str::len)
        .sum();
    let before = text[..earlier + before.len()].trim_end();
    (rest.starts_with(['}', ']']) && before.ends_with(','))
        .then_some(NotJson::Comma { line, column })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn explained(text: &str) -> Option<NotJson> {
        let error = serde_json::from_str::<serde_json::Value>(text).unwrap_err();
        explain(text, &error)
    }

    #[test]
    fn a_byte_order_mark_is_stripped() {
        assert_eq!(json_text(b"\xef\xbb\xbf{}\r\n"), Ok("{}\r\n"));
        assert_eq!(json_text("{\"é\": 1}".as_bytes()), Ok("{\"é\": 1}"));
    }

    #[test]
    fn other_encodings_are_named() {
        let utf16 = |encode: fn(u16) -> [u8; 2], text: &str| -> Vec<u8> {
            text.encode_utf16().flat_map(encode).collect()
        };
        for encode in [u16::to_le_bytes, u16::to_be_bytes] {
            for text in ["\u{feff}{}", "{}"] {
                assert_eq!(json_text(&utf16(encode, text)), Err(NotJson::Utf16));
            }
        }
        let latin = json_text(b"{\n\"a\": \"\xe9\"}");
        assert_eq!(latin, Err(NotJson::CodePage { line: 2 }));
        for nothing in ["", " \n", "\u{feff}"] {
            assert_eq!(json_text(nothing.as_bytes()), Err(NotJson::Empty));
        }
    }

    #[test]
    fn common_json_mistakes_are_named_with_their_line() {
        let line = 2;
        for (text, expected) in [
            ("```json\n{}\n```", NotJson::Fence { line: 1 }),
            ("{}\n```", NotJson::Fence { line }),
            ("// x\n{}", NotJson::Comment { line: 1 }),
            ("{\n  // x\n\"a\": 1}", NotJson::Comment { line }),
            ("{\"a\": 1, # x\n\"b\": 1}", NotJson::Comment { line: 1 }),
            ("{\"a\":\n1 /* x */}", NotJson::Comment { line }),
            ("{\n“a”: 1}", NotJson::Quotes { line }),
            ("{\"é\":\n ‘a’}", NotJson::Quotes { line }),
            ("{'a': 1}", NotJson::Quotes { line: 1 }),
            ("{\"a\": 1,\n}", NotJson::Comma { line, column: 1 }),
            ("[\"a\",]", NotJson::Comma { line: 1, column: 6 }),
        ] {
            assert_eq!(explained(text), Some(expected), "{text}");
        }
        assert_eq!(explained("{\"a\" 1}"), None);
        assert_eq!(explained("{"), None);
    }
}
