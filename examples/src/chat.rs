//! A chat built on user events.

use futures_lite::future::or;
use serf_runtime::{Event, Events, Handle};

use crate::{Args, Result, lines, say};

async fn send_lines(node: &Handle, seeds: &[String]) -> Result {
    if !seeds.is_empty() {
        node.join(seeds).await?;
    }
    let lines = lines();
    while let Ok(line) = lines.recv().await {
        node.user_event("said", line.as_bytes(), false).await?;
    }
    node.leave().await?;
    Ok(())
}

async fn print_events(node: &Handle, mut events: Events) -> Result {
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::User(event)) if &*event.name == "said" => {
                let from = event.from.as_deref().unwrap_or("?");
                say(format_args!(
                    "{from}: {}",
                    String::from_utf8_lossy(&event.payload)
                ));
            }
            Ok(Event::Member(it)) => say(format_args!("{} {}", it.kind, it.member.name())),
            Ok(_) => {}
            Err(lagged) => say(lagged),
        }
    }
    Ok(node.ended().await?)
}

/// Chats until standard input ends, then leaves.
///
/// # Errors
/// Fails if the cluster cannot be joined, or a line is too long for an event.
pub async fn run(args: Args, node: Handle, events: Events) -> Result {
    or(send_lines(&node, &args.seeds), print_events(&node, events)).await
}
