//! Explains the mistakes in a scenario file in its own terms, not in those of the parser.

use toml::Spanned;
use toml::de::{DeTable, DeValue, Error};

use crate::scenario::format::invalid::Invalid;

/// The parser's terms, and ours.
const TERMS: [(&str, &str); 16] = [
    ("expected usize", "expected a whole number from 0 up"),
    ("expected u64", "expected a whole number from 0 up"),
    (
        "expected u32",
        "expected a whole number from 0 to 4294967295",
    ),
    ("expected u16", "expected a whole number from 0 to 65535"),
    ("expected u8", "expected a whole number from 0 to 255"),
    ("expected i32", "expected a whole number"),
    ("expected i64", "expected a whole number"),
    ("expected f64", "expected a number"),
    ("expected a boolean", "expected true or false"),
    ("expected a string", "expected text in quotes"),
    ("expected a sequence", "expected a list in [ ]"),
    ("expected a map", "expected a table such as { a = \"b\" }"),
    ("type: sequence", "type: list"),
    ("type: map", "type: table"),
    ("` as u128", "`"),
    ("` as i128", "`"),
];

/// A key or word that no scenario accepts. The parser answers it with those that are valid.
const PROBE: &str = "?";

/// Converts a parser error.
pub(super) fn in_words(error: &Error) -> Invalid {
    let message = error.message().to_owned();
    let message = TERMS
        .iter()
        .fold(message, |text, (theirs, ours)| text.replace(theirs, ours));
    Invalid(error.to_string().replace(error.message(), &message))
}

/// A form of value for which the parser's own message would name a Rust type, or nothing.
#[derive(Clone, Copy)]
enum Form {
    /// A list of tables, such as `[[fault]]`.
    Entries,
    Table,
    /// One of a few words.
    Word,
}

impl Form {
    fn at(path: &[String]) -> Option<Self> {
        let path = Vec::from_iter(path.iter().map(String::as_str));
        match path[..] {
            ["fault" | "work" | "group" | "variant" | "member"] | ["expect", "sides"] => {
                Some(Self::Entries)
            }
            ["cluster" | "config" | "network" | "expect" | "deployment" | "admission"]
            | ["hosts"]
            | ["expect", "sides", _]
            | ["fault" | "work" | "group" | "variant" | "member", _]
            | ["member", _, "coordinate"]
            | ["variant", _, "config"]
            | ["network", "burst" | "regions"]
            | ["fault", _, "network" | "link", "burst" | "regions" | "flap"]
            | ["work", _, "event" | "tags" | "query" | "join" | "leave"]
            | ["work", _, "churn" | "state" | "message"] => Some(Self::Table),
            ["fault", _, kind] if kind != "at" && kind != "for" => Some(Self::Table),
            ["config", "profile" | "wires" | "preset"]
            | ["variant" | "member", _, "preset"]
            | ["group", _, "wires"]
            | ["variant", _, "config", "profile" | "wires" | "preset"]
            | ["fault", _, _, "back" | "traffic"]
            | ["expect", "endures"]
            | ["expect", "sides", _, "when"]
            | ["expect", "unchecked", _] => Some(Self::Word),
            _ => None,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Entries => "a list of tables",
            Self::Table => "a table",
            Self::Word => "a word in quotes",
        }
    }

    fn fits(self, value: &DeValue<'_>) -> bool {
        match self {
            Self::Entries => value.is_array(),
            Self::Table => value.is_table(),
            Self::Word => value.is_str(),
        }
    }
}

/// A value of the wrong form.
struct Misfit {
    path: Vec<String>,
    form: Form,
    found: &'static str,
}

/// Refuses a value of the wrong form, and names the keys or words that belong there. `read` is the
/// parser. It would take `pause = [1, 2]` for the fields of a table, and pause one node.
pub(super) fn check_forms<'a, T>(
    root: &Spanned<DeValue<'a>>,
    read: impl Fn(Spanned<DeValue<'a>>) -> Result<T, Error>,
) -> Result<(), Invalid> {
    let mut probed = root.clone();
    let Some(misfit) = probe(probed.get_mut(), &mut Vec::new()) else {
        return Ok(());
    };
    let key = misfit.path.join(".");
    let form = match misfit.form {
        Form::Entries => {
            let accepted = format!("a list of tables: begin each entry with [[{key}]]");
            return Err(Invalid::new(&key, misfit.found, &accepted));
        }
        Form::Table => "a table with the keys",
        Form::Word => "one of",
    };
    let Err(error) = read(probed) else {
        return Err(Invalid::new(&key, misfit.found, misfit.form.name()));
    };
    match error.message().split_once(&format!("`{PROBE}`, expected ")) {
        Some((_, valid)) => {
            let valid = valid.trim_start_matches("one of ");
            Err(Invalid::new(&key, misfit.found, &format!("{form} {valid}")))
        }
        // The key itself is unknown.
        None if error.message().starts_with("unknown") => Err(in_words(&error)),
        // The parser met another mistake first.
        None => Err(Invalid::new(&key, misfit.found, misfit.form.name())),
    }
}

/// Replaces the first misfit with a probe, and returns it.
fn probe(value: &mut DeValue<'_>, path: &mut Vec<String>) -> Option<Misfit> {
    if let Some(form) = Form::at(path).filter(|form| !form.fits(value)) {
        let found = described(value);
        let word = DeValue::String(PROBE.into());
        *value = match form {
            Form::Table => {
                let mut table = DeTable::new();
                table.insert(Spanned::new(0..0, PROBE.into()), Spanned::new(0..0, word));
                DeValue::Table(table)
            }
            Form::Entries | Form::Word => word,
        };
        let path = path.clone();
        return Some(Misfit { path, form, found });
    }
    let children: Vec<(String, &mut Spanned<DeValue<'_>>)> = match value {
        DeValue::Table(table) => {
            let entries = table.iter_mut();
            entries.map(|(key, it)| (key.to_string(), it)).collect()
        }
        DeValue::Array(items) => {
            let items = items.iter_mut().enumerate();
            items.map(|(nth, it)| (nth.to_string(), it)).collect()
        }
        _ => Vec::new(),
    };
    children.into_iter().find_map(|(key, child)| {
        path.push(key);
        let misfit = probe(child.get_mut(), path);
        path.pop();
        misfit
    })
}

fn described(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "text",
        DeValue::Integer(_) | DeValue::Float(_) => "a number",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    }
}
