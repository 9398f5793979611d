//! A sharded cache that follows the membership, on tokio.

use serf_examples::{Args, Result, cache};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let args = Args::parse()?;
    let node = serf_tokio::bind(args.options()).await?;
    cache::run(args, node).await
}
