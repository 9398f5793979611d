//! From a template and a snapshot to text, within limits.

use std::io;
use std::sync::Arc;

use minijinja::syntax::SyntaxConfig;
use minijinja::{AutoEscape, Environment, ErrorKind, UndefinedBehavior, Value};

use super::context::Reads;
use super::error::Error;
use super::{context, filters, nesting, remote, strict};
use crate::cluster::catalogue::Snapshot;

/// The steps that any rendering may take. A step is one instruction or 64 bytes of data, so this
/// bounds both time and memory, with the same result on every machine.
pub(super) const BASE_STEPS: u64 = 4_000_000;

/// Further steps for each member and instance, so that a linear template fits any cluster.
const STEPS_PER_ITEM: u64 = 500;

const MAX_OUTPUT_MEBIBYTES: usize = 32;

pub(super) fn environment(steps: u64) -> Environment<'static> {
    let mut environment = Environment::new();
    // An undefined value is a mistake, or not known yet. Either way the old file is better.
    environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    // Without this, release builds do not name the undefined expression.
    environment.set_debug(true);
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    environment.set_fuel(Some(steps));
    // A line with only a block tag leaves no trace.
    let syntax = SyntaxConfig::builder()
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true)
        .build()
        .expect("the usual delimiters are valid");
    environment.set_syntax(syntax);
    minijinja_contrib::add_to_environment(&mut environment);
    strict::install(&mut environment);
    filters::install(&mut environment);
    nesting::install(&mut environment);
    environment
}

/// Renders `source`. `name` appears in errors.
pub(super) fn render(name: &str, source: &str, snapshot: &Arc<Snapshot>) -> Result<String, Error> {
    render_tracked(name, source, snapshot, Reads::default())
}

/// As [`render`], and adds each service that the template reads to `reads`.
pub(super) fn render_tracked(
    name: &str,
    source: &str,
    snapshot: &Arc<Snapshot>,
    reads: Reads,
) -> Result<String, Error> {
    let hosts = snapshot.directory.hosts.iter();
    let items: usize = hosts.map(|host| 1 + host.instances.len()).sum();
    let steps = BASE_STEPS + STEPS_PER_ITEM * items as u64;
    evaluate(
        name,
        source,
        context::tracked_variables(snapshot, None, reads),
        steps,
    )
}

pub(super) fn evaluate(
    name: &str,
    source: &str,
    variables: Value,
    steps: u64,
) -> Result<String, Error> {
    let environment = environment(steps);
    nesting::confine(&environment, name, source, |source| {
        run(&environment, name, source, variables)
    })
}

fn run(
    environment: &Environment<'_>,
    name: &str,
    source: &str,
    variables: Value,
) -> Result<String, Error> {
    let compiled = environment.template_from_named_str(name, source)?;
    strict::check_comparisons(&compiled)?;
    let mut output = Bounded(Vec::new());
    let Err(error) = compiled.render_captured_to(variables, &mut output) else {
        return Ok(remote::escape(&String::from_utf8_lossy(&output.0)));
    };
    let template = name.to_owned();
    let mebibytes = MAX_OUTPUT_MEBIBYTES;
    Err(match error.kind() {
        ErrorKind::OutOfFuel => Error::TooManySteps {
            template,
            steps: environment.fuel().unwrap_or_default(),
        },
        ErrorKind::WriteFailure => Error::TooLarge {
            template,
            mebibytes,
        },
        _ => error.into(),
    })
}

struct Bounded(Vec<u8>);

impl io::Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > MAX_OUTPUT_MEBIBYTES << 20 {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
