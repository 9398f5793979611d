//! Runs [`serf_examples::scheduler`] on tokio. Each line of standard input is a job's number and its delay in
//! seconds. On SIGTERM or Ctrl-C, the instance hands its jobs over and leaves.
//!
//! ```text
//! cargo run -p serf-examples --bin scheduler -- one 127.0.0.1:7946 127.0.0.1:7946
//! cargo run -p serf-examples --bin scheduler -- two 127.0.0.2:7946 127.0.0.1:7946
//! ```

use std::io;
use std::time::Duration;

use serf_examples::scheduler::Scheduler;
use serf_examples::{Args, Result, lines, say};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let args = Args::parse()?;
    let node = serf_tokio::bind(args.options()).await?;
    let notify = |job, progress| say(format!("job {job}: {progress:?}"));
    let timeout = Duration::from_secs(2);
    let scheduler = Scheduler::start(node.clone(), &args.seeds, timeout, None, notify).await?;

    let terminated = termination()?;
    tokio::spawn(async move {
        terminated.await;
        node.request_stop();
    });
    tokio::spawn(submit_lines(scheduler.clone()));
    say("ready");
    scheduler.run().await
}

#[cfg(unix)]
fn termination() -> io::Result<impl Future<Output = Option<()>>> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move { futures_lite::future::or(terminate.recv(), interrupt.recv()).await })
}

#[cfg(windows)]
fn termination() -> io::Result<impl Future<Output = Option<()>>> {
    let mut interrupt = tokio::signal::windows::ctrl_c()?;
    Ok(async move { interrupt.recv().await })
}

async fn submit_lines(scheduler: Scheduler) {
    let lines = lines();
    while let Ok(line) = lines.recv().await {
        let numbers = Vec::from_iter(line.split_whitespace().map(str::parse));
        let [Ok(job), Ok(seconds)] = numbers[..] else {
            say("expected: JOB SECONDS");
            continue;
        };
        match scheduler.submit(job, Duration::from_secs(seconds)).await {
            Some(holder) => say(format!("job {job} is at {holder}")),
            None => say(format!("job {job} was not confirmed")),
        }
    }
}
