//! Values as Go's `%#v` writes them. HashiCorp's `serf monitor` shows events so, and programs read
//! them out of it.

use std::fmt::{self, Formatter, Write};
use std::sync::LazyLock;

use regex::Regex;
use rmpv::Value;

/// A value that stands alone.
pub(super) struct Alone<'a>(pub(super) &'a Value);

impl fmt::Display for Alone<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            Value::Nil => f.write_str("<nil>"),
            Value::Binary(bytes) => write_bytes("[]byte", bytes, f),
            other => Inside(other).fmt(f),
        }
    }
}

/// A value in a list or a map, where some look different.
struct Inside<'a>(&'a Value);

impl fmt::Display for Inside<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            Value::Nil => f.write_str("interface {}(nil)"),
            Value::String(text) => write_quoted(text.as_bytes(), f),
            Value::Binary(bytes) => write_bytes("[]uint8", bytes, f),
            // Small numbers are decoded as signed, and Go writes those in decimal.
            Value::Integer(number) => match number.as_u64() {
                Some(number @ 128..) => write!(f, "{number:#x}"),
                _ => write!(f, "{number}"),
            },
            Value::Array(items) => {
                f.write_str("[]interface {}{")?;
                write_list(items.iter().map(Inside), f)
            }
            Value::Map(pairs) => {
                f.write_str("map[interface {}]interface {}{")?;
                let pair = |(key, value)| format!("{}:{}", Inside(key), Inside(value));
                let mut pairs: Vec<String> = pairs.iter().map(|(k, v)| pair((k, v))).collect();
                pairs.sort();
                write_list(pairs, f)
            }
            other => write!(f, "{other}"),
        }
    }
}

fn write_bytes(kind: &str, bytes: &[u8], f: &mut Formatter<'_>) -> fmt::Result {
    write!(f, "{kind}{{")?;
    write_list(bytes.iter().map(|byte| format!("{byte:#x}")), f)
}

/// Writes the items and the brace that closes them.
fn write_list(
    items: impl IntoIterator<Item = impl fmt::Display>,
    f: &mut Formatter<'_>,
) -> fmt::Result {
    for (i, item) in items.into_iter().enumerate() {
        let comma = if i > 0 { ", " } else { "" };
        write!(f, "{comma}{item}")?;
    }
    f.write_char('}')
}

fn write_quoted(text: &[u8], f: &mut Formatter<'_>) -> fmt::Result {
    f.write_char('"')?;
    for chunk in text.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '"' | '\\' => write!(f, "\\{c}")?,
                '\u{7}' => f.write_str("\\a")?,
                '\u{8}' => f.write_str("\\b")?,
                '\u{c}' => f.write_str("\\f")?,
                '\n' => f.write_str("\\n")?,
                '\r' => f.write_str("\\r")?,
                '\t' => f.write_str("\\t")?,
                '\u{b}' => f.write_str("\\v")?,
                c if is_printable(c) => f.write_char(c)?,
                c if c.is_ascii() => write!(f, "\\x{:02x}", u32::from(c))?,
                c if c <= '\u{ffff}' => write!(f, "\\u{:04x}", u32::from(c))?,
                c => write!(f, "\\U{:08x}", u32::from(c))?,
            }
        }
        for byte in chunk.invalid() {
            write!(f, "\\x{byte:02x}")?;
        }
    }
    f.write_char('"')
}

/// Go prints letters, marks, numbers, punctuation, symbols and the ASCII space as they are.
fn is_printable(c: char) -> bool {
    static PRINTABLE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"[\pL\pM\pN\pP\pS]").expect("the pattern is valid"));
    match c {
        ' '..='~' => true,
        _ => PRINTABLE.is_match(c.encode_utf8(&mut [0; 4])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alone(value: &Value) -> String {
        Alone(value).to_string()
    }

    #[test]
    fn values_look_as_the_reference_prints_them() {
        assert_eq!(alone(&Value::Nil), "<nil>");
        assert_eq!(
            alone(&Value::Binary(b"v1\n".to_vec())),
            "[]byte{0x76, 0x31, 0xa}"
        );
        assert_eq!(alone(&Value::from(127)), "127");
        assert_eq!(alone(&Value::from(7946)), "0x1f0a");
        assert_eq!(alone(&Value::from(false)), "false");
        let text = "we\"b\\ ö€😀e\u{301}\u{1}\u{7f}\u{a0}\u{200b}\u{e0001}\n";
        let shown = "\"we\\\"b\\\\ ö€😀e\u{301}\\x01\\x7f\\u00a0\\u200b\\U000e0001\\n\"";
        assert_eq!(alone(&Value::from(text)), shown);
    }

    #[test]
    fn maps_are_sorted_and_bytes_and_nothing_look_different_inside() {
        let pairs = [("b", Value::Binary(vec![1])), ("a", Value::Nil)];
        let map = pairs.map(|(key, value)| (key.into(), value)).to_vec();
        let value = Value::Array(vec![Value::Map(map)]);
        assert_eq!(
            alone(&value),
            "[]interface {}{map[interface {}]interface {}{\"a\":interface {}(nil), \"b\":[]uint8{0x1}}}"
        );
    }
}
