//! Runs [`serf_examples::service`] on tokio, with commands from standard input.
//!
//! ```text
//! cargo run -p serf-examples --bin service -- one 127.0.0.1:7946 127.0.0.1:7946
//! cargo run -p serf-examples --bin service -- two 127.0.0.2:7946 127.0.0.1:7946
//! ```

use serf_examples::service::serve;
use serf_examples::{Args, Result, lines, say};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let args = Args::parse()?;
    let node = serf_tokio::bind(args.options()).await?;
    serve(node, &args.seeds, lines(), say).await
}
