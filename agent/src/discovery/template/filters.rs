//! Filters and tests beyond Jinja's: `word`, `multiline`, and the common ones of Ansible.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use minijinja::value::{Kwargs, Rest, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind, State, Value, context};
use regex::{Regex, RegexBuilder};

use super::remote::{escape, mask, mask_value, on_real_text, unmask};
use super::strict::require_defined;

/// Compiled patterns that one rendering keeps.
const MAX_CACHED_PATTERNS: usize = 32;

/// How long a rendering may go on using patterns, whose cost steps do not capture.
const PATTERN_TIMEOUT: Duration = Duration::from_secs(10);

/// The engine's rate for data that a template creates.
const BYTES_PER_STEP: usize = 64;

pub(super) fn install(environment: &mut Environment<'static>) {
    environment.add_filter("word", word);
    environment.add_filter("multiline", |text: String| unmask(&text));
    environment.add_filter("bool", boolean);
    environment.add_filter("ternary", ternary);
    environment.add_filter("mandatory", |state: &State, value: Value| {
        require_defined(state, &value).map(|()| value)
    });
    environment.add_filter("to_json", |state: &mut State, args: Rest<ValueOrKwargs>| {
        state.apply_filter("tojson", &args.into_values())
    });
    environment.add_filter("to_nice_json", to_nice_json);
    environment.add_filter("from_json", from_json);
    environment.add_filter("dict2items", dict2items);
    environment.add_filter("b64encode", |text: String| {
        BASE64_STANDARD.encode(unmask(&text))
    });
    environment.add_filter("b64decode", b64decode);
    environment.add_filter("regex_escape", |text: String| regex::escape(&text));
    environment.add_filter("regex_replace", regex_replace);
    environment.add_filter("regex_search", regex_search);
    for (name, anchored) in [("match", true), ("search", false), ("regex", false)] {
        environment.add_test(
            name,
            move |state: &mut State, text: String, pattern: &str, options: Kwargs| {
                let start = compile(state, pattern, &options)?
                    .find(&unmask(&text))
                    .map(|it| it.start());
                Ok::<_, Error>(start.is_some_and(|start| start == 0 || !anchored))
            },
        );
    }
    environment.add_test("contains", |state: &mut State, all: Value, item: Value| {
        state.perform_test("in", &[item, all])
    });
}

fn invalid(detail: String) -> Error {
    Error::new(ErrorKind::InvalidOperation, detail)
}

/// Replaces every character that could have a meaning in a configuration file.
fn word(text: String) -> String {
    escape(&text).replace(
        |c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c),
        "_",
    )
}

fn boolean(state: &State, value: &Value) -> Result<bool, Error> {
    require_defined(state, value)?;
    let Some(text) = value.as_str() else {
        return Ok(value.is_true());
    };
    match unmask(text).trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" | "" => Ok(false),
        other => Err(invalid(format!(
            "{other:?} is not a boolean: expected true, yes, on, 1, false, no, off or 0"
        ))),
    }
}

fn ternary(
    state: &State,
    value: &Value,
    yes: Value,
    no: Value,
    none: Option<Value>,
) -> Result<Value, Error> {
    if value.is_undefined() {
        require_defined(state, value)?;
    }
    let chosen = if value.is_true() { yes } else { no };
    Ok(none.filter(|_| value.is_none()).unwrap_or(chosen))
}

fn to_nice_json(state: &mut State, value: Value, options: Kwargs) -> Result<Value, Error> {
    let indent = options.get::<Option<u8>>("indent")?.unwrap_or(4);
    options.assert_all_used()?;
    state.apply_filter("tojson", &[value, indent.into()])
}

fn from_json(state: &State, text: String) -> Result<Value, Error> {
    // Parsed values are much larger than their text.
    state.consume_fuel(text.len() as u64)?;
    let parsed = serde_json::from_str(&unmask(&text));
    Ok(mask_value(&parsed.map_err(|error| {
        invalid(format!("invalid JSON: {error}"))
    })?))
}

fn dict2items(state: &mut State, map: Value) -> Result<Value, Error> {
    let item = |pair: Value| {
        let key = pair.get_item_by_index(0)?;
        let value = pair.get_item_by_index(1)?;
        Ok(context! { key, value })
    };
    state
        .apply_filter("items", &[map])?
        .try_iter()?
        .map(item)
        .collect()
}

fn b64decode(text: String) -> Result<String, Error> {
    let bytes = BASE64_STANDARD.decode(unmask(&text).replace(char::is_whitespace, ""));
    let bytes = bytes.map_err(|error| invalid(format!("invalid base64: {error}")))?;
    str::from_utf8(&bytes)
        .map(mask)
        .map_err(|error| invalid(format!("the decoded value is not text: {error}")))
}

/// The patterns of one rendering.
struct Patterns {
    first_use: Instant,
    compiled: HashMap<(String, bool, bool), Arc<Regex>>,
}

fn compile(state: &mut State, pattern: &str, options: &Kwargs) -> Result<Arc<Regex>, Error> {
    let flag = |name| {
        options
            .get::<Option<bool>>(name)
            .map(Option::unwrap_or_default)
    };
    let key = (unmask(pattern), flag("ignorecase")?, flag("multiline")?);
    options.assert_all_used()?;
    let patterns = state.get_or_insert_extension_with(|| Patterns {
        first_use: Instant::now(),
        compiled: HashMap::new(),
    });
    if patterns.first_use.elapsed() > PATTERN_TIMEOUT {
        return Err(invalid(format!(
            "rendering takes longer than {PATTERN_TIMEOUT:?}"
        )));
    }
    if let Some(regex) = patterns.compiled.get(&key) {
        return Ok(Arc::clone(regex));
    }
    let regex = RegexBuilder::new(&key.0)
        .case_insensitive(key.1)
        .multi_line(key.2)
        .build();
    let regex =
        Arc::new(regex.map_err(|error| Error::new(ErrorKind::SyntaxError, error.to_string()))?);
    if patterns.compiled.len() < MAX_CACHED_PATTERNS {
        patterns.compiled.insert(key, Arc::clone(&regex));
    }
    Ok(regex)
}

/// Returns the first match, or else the empty string, which is false and prints as nothing.
fn regex_search(
    state: &mut State,
    text: String,
    pattern: &str,
    options: Kwargs,
) -> Result<Value, Error> {
    let regex = compile(state, pattern, &options)?;
    on_real_text(&text.into(), |text| {
        Ok(regex
            .find(&text.to_string())
            .map_or("", |it| it.as_str())
            .into())
    })
}

fn regex_replace(
    state: &mut State,
    text: String,
    pattern: &str,
    replacement: Rest<ValueOrKwargs>,
) -> Result<Value, Error> {
    let args = replacement.into_values();
    args.iter().try_for_each(|it| require_defined(state, it))?;
    let (replacement, options): (Option<String>, Kwargs) = minijinja::value::from_args(&args)?;
    let count = options.get::<Option<usize>>("count")?.filter(|it| *it > 0);
    let regex = compile(state, pattern, &options)?;
    let parts = parse_replacement(&replacement.unwrap_or_default(), &regex)?;
    on_real_text(&text.into(), |text| {
        let text = text.to_string();
        let mut replaced = String::new();
        let mut end = 0;
        for groups in regex.captures_iter(&text).take(count.unwrap_or(usize::MAX)) {
            let whole = groups.get(0).expect("group 0 is the whole match");
            replaced += &text[end..whole.start()];
            end = whole.end();
            for part in &parts {
                let part = match part {
                    Part::Text(literal) => literal,
                    Part::Group(index) => groups.get(*index).map_or("", |it| it.as_str()),
                };
                state.consume_fuel((1 + part.len() / BYTES_PER_STEP) as u64)?;
                replaced += part;
            }
        }
        Ok((replaced + &text[end..]).into())
    })
}

enum Part {
    Text(String),
    Group(usize),
}

/// Parses Python's syntax: `\1`, `\g<name>` and `\\`. Other escapes are refused: `\n` in a remote
/// value must not become a line break.
fn parse_replacement(mut rest: &str, regex: &Regex) -> Result<Vec<Part>, Error> {
    let mistake = |detail: String| Error::new(ErrorKind::SyntaxError, detail);
    let group = |name: &str| {
        let index = name.parse().ok().filter(|it| *it < regex.captures_len());
        let index = index.or_else(|| regex.capture_names().position(|it| it == Some(name)));
        index
            .map(Part::Group)
            .ok_or_else(|| mistake(format!("the pattern has no group {name}")))
    };
    let mut parts = Vec::new();
    // In a string literal, '\1' with a single backslash has already become U+0001.
    while let Some(at) = rest.find(|c| matches!(c, '\\' | '\u{1}'..='\u{7}')) {
        parts.push(Part::Text(rest[..at].to_owned()));
        let marker = rest.as_bytes()[at];
        let after = &rest[at + 1..];
        let digits = after.bytes().take(2).take_while(u8::is_ascii_digit).count();
        let (part, remaining) = if marker != b'\\' {
            (group(&marker.to_string())?, after)
        } else if digits > 0 {
            (group(&after[..digits])?, &after[digits..])
        } else if let Some((name, after)) =
            after.strip_prefix("g<").and_then(|it| it.split_once('>'))
        {
            (group(name)?, after)
        } else if after.starts_with(char::is_alphabetic) {
            return Err(mistake(
                r"bad escape in the replacement: expected \1, \g<name> or \\".to_owned(),
            ));
        } else {
            (
                Part::Text("\\".to_owned()),
                after.strip_prefix('\\').unwrap_or(after),
            )
        };
        parts.push(part);
        rest = remaining;
    }
    parts.push(Part::Text(rest.to_owned()));
    Ok(parts)
}
