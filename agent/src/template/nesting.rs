//! Bounds recursion, so that a template cannot overflow the stack and abort the agent.
//!
//! The engine recurses over syntax and over values, and its own limits cover neither chains such as
//! `a ~ b ~ …` and `elif`, nor the depth of a value. The length of the source bounds chains, so the
//! stack is sized by it. A loop can deepen a value only through a namespace. The engine has no hook
//! for that, so `{% set ns.x = value %}` is compiled as `{% set ns.x = (value) | _store %}`.

use std::{panic, thread};

use minijinja::machinery::{Span, Token, tokenize};
use minijinja::value::{DynObject, Tuple, ValueKind};
use minijinja::{Environment, ErrorKind, State, Value, functions};

use super::context::Record;
use super::error::Error;

/// How deeply a value that is written or stored may be nested.
const MAX_DEPTH: usize = 128;

/// Names, literals and operators in a template. Text between tags counts as one.
const MAX_TOKENS: usize = 100_000;

/// The stack for the recursion that the engine limits, and for each token, in bytes. Both are ample
/// for a debug build. Only pages that are used take memory.
const BASE_STACK: usize = 32 << 20;
const STACK_PER_TOKEN: usize = 4 << 10;

const STORE_FILTER: &str = "_store";

/// A mistake in a template that does not depend on the cluster.
#[derive(Debug, thiserror::Error)]
pub(super) enum BadValue {
    #[error("a value is nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("only data can be assigned to a namespace, not a namespace or a function")]
    NotData,
}

impl From<BadValue> for minijinja::Error {
    fn from(cause: BadValue) -> Self {
        Self::new(ErrorKind::InvalidOperation, cause.to_string()).with_source(cause)
    }
}

type Tokens<'a> = [(Token<'a>, Span)];

pub(super) fn install(environment: &mut Environment<'static>) {
    environment.add_filter(STORE_FILTER, |state: &State, value: &Value| {
        copy(state, value, 0)
    });
}

/// Calls `work` with the guarded form of `source`, on a stack that is large enough for it.
pub(super) fn confine<T: Send>(
    environment: &Environment<'_>,
    name: &str,
    source: &str,
    work: impl FnOnce(&str) -> Result<T, Error> + Send,
) -> Result<T, Error> {
    // The compiler reports syntax errors.
    let tokens = tokenize(source, false, environment.syntax().clone()).map_while(Result::ok);
    let tokens: Vec<_> = tokens.take(MAX_TOKENS + 1).collect();
    if tokens.len() > MAX_TOKENS {
        return Err(Error::TooLong {
            template: name.to_owned(),
            tokens: MAX_TOKENS,
        });
    }
    let guarded = guard_assignments(source, &tokens);
    thread::scope(|scope| {
        let worker = thread::Builder::new()
            .name("serf-template".to_owned())
            .stack_size(BASE_STACK + STACK_PER_TOKEN * tokens.len())
            .spawn_scoped(scope, || work(&guarded))
            .map_err(Error::Thread)?;
        worker.join().unwrap_or_else(|it| panic::resume_unwind(it))
    })
}

/// Passes everything that is assigned to a namespace through the filter. Lines keep their numbers.
fn guard_assignments(source: &str, tokens: &Tokens<'_>) -> String {
    use Token::{Assign, BlockEnd, BlockStart, Dot, Ident, Pipe};
    let (mut guarded, mut copied) = (String::new(), 0);
    let mut insert = |offset: u32, text: &str| {
        guarded += &source[copied..offset as usize];
        guarded += text;
        copied = offset as usize;
    };
    for tag in tokens.split(|(token, _)| matches!(token, BlockStart | BlockEnd)) {
        let [(Ident("set"), _), rest @ ..] = tag else {
            continue;
        };
        let Some(end) = rest.iter().position(|it| matches!(it.0, Assign | Pipe)) else {
            continue;
        };
        let (target, value) = (&rest[..end], &rest[end + 1..]);
        if value.is_empty() || !target.iter().any(|it| matches!(it.0, Dot)) {
            continue;
        }
        if matches!(rest[end].0, Pipe) {
            // The filters of a `set` block.
            insert(
                value[value.len() - 1].1.end_offset,
                &format!(" | {STORE_FILTER}"),
            );
            continue;
        }
        // In `ns.x = ns.x + [item]`, copying the old value would make the loop quadratic. A sum is
        // no deeper than its terms.
        for term in terms(value).unwrap_or_else(|| vec![value]) {
            if text(source, term) != text(source, target) {
                insert(term[0].1.start_offset, "(");
                insert(
                    term[term.len() - 1].1.end_offset,
                    &format!(") | {STORE_FILTER}"),
                );
            }
        }
    }
    guarded + &source[copied..]
}

/// Splits a sum into its terms. Returns `None` if the expression has another operator.
fn terms<'t, 'a>(expression: &'t Tokens<'a>) -> Option<Vec<&'t Tokens<'a>>> {
    let (mut terms, mut start, mut brackets) = (Vec::new(), 0, 0);
    for (index, (token, _)) in expression.iter().enumerate() {
        match token {
            Token::ParenOpen | Token::BracketOpen | Token::BraceOpen => brackets += 1,
            Token::ParenClose | Token::BracketClose | Token::BraceClose => brackets -= 1,
            _ if brackets > 0 => {}
            Token::Plus => {
                terms.push(&expression[start..index]);
                start = index + 1;
            }
            Token::Ident("and" | "if" | "in" | "is" | "not" | "or") => return None,
            Token::Ident(_) | Token::Dot | Token::Pipe => {}
            _ => return None,
        }
    }
    terms.push(&expression[start..]);
    terms.iter().all(|it| !it.is_empty()).then_some(terms)
}

fn text<'s>(source: &'s str, tokens: &Tokens<'_>) -> Option<&'s str> {
    source.get(tokens.first()?.1.start_offset as usize..tokens.last()?.1.end_offset as usize)
}

/// Accounts for one step of a walk through a value, `depth` levels down.
pub(super) fn descend(state: &State, depth: usize) -> Result<(), minijinja::Error> {
    if depth > MAX_DEPTH {
        return Err(BadValue::TooDeep.into());
    }
    state.consume_fuel(1)
}

/// Returns `value` as plain data. A lazy value, such as a slice, would hide how much it wraps.
fn copy(state: &State, value: &Value, depth: usize) -> Result<Value, minijinja::Error> {
    descend(state, depth)?;
    let object = value.as_object();
    let Some(object) = object.filter(|it| it.downcast_ref::<Record>().is_none()) else {
        return Ok(value.clone());
    };
    let inner = |value: Value| copy(state, &value, depth + 1);
    match value.kind() {
        ValueKind::Seq | ValueKind::Iterable => {
            let items = value.try_iter()?.map(inner);
            let items = items.collect::<Result<Vec<_>, _>>()?;
            Ok(if value.is_tuple() {
                Tuple::new(items).into()
            } else if value.get_attr("grouper")?.is_undefined() {
                items.into()
            } else {
                // A copy of a result of `groupby` would lose its named fields.
                value.clone()
            })
        }
        ValueKind::Map if !is_namespace(object) => {
            let pair = |key: Value| Ok((inner(key.clone())?, inner(value.get_item(&key)?)?));
            let pairs: Result<Vec<_>, minijinja::Error> = value.try_iter()?.map(pair).collect();
            pairs.map(Value::from_pairs)
        }
        _ => Err(BadValue::NotData.into()),
    }
}

/// The engine does not export the type.
fn is_namespace(object: &DynObject) -> bool {
    let namespace = functions::namespace(None).unwrap_or_default();
    namespace.as_object().map(DynObject::type_name) == Some(object.type_name())
}
