//! A sharded cache that follows the membership, on glommio.

#[cfg(target_os = "linux")]
fn main() -> serf_examples::Result {
    use glommio::LocalExecutorBuilder;
    use serf_examples::{Args, cache};

    let args = Args::parse()?;
    serf_glommio::executor(LocalExecutorBuilder::default())?.run(async {
        let node = serf_glommio::bind(args.options()).await?;
        cache::run(args, node.remote()).await
    })
}

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("glommio is for Linux");
}
