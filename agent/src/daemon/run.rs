//! The life of an agent, from its configuration to its exit code.

use std::process::ExitCode;
use std::sync::Arc;

use super::console::Console;
use super::signals::{Caught, Signals};
use super::source::Source;
use super::start::{Started, start};
use super::stop::{OUTPUT_LIMIT, Stop};
use super::{network, preflight, supervisor};
use crate::agent::Agent;
use crate::agent::join::Joiner;
use crate::agent::reports::audit;
use crate::config::Join;
use crate::diagnostics::demo::Demo;
use crate::monitoring::printer::{self, STDERR};
use crate::monitoring::telemetry;
use crate::system::{process, tasks};

/// Runs an agent until it leaves, is stopped, or fails to start. With a demo, it prints no banner.
pub(crate) async fn run(source: Source, demo: Option<Arc<Demo>>) -> Result<ExitCode, String> {
    let ended = live(&source, demo).await;
    // A failed start and a second signal skip the orderly stop.
    process::end_all().await;
    printer::finish(OUTPUT_LIMIT);
    ended.map_err(|text| format!("==> {text}"))
}

async fn live(source: &Source, demo: Option<Arc<Demo>>) -> Result<ExitCode, String> {
    // This comes first, because process 1 of a container loses the signals that it does not catch.
    let signals = Signals::new().map_err(|error| format!("Cannot catch signals: {error}"));
    let mut signals = signals?;
    let mut started = tokio::select! {
        started = start(source, demo) => started?,
        () = signals.next_end() => return Ok(supervisor::asked(ExitCode::FAILURE)),
    };
    let ending = serve(&mut started, source, &mut signals).await?;
    match ending {
        Ending::Leave => Ok(Stop::begin_exit(started, signals).await.leave().await),
        Ending::Exit(code) => Ok(Stop::begin_exit(started, signals).await.end(code).await),
        Ending::NodeStopped => Ok(Stop::begin_exit(started, signals).await.give_up().await),
        Ending::NewAddress => {
            started
                .console
                .status("The host's address has changed; restarting");
            Err(Stop::restart(started, signals).await)
        }
    }
}

/// Why an agent stops serving.
enum Ending {
    Leave,
    Exit(ExitCode),
    NodeStopped,
    NewAddress,
}

/// Joins the cluster and handles signals and reloads. Fails if `start_join` does.
async fn serve(
    started: &mut Started,
    source: &Source,
    signals: &mut Signals,
) -> Result<Ending, String> {
    let agent = Arc::clone(&started.agent);
    let console = started.console;
    let settings = &started.loaded.settings;
    let joins = join_all(
        Arc::clone(&agent),
        console,
        settings.start_join.clone(),
        settings.retry_join.clone(),
        settings.replay_on_join,
    );
    let new_address = new_address(network::chooses_address(settings), &agent, source);
    tokio::pin!(joins, new_address);
    loop {
        let caught = tokio::select! {
            caught = signals.next() => caught,
            Some(reply) = started.reloads.recv() => {
                started.reload(source, Some(reply)).await;
                continue;
            }
            failed = &mut joins => return failed.map(|()| Ending::Exit(ExitCode::FAILURE)),
            () = &mut new_address => return Ok(Ending::NewAddress),
            () = agent.dismissal() => return Ok(Ending::Exit(ExitCode::SUCCESS)),
            () = agent.stopped_by_itself() => return Ok(Ending::NodeStopped),
        };
        console.status(&format!("Caught signal: {}", caught.name()));
        let leaves = match caught {
            Caught::Interrupt => !started.loaded.settings.skip_leave_on_interrupt,
            Caught::Terminate => started.loaded.settings.leave_on_terminate,
            Caught::Hangup => {
                audit::signal_asks_to("SIGHUP", "reload the configuration");
                started.reload(source, None).await;
                continue;
            }
            Caught::User1 => {
                if let Ok(readings) = agent.readings().await {
                    STDERR.print(&telemetry::dump(&readings));
                }
                continue;
            }
        };
        let signal = if caught == Caught::Interrupt {
            "SIGINT"
        } else {
            "SIGTERM"
        };
        audit::signal_asks_to(
            signal,
            if leaves {
                "leave the cluster"
            } else {
                "stop the agent"
            },
        );
        return Ok(match leaves {
            true => Ending::Leave,
            false => Ending::Exit(supervisor::asked(ExitCode::FAILURE)),
        });
    }
}

/// Waits until the agent should restart to choose another address, and would survive that.
async fn new_address(is_chosen: bool, agent: &Agent, source: &Source) {
    if !is_chosen {
        return std::future::pending().await;
    }
    network::other_address(&agent.handle).await;
    let mut reported = None;
    // The files may have been edited since they were last loaded.
    while let Err(error) = async { preflight::check(&source.read()?).await }.await {
        if reported.as_ref() != Some(&error) {
            tracing::error!(target: "agent", "Cannot restart at the host's new address: {error}");
        }
        reported = Some(error);
        tokio::time::sleep(network::POLL_INTERVAL).await;
    }
}

/// Joins `start_join`, and then `retry_join` with retries. Returns an error if the former fails, and `Ok`
/// if the latter gives up. Otherwise it never returns.
async fn join_all(
    agent: Arc<Agent>,
    console: Console,
    start_join: Vec<String>,
    retry_join: Join,
    replay: bool,
) -> Result<(), String> {
    let joins_at_start = !start_join.is_empty();
    let joiner = Joiner::new(Arc::clone(&agent), start_join, retry_join, replay)?;
    if joins_at_start {
        console.status(&format!("Joining cluster...(replay: {replay})"));
        let count = joiner.start().await?;
        console.info(&format!(
            "Join completed. Synced with {count} initial agents"
        ));
    }
    console.line("");
    console.status("Log data will now stream in as it occurs:\n");
    agent.log.release();
    supervisor::ready();
    tasks::spawn(supervisor::watch(agent.handle.clone()));
    if joiner.follow().await.is_ok() {
        std::future::pending().await
    }
    Ok(())
}
