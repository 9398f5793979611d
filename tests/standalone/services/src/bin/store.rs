//! The store on real sockets, with its file in the working directory: `store NAME ADDRESS [SEED...]`.

use std::path::PathBuf;

use serf_services::{Result, bind_from_arguments, store};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let (node, seeds) = bind_from_arguments().await?;
    let file = PathBuf::from(format!("{}.log", node.name()));
    let print = |receipt: store::Receipt| println!("{} is at {}", receipt.key, receipt.holder);
    store::run(&node, &seeds, &file, true, print).await
}
