//! Wraps the built-in filters that would otherwise produce wrong text without an error: by turning an
//! undefined value into nothing, or by overlooking the masked line breaks of remote text.

use std::sync::Arc;

use minijinja::machinery::{Instruction, get_compiled_template};
use minijinja::value::{Rest, ValueKind, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind, State, Template, Value, escape_formatter, filters};
use minijinja_contrib::pycompat::unknown_method_callback;

use super::context::Record;
use super::nesting::descend;
use super::remote::{escape_json, on_real_text};

/// Filters that look for white space or line breaks.
const TEXT_FILTERS: [&str; 6] = ["float", "int", "lines", "replace", "split", "trim"];

/// Filters whose result includes every part of their arguments.
const WRITING_FILTERS: [&str; 11] = [
    "e", "escape", "format", "indent", "join", "pprint", "string", "sum", "title", "tojson",
    "truncate",
];

/// Filters that compare items, optionally by an attribute.
const ORDERING_FILTERS: [&str; 5] = ["groupby", "max", "min", "sort", "unique"];

/// Replaces built-in filters and methods with their strict forms.
pub(super) fn install(environment: &mut Environment<'static>) {
    // The engine gives access to a built-in filter only through an environment that still has it.
    let original = Arc::new(environment.clone());
    for name in [&TEXT_FILTERS[..], &WRITING_FILTERS, &ORDERING_FILTERS].concat() {
        let original = Arc::clone(&original);
        environment.add_filter(name, move |state: &State, args: Rest<ValueOrKwargs>| {
            apply(&original, name, state, &args.into_values())
        });
    }
    for (name, filter) in [
        ("selectattr", Value::from_function(filters::selectattr)),
        ("rejectattr", Value::from_function(filters::rejectattr)),
    ] {
        environment.add_filter(name, move |state: &mut State, args: Rest<ValueOrKwargs>| {
            let args = args.into_values();
            if let [items, attribute, ..] = &args[..] {
                require_field(items, attribute)?;
            }
            filter.call(state, &args)
        });
    }
    environment.set_unknown_method_callback(|state, value, method, args| {
        if value.kind() == ValueKind::String {
            args.iter().try_for_each(|it| require_defined(state, it))?;
        }
        on_real_text(value, |value| {
            unknown_method_callback(state, value, method, args)
        })
    });
    environment.set_formatter(|output, state, value| {
        require_defined(state, value)?;
        escape_formatter(output, state, value)
    });
}

fn apply(
    original: &Environment<'_>,
    name: &str,
    state: &State,
    args: &[Value],
) -> Result<Value, Error> {
    let (input, rest) = args.split_first().ok_or(ErrorKind::MissingArgument)?;
    let run = |input: &Value| {
        let mut inner = original.empty_state();
        let result = inner.apply_filter(name, &[std::slice::from_ref(input), rest].concat())?;
        state.consume_fuel(inner.fuel_levels().map_or(0, |(used, _)| used))?;
        Ok(result)
    };
    if TEXT_FILTERS.contains(&name) {
        require_defined(state, input)?;
        return on_real_text(input, run);
    }
    let attribute = attribute(name, rest);
    if let Some(attribute) = &attribute {
        require_field(input, attribute)?;
    }
    if ORDERING_FILTERS.contains(&name) {
        return run(input);
    }
    match attribute.as_ref().and_then(Value::as_str) {
        Some(path) => input
            .try_iter()?
            .try_for_each(|item| require_defined(state, &at_path(item, path)?))?,
        None => args.iter().try_for_each(|it| require_defined(state, it))?,
    }
    let result = run(input)?;
    Ok(match name {
        "tojson" => Value::from_safe_string(escape_json(&result.to_string())),
        _ => result,
    })
}

/// Rejects `s.tags.cpus > 4`. The engine orders every string after every number, and has no hook for
/// comparisons, so the usual form of this mistake is found in the compiled template.
pub(super) fn check_comparisons(template: &Template<'_, '_>) -> Result<(), super::error::Error> {
    use Instruction::{GetAttr, GetItem, Gt, Gte, LoadConst, Lookup, Lt, Lte, StoreLocal};
    let compiled = &get_compiled_template(template).instructions;
    let code: Vec<_> = (0..).map_while(|index| compiled.get(index)).collect();
    // A template's own `state` may hold numbers.
    if code.iter().any(|it| matches!(it, StoreLocal("state"))) {
        return Ok(());
    }
    for index in 0..code.len() {
        if let [GetAttr("tags") | Lookup("state"), rest @ ..] = &code[index..]
            && let [GetAttr(_), rest @ ..] | [LoadConst(_), GetItem, rest @ ..] = rest
            && let [LoadConst(other), Gt | Gte | Lt | Lte, ..] = rest
            && other.is_number()
        {
            return Err(super::error::Error::Comparison {
                template: template.name().to_owned(),
                line: compiled.get_line(index as u32).unwrap_or(1),
            });
        }
    }
    Ok(())
}

/// Returns the `attribute` argument of a filter, given by keyword or position.
fn attribute(filter: &str, args: &[Value]) -> Option<Value> {
    let positional = match filter {
        "groupby" | "sum" => args.first(),
        "join" => args.get(1),
        _ => None,
    };
    let keyword = || {
        args.last()
            .filter(|it| it.is_kwargs())?
            .get_attr("attribute")
            .ok()
    };
    positional
        .filter(|it| !it.is_kwargs())
        .cloned()
        .or_else(keyword)
}

fn at_path(item: Value, path: &str) -> Result<Value, Error> {
    path.split('.')
        .try_fold(item, |value, part| match part.parse() {
            Ok(index) => value.get_item_by_index(index),
            Err(_) => value.get_attr(part),
        })
}

/// Fails if `items` are records and `attribute` names a field that they do not have.
fn require_field(items: &Value, attribute: &Value) -> Result<(), Error> {
    let first = items.get_item_by_index(0).unwrap_or_default();
    let (Some(record), Some(paths)) = (first.downcast_object_ref::<Record>(), attribute.as_str())
    else {
        return Ok(());
    };
    for field in paths
        .split(',')
        .filter_map(|path| path.trim().split('.').next())
    {
        if first.get_attr(field)?.is_undefined() {
            let fields = record.fields().join(", ");
            let detail = format!("there is no field `{field}`; expected one of {fields}");
            return Err(Error::new(ErrorKind::UndefinedError, detail));
        }
    }
    Ok(())
}

/// Fails if `value` is undefined or contains an undefined value.
pub(super) fn require_defined(state: &State, value: &Value) -> Result<(), Error> {
    visit(state, value, 0)
}

fn visit(state: &State, value: &Value, depth: usize) -> Result<(), Error> {
    descend(state, depth)?;
    let items = || value.try_iter().into_iter().flatten();
    match value.kind() {
        // The engine's own test names the expression, and allows an `if` without `else`.
        ValueKind::Undefined => filters::string(state, value).map(drop),
        ValueKind::Seq | ValueKind::Iterable => {
            items().try_for_each(|it| visit(state, &it, depth + 1))
        }
        ValueKind::Map => {
            items().try_for_each(|key| visit(state, &value.get_item(&key)?, depth + 1))
        }
        _ => Ok(()),
    }
}
