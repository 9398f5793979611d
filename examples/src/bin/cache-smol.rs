//! A sharded cache that follows the membership, on smol.

use serf_examples::{Args, Result, cache};

fn main() -> Result {
    let args = Args::parse()?;
    smol::block_on(async {
        let node = serf_smol::bind(args.options()).await?;
        cache::run(args, node).await
    })
}
