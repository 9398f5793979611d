//! Bounds recursion, so that a template cannot overflow the stack and abort the agent.
//!
//! The engine recurses over syntax and over values, and its own limits cover neither chains such as
//! `a ~ b ~ …` and `elif`, nor the depth of a value. The length of the source bounds chains, so the
//! stack is sized by it. A loop can deepen a value only through a namespace. The engine has no hook
//! for that, so `{% set ns.x = value %}` is compiled as `{% set ns.x = (value) | _store(ns) %}`.

use std::{panic, thread};

use minijinja::machinery::{Span, Token, tokenize};
use minijinja::tests::is_sameas;
use minijinja::value::{DynObject, Rest, Tuple, ValueKind};
use minijinja::{Environment, ErrorKind, State, Value, functions};

use super::context::Record;
use super::error::{BadValue, Error};

/// How deeply a value that is written or stored may be nested.
const MAX_DEPTH: usize = 128;

/// Levels that assignments of one namespace to another may add in total. A chain of namespaces can
/// grow at its far end, where no assignment sees how deep it is.
const MAX_LINKS: usize = 50_000;

/// Names, literals and operators in a template. Text between tags counts as one.
const MAX_TOKENS: usize = 100_000;

/// The stack for the recursion that the engine limits, and for each token or link, in bytes. Both
/// are ample for a debug build. Only pages that are used take memory.
const BASE_STACK: usize = 32 << 20;
const STACK_PER_TOKEN: usize = 4 << 10;

const STORE_FILTER: &str = "_store";

impl From<BadValue> for minijinja::Error {
    fn from(cause: BadValue) -> Self {
        Self::new(ErrorKind::InvalidOperation, cause.to_string()).with_source(cause)
    }
}

type Tokens<'a> = [(Token<'a>, Span)];

pub(super) fn install(environment: &mut Environment<'static>) {
    environment.add_filter(STORE_FILTER, store);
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
    let links = if guarded == source { 0 } else { MAX_LINKS };
    thread::scope(|scope| {
        let worker = thread::Builder::new()
            .name("serf-template".to_owned())
            .stack_size(BASE_STACK + STACK_PER_TOKEN * (tokens.len() + links))
            .spawn_scoped(scope, || work(&guarded))
            .map_err(Error::Thread)?;
        worker.join().unwrap_or_else(|it| panic::resume_unwind(it))
    })
}

/// Passes everything that is assigned to a namespace through the filter. Lines keep their numbers.
fn guard_assignments(source: &str, tokens: &Tokens<'_>) -> String {
    use Token::{Assign, BlockEnd, BlockStart, Ident, Pipe};
    let mut guarded = String::new();
    let mut copied = 0;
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
        let target = &rest[..end];
        let value = &rest[end + 1..];
        let namespaces = namespaces(source, target);
        if value.is_empty() || namespaces.is_empty() {
            continue;
        }
        let filter = format!(" | {STORE_FILTER}({})", namespaces.join(", "));
        if matches!(rest[end].0, Pipe) {
            // The filters of a `set` block.
            insert(value[value.len() - 1].1.end_offset, &filter);
            continue;
        }
        // In `ns.x = ns.x + [item]`, copying the old value would make the loop quadratic. A sum is
        // no deeper than its terms.
        for term in terms(value).unwrap_or_else(|| vec![value]) {
            if text(source, term) != text(source, target) {
                insert(term[0].1.start_offset, "(");
                insert(term[term.len() - 1].1.end_offset, &format!("){filter}"));
            }
        }
    }
    guarded + &source[copied..]
}

/// Returns the namespaces that a `set` assigns to: `a` and `b.c` for `a.x, b.c.y, z`.
fn namespaces(source: &str, target: &Tokens<'_>) -> Vec<String> {
    let paths = target.split(|it| !matches!(it.0, Token::Ident(_) | Token::Dot));
    let parents = paths.filter_map(|path| text(source, &path[..path.len().checked_sub(2)?]));
    // A copied line break would shift the numbers of later lines.
    parents.map(|it| it.split_whitespace().collect()).collect()
}

/// Splits a sum into its terms. Returns `None` if the expression has another operator.
fn terms<'t, 'a>(expression: &'t Tokens<'a>) -> Option<Vec<&'t Tokens<'a>>> {
    let mut terms = Vec::new();
    let mut start = 0;
    let mut brackets = 0;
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
        return Err(BadValue::TooDeep(MAX_DEPTH).into());
    }
    state.consume_fuel(1)
}

/// The levels that a rendering has used of [`MAX_LINKS`].
struct Links(usize);

/// Checks and copies a value that is about to be assigned to the `targets`.
fn store(
    state: &mut State,
    value: &Value,
    targets: Rest<Value>,
) -> Result<Value, minijinja::Error> {
    let mut assignment = Assignment {
        targets: &targets,
        links: 0,
    };
    let copy = assignment.copy(state, value, 0)?;
    let Links(total) = state.get_or_insert_extension(Links(0));
    *total += assignment.links;
    if *total > MAX_LINKS {
        return Err(BadValue::TooManyLinks(MAX_LINKS).into());
    }
    Ok(copy)
}

struct Assignment<'a> {
    targets: &'a [Value],
    /// The level of the deepest namespace in the value, counted from one.
    links: usize,
}

impl Assignment<'_> {
    /// Returns `value` as plain data. A lazy value, such as a slice, would hide how much it wraps.
    /// Namespaces are mutable, so they are checked but not copied.
    fn copy(
        &mut self,
        state: &State,
        value: &Value,
        depth: usize,
    ) -> Result<Value, minijinja::Error> {
        descend(state, depth)?;
        let object = value.as_object();
        let Some(object) = object.filter(|it| it.downcast_ref::<Record>().is_none()) else {
            return Ok(value.clone());
        };
        let is_namespace = is_namespace(object);
        if is_namespace {
            if self.targets.iter().any(|it| is_sameas(it, value)) {
                return Err(BadValue::Cyclic.into());
            }
            self.links = self.links.max(depth + 1);
        }
        let mut inner = |value: Value| self.copy(state, &value, depth + 1);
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
            ValueKind::Map => {
                let pair = |key: Value| Ok((inner(key.clone())?, inner(value.get_item(&key)?)?));
                let pairs = value
                    .try_iter()?
                    .map(pair)
                    .collect::<Result<Vec<_>, minijinja::Error>>()?;
                Ok(if is_namespace {
                    value.clone()
                } else {
                    Value::from_pairs(pairs)
                })
            }
            _ => Err(BadValue::NotData.into()),
        }
    }
}

/// The engine does not export the type.
fn is_namespace(object: &DynObject) -> bool {
    let namespace = functions::namespace(None).unwrap_or_default();
    namespace.as_object().map(DynObject::type_name) == Some(object.type_name())
}
