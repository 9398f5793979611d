//! The feed on real sockets: `feed NAME ADDRESS [SEED...]`.

use serf_services::{Result, bind_from_arguments, feed};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let (node, seeds) = bind_from_arguments().await?;
    let print = |update: feed::Update| println!("update {} of {}", update.number, update.source);
    feed::run(&node, &seeds, true, print).await
}
