//! Keeps text from other members on one line.
//!
//! The template's own line breaks must reach the file and remote ones must not, however the two are
//! concatenated, joined or captured. So control characters in remote text are *masked* on the way
//! in: moved to a private-use plane of Unicode. Filters that need the real text unmask it. What is
//! still masked in the output becomes an escape such as `\n`.

use minijinja::Value;
use minijinja::value::ValueKind;

/// The start of Supplementary Private Use Area-B.
const MASK_OFFSET: u32 = 0x10_0000;

/// YAML and JavaScript also end a line at the line and paragraph separators.
fn is_special(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}' | '\u{2029}')
}

fn unmasked(c: char) -> Option<char> {
    char::from_u32(u32::from(c).checked_sub(MASK_OFFSET)?).filter(|c| is_special(*c))
}

pub(super) fn mask(text: &str) -> String {
    let masked = |c| char::from_u32(u32::from(c) + MASK_OFFSET).unwrap_or(c);
    text.chars()
        .map(|c| if is_special(c) { masked(c) } else { c })
        .collect()
}

pub(super) fn unmask(text: &str) -> String {
    text.chars().map(|c| unmasked(c).unwrap_or(c)).collect()
}

/// Replaces masked characters with escapes such as `\n` and `\u{1b}`.
pub(super) fn escape(text: &str) -> String {
    replace_masked(text, |c| c.escape_default().to_string())
}

/// Replaces masked characters in a JSON document with JSON's escapes.
pub(super) fn escape_json(json: &str) -> String {
    replace_masked(json, |c| match c {
        '\n' | '\r' | '\t' => c.escape_default().to_string(),
        _ => format!("\\u{:04x}", u32::from(c)),
    })
}

fn replace_masked(text: &str, replacement: impl Fn(char) -> String) -> String {
    let mut replaced = String::with_capacity(text.len());
    for c in text.chars() {
        match unmasked(c) {
            Some(special) => replaced += &replacement(special),
            None => replaced.push(c),
        }
    }
    replaced
}

/// Masks all strings in `value`, including the keys of maps.
pub(super) fn mask_value(value: &Value) -> Value {
    let items = || value.try_iter().into_iter().flatten();
    match value.kind() {
        ValueKind::String => value.as_str().map(mask).into(),
        ValueKind::Seq | ValueKind::Iterable => items().map(|it| mask_value(&it)).collect(),
        ValueKind::Map => Value::from_pairs(items().map(|key| {
            (
                mask_value(&key),
                mask_value(&value.get_item(&key).unwrap_or_default()),
            )
        })),
        _ => value.clone(),
    }
}

/// Applies a text operation, such as `split` or `trim`, to the real text of `value` and masks the
/// result. Text that also has line breaks of the template's own stays masked, to keep the two apart.
pub(super) fn on_real_text<E>(
    value: &Value,
    operation: impl FnOnce(&Value) -> Result<Value, E>,
) -> Result<Value, E> {
    match value.as_str() {
        Some(text) if text.contains(|c| unmasked(c).is_some()) && !text.contains(is_special) => {
            Ok(mask_value(&operation(&unmask(text).into())?))
        }
        _ => operation(value),
    }
}
