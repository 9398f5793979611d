//! Finds the mistakes in a template that no state of the cluster can mend, for `-check-config`.
//!
//! Names are checked in the compiled template, which covers every branch. Fields and arguments are
//! checked by rendering it for a sample cluster that has everything the template mentions.

use std::collections::BTreeSet;
use std::sync::Arc;

use minijinja::machinery::{Instruction, get_compiled_template};
use minijinja::{Environment, ErrorKind, Value, context, tests};
use minijinja_contrib::pycompat::unknown_method_callback;
use serf_core::{LamportTime, Name, NodeState, Status, Tags};

use super::context::variables;
use super::error::Error;
use super::nesting::confine;
use super::render::{BASE_STEPS, environment, evaluate};
use crate::cluster::catalogue::{Directory, Host, Instance, LastEvent, Snapshot};

/// Every value in the sample cluster: it is also a number, a boolean and JSON.
const SAMPLE: &str = "1";

/// The size of the sample cluster is quadratic in this.
const MAX_SAMPLE_NAMES: usize = 100;

/// Names that the engine defines inside loops and macros.
const IMPLICIT_VARIABLES: [&str; 4] = ["loop", "caller", "varargs", "kwargs"];

/// The methods of `loop` and `cycler`.
const OBJECT_METHODS: [&str; 4] = ["changed", "cycle", "next", "reset"];

/// Checks `source` without a cluster. `name` appears in errors.
pub(crate) fn verify(name: &str, source: &str) -> Result<(), Error> {
    let environment = environment(BASE_STEPS);
    let sample = confine(&environment, name, source, |source| {
        check_names(&environment, name, source)
    })?;
    let trial = |fallback| evaluate(name, source, variables(&sample, fallback), BASE_STEPS);
    let result = trial(None).map(drop);
    let Err(Error::Render {
        kind,
        bad_value,
        message,
    }) = &result
    else {
        return result;
    };
    let is_mistake = match kind {
        ErrorKind::SyntaxError
        | ErrorKind::UnknownFilter
        | ErrorKind::UnknownTest
        | ErrorKind::TooManyArguments
        | ErrorKind::MissingArgument => true,
        _ if *bad_value => true,
        // If the error stays when records have every field, the sample's values may have caused it.
        _ => !trial(Some(SAMPLE)).is_err_and(|it| it.to_string() == *message),
    };
    if is_mistake { result } else { Ok(()) }
}

/// Rejects unknown names, and returns a sample cluster for the template.
fn check_names(
    environment: &Environment<'_>,
    name: &str,
    source: &str,
) -> Result<Arc<Snapshot>, Error> {
    let template = environment.template_from_named_str(name, source)?;
    let compiled = &get_compiled_template(&template).instructions;
    let code: Vec<_> = (0..).map_while(|index| compiled.get(index)).collect();
    let mentioned = code.iter().filter_map(|instruction| match instruction {
        Instruction::GetAttr(name) => Some(*name),
        Instruction::LoadConst(value) => value.as_str(),
        _ => None,
    });
    let sample = Arc::new(sample(&mentioned.collect()));
    if let Some((index, kind, unknown)) =
        unknown_name(&code, environment, &variables(&sample, None))
    {
        return Err(Error::Unknown {
            kind,
            name: unknown.to_owned(),
            template: name.to_owned(),
            line: compiled.get_line(index as u32).unwrap_or(1),
        });
    }
    Ok(sample)
}

/// Returns the index, kind and name of the first use of something that does not exist.
fn unknown_name<'a>(
    code: &[&Instruction<'a>],
    environment: &Environment<'_>,
    variables: &Value,
) -> Option<(usize, &'static str, &'a str)> {
    let mut known = BTreeSet::from(IMPLICIT_VARIABLES);
    known.extend(environment.globals().map(|(name, _)| name));
    for (index, instruction) in code.iter().enumerate() {
        match instruction {
            Instruction::StoreLocal(name) | Instruction::SetAttr(name) => known.insert(name),
            Instruction::Lookup(name) if is_optional(&code[index + 1..]) => known.insert(name),
            _ => continue,
        };
    }
    let is_known = |name: &str| {
        known.contains(name) || variables.get_attr(name).is_ok_and(|it| !it.is_undefined())
    };
    let state = environment.empty_state();
    code.iter().enumerate().find_map(|(index, instruction)| {
        let (kind, name, exists) = match **instruction {
            Instruction::Lookup(name) => ("variable", name, is_known(name)),
            Instruction::CallFunction(name, _) => ("function", name, is_known(name)),
            Instruction::CallMethod(name, _) => ("method", name, is_method(environment, name)),
            Instruction::ApplyFilter(name, ..) => ("filter", name, tests::is_filter(&state, name)),
            Instruction::PerformTest(name, ..) => ("test", name, tests::is_test(&state, name)),
            _ => return None,
        };
        (!exists).then_some((index, kind, name))
    })
}

/// Returns whether the code after a lookup allows for an undefined value, as `if x`, `x is defined`
/// and `x | default(1)` do.
fn is_optional(after: &[&Instruction<'_>]) -> bool {
    use Instruction::{
        ApplyFilter, Emit, GetAttr, JumpIfFalse, JumpIfFalseOrPop, JumpIfTrueOrPop, Not,
        PerformTest, PushLoop,
    };
    match after {
        [GetAttr(_), ..] => false,
        [
            JumpIfFalse(_) | JumpIfFalseOrPop(_) | JumpIfTrueOrPop(_) | Not | PerformTest(..),
            ..,
        ] => true,
        _ => {
            let mut expression = after
                .iter()
                .take_while(|it| !matches!(it, Emit | PushLoop(_)));
            expression.any(|it| matches!(it, ApplyFilter("default" | "d", ..)))
        }
    }
}

fn is_method(environment: &Environment<'_>, name: &str) -> bool {
    let has_it = |value: &Value| {
        let called = unknown_method_callback(&mut environment.empty_state(), value, name, &[]);
        !called.is_err_and(|error| error.kind() == ErrorKind::UnknownMethod)
    };
    let receivers = [
        SAMPLE.into(),
        Value::from_iter([SAMPLE]),
        context! { SAMPLE },
    ];
    OBJECT_METHODS.contains(&name) || receivers.iter().any(has_it)
}

/// Returns a cluster of one member that has a service, tag, state key and event of each name.
fn sample(names: &BTreeSet<&str>) -> Snapshot {
    let names = || {
        names
            .iter()
            .take(MAX_SAMPLE_NAMES)
            .chain([&SAMPLE])
            .map(|name| (*name).to_owned())
    };
    let tags: Tags = names().map(|name| (name, SAMPLE.to_owned())).collect();
    let instance = |service: String| Instance {
        tags: names().collect(),
        meta: tags.clone(),
        ..Instance::new(&service, 80)
    };
    let host = Host {
        name: SAMPLE.to_owned(),
        addr: ([192, 0, 2, 1], 7946).into(),
        status: Status::Alive,
        version: String::new(),
        present: true,
        last_announced: Vec::new(),
        suspected: false,
        flapping: false,
        instances: names().map(instance).map(Arc::new).collect(),
        tags,
    };
    let state: NodeState = names()
        .map(|key| (key, SAMPLE.to_owned(), LamportTime::new(1)))
        .collect();
    let member = Name::new(SAMPLE).expect("it is a valid name");
    let event = LastEvent {
        time: 1,
        payload: SAMPLE.as_bytes().into(),
    };
    Snapshot {
        local: SAMPLE.to_owned(),
        directory: Arc::new(Directory::new(vec![Arc::new(host)])),
        events: Arc::new(names().map(|name| (name, event.clone())).collect()),
        states: Arc::new([(member, Arc::new(state))].into_iter().collect()),
        ..Snapshot::default()
    }
}
