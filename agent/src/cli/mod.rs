//! The command line: one file per command.

mod agent;
mod ban;
mod command;
mod demo;
mod event;
mod flags;
mod force_leave;
mod go_syntax;
mod info;
mod join;
mod keygen;
mod keys;
mod leave;
mod members;
mod monitor;
mod output;
mod query;
mod queue;
mod reachability;
mod reload;
mod remote;
mod render;
mod rollout;
mod rtt;
mod scenario;
mod service;
mod sign;
mod state;
mod tags;
mod version;
mod why;

use std::process::ExitCode;

use command::{Failure, Run};
use output::{complain_lines, fail, say, say_lines};

/// An entry in the list of commands.
struct Entry {
    name: &'static str,
    about: &'static str,
    /// Takes the arguments after the name.
    main: fn(&[String]) -> ExitCode,
    describe: fn() -> clap::Command,
}

impl Entry {
    const fn of<C: Run>(name: &'static str, about: &'static str) -> Self {
        Self {
            name,
            about,
            main: main::<C>,
            describe: C::command,
        }
    }
}

const COMMANDS: &[Entry] = &[
    Entry::of::<agent::Agent>("agent", "Runs a Serf agent"),
    Entry::of::<ban::Ban>("ban", "Bans members, or lists or lifts bans"),
    Entry::of::<demo::Demonstration>("demo", "Runs a small demo cluster with a web page"),
    Entry::of::<event::Event>("event", "Sends a user event to all members"),
    Entry::of::<force_leave::ForceLeave>("force-leave", "Marks a failed member as left"),
    Entry::of::<info::Info>("info", "Shows statistics of a running agent"),
    Entry::of::<join::Join>("join", "Makes a running agent join a cluster"),
    Entry::of::<keygen::Keygen>("keygen", "Generates an encryption key"),
    Entry::of::<keys::Keys>("keys", "Changes the encryption keys of the cluster"),
    Entry::of::<leave::Leave>("leave", "Makes a running agent leave its cluster and exit"),
    Entry::of::<members::Members>("members", "Lists the members of the cluster"),
    Entry::of::<monitor::Monitor>("monitor", "Streams the log and events of a running agent"),
    Entry::of::<query::Query>("query", "Sends a query and prints the responses"),
    Entry::of::<queue::Queue>("queue", "Lists or purges the events that wait for handlers"),
    Entry::of::<reachability::Reachability>(
        "reachability",
        "Tests whether members are reachable, and explains partitions",
    ),
    Entry::of::<reload::Reload>("reload", "Reloads the configuration of a running agent"),
    Entry::of::<render::Render>("render", "Renders a template with an agent's current data"),
    Entry::of::<rollout::Rollout>(
        "rollout",
        "Runs a handler on members in batches, and stops at a failure",
    ),
    Entry::of::<rtt::Rtt>("rtt", "Estimates the round-trip time between two members"),
    Entry::of::<scenario::Scenario>("scenario", "Describes a cluster as a scenario for serf-sim"),
    Entry::of::<service::Service>("service", "Lists, registers and drains services"),
    Entry::of::<state::State>("state", "Gets, sets or watches key-value state"),
    Entry::of::<tags::Tags>("tags", "Changes the tags of a running agent"),
    Entry::of::<version::Version>("version", "Prints the version"),
    Entry::of::<why::Why>("why", "Shows a member's status changes and their causes"),
];

/// Runs the command line. The arguments are those after the program's name.
pub fn run(args: &[String]) -> ExitCode {
    let before_dashes = || args.iter().take_while(|arg| *arg != "--");
    let asks = |names: &[&str]| before_dashes().any(|arg| names.contains(&arg.as_str()));
    if asks(&["-v", "--version"]) {
        return main::<version::Version>(&[]);
    }
    let wants_help = asks(&["-h", "-help", "--help"]);
    let position = args.iter().position(|arg| !arg.starts_with('-'));
    let command =
        position.and_then(|position| COMMANDS.iter().find(|entry| entry.name == args[position]));
    match (command, position) {
        (Some(command), _) if wants_help => {
            complain_lines(help((command.describe)()));
            ExitCode::SUCCESS
        }
        (Some(command), Some(0)) => (command.main)(&args[1..]),
        (Some(command), _) => {
            complain_lines("Invalid flags before the subcommand: they belong after it.\n");
            complain_lines(help((command.describe)()));
            ExitCode::FAILURE
        }
        (None, _) => {
            complain_lines(overview());
            match wants_help && position.is_none() {
                true => ExitCode::SUCCESS,
                false => ExitCode::from(127),
            }
        }
    }
}

fn main<C: Run>(args: &[String]) -> ExitCode {
    let args = if C::IGNORES_ARGUMENTS { &[] } else { args };
    let parsed = flags::parse(C::command(), C::FLAGS_ANYWHERE, args).and_then(|matches| {
        C::from_arg_matches(&matches).map_err(|error| flags::FlagError::Invalid(error.to_string()))
    });
    let command = match parsed {
        Ok(command) => command,
        Err(error) => {
            complain_lines(error);
            say_lines(help(C::command()));
            return ExitCode::FAILURE;
        }
    };
    // One thread: an agent is one of many programs on its machine.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            fail(format_args!("Error starting: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let outcome = runtime.block_on(command.run());
    // Name resolution cannot be interrupted, and must not delay the exit.
    runtime.shutdown_background();
    match outcome {
        Ok(code) => code,
        Err(Failure::Message(text)) => {
            fail(text);
            ExitCode::FAILURE
        }
        Err(Failure::Usage(text)) => {
            if !text.is_empty() {
                fail(text);
                say("");
            }
            say_lines(help(C::command()));
            ExitCode::FAILURE
        }
    }
}

/// Returns the definition of the whole command line, for generating manual pages and completions.
#[must_use]
pub fn describe() -> clap::Command {
    let commands = COMMANDS.iter().map(|entry| {
        let command = (entry.describe)().name(entry.name);
        let long = command.get_about().cloned().unwrap_or_default();
        let command = command.about(entry.about).long_about(long);
        command.mut_args(with_aliases).disable_help_flag(true)
    });
    clap::Command::new("serf")
        .about("Cluster membership, failure detection and events by gossip")
        .version(env!("CARGO_PKG_VERSION"))
        .disable_help_subcommand(true)
        .subcommands(commands)
}

/// Adds a flag's aliases to its help text, because manual pages would not show them.
fn with_aliases(arg: clap::Arg) -> clap::Arg {
    let Some(names) = arg.get_visible_aliases().filter(|names| !names.is_empty()) else {
        return arg;
    };
    let names = names.join(", --");
    let text = arg.get_help().cloned().unwrap_or_default();
    arg.help(format!("{text} [alias: --{names}]"))
}

fn help(command: clap::Command) -> String {
    let text = command.disable_help_flag(true).render_help().to_string();
    text.trim_end().to_owned()
}

fn overview() -> String {
    let mut text =
        "Usage: serf [--version] [--help] <command> [<args>]\n\nAvailable commands are:\n"
            .to_owned();
    for Entry { name, about, .. } in COMMANDS {
        text.push_str(&format!("    {name:<15} {about}\n"));
    }
    text
}
