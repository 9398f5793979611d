//! Counters that are sharded over the members of a cluster, and over the cores of each member.
//!
//! Each line of input is a key. The program asks the key's owner to count it, and prints the answer. At the owner, a
//! key always goes to the same core, so each core keeps its counters without a lock.
//!
//! ```text
//! cargo run -p serf-examples --bin sharded-compio -- one 127.0.0.1:7946
//! cargo run -p serf-examples --bin sharded-compio -- two 127.0.0.2:7946 127.0.0.1:7946
//! ```

#[cfg(unix)]
fn main() -> serf_examples::Result {
    unix::main()
}

#[cfg(not(unix))]
fn main() {
    eprintln!("serf-compio is for Unix");
}

#[cfg(unix)]
mod unix {
    use std::collections::HashMap;
    use std::hash::{BuildHasher as _, RandomState};
    use std::sync::Arc;
    use std::time::Duration;
    use std::{io, thread};

    use compio::runtime::Runtime;
    use serf_compio::{Event, EventFilter, Events, Handle, JoinOptions, Sharing};
    use serf_examples::{Args, Result, lines, say};

    const TIMEOUT: Duration = Duration::from_secs(5);

    pub(super) fn main() -> Result {
        let args = Args::parse()?;
        let cores = thread::available_parallelism()?.get();
        let runtime = Runtime::new()?;
        let node = runtime.block_on(serf_compio::bind(args.options()))?;

        let hasher = RandomState::new();
        let by_key = Sharing::by_key(cores, move |_sender, key| hasher.hash_one(key));
        let mut shards = node.subscribe_shared([EventFilter::Requests], by_key);
        // The node's own core serves the first shard.
        let first = serve(node.clone(), 0, shards.remove(0));
        runtime.spawn(first).detach();
        let other_cores = (1..).zip(shards).map(|(core, shard)| {
            let node = node.clone();
            thread::spawn(move || {
                let serving = async { serve(serf_compio::attach(&node), core, shard).await };
                Runtime::new()?.block_on(serving);
                io::Result::Ok(())
            })
        });
        let threads = Vec::from_iter(other_cores);

        let result = runtime.block_on(ask(&node, &args.seeds));
        // This ends the node if it still runs, and with it the subscriptions of the other cores.
        drop(runtime);
        for thread in threads {
            thread.join().map_err(|_| "a core has panicked")??;
        }
        result
    }

    /// Counts the keys of one shard until the node stops.
    async fn serve(node: Handle, core: usize, mut requests: Events) {
        let mut counts = HashMap::<Arc<[u8]>, u64>::new();
        while let Some(Ok(Event::Request(request))) = requests.next().await {
            let count = counts.entry(Arc::clone(&request.payload)).or_default();
            *count += 1;
            let answer = format!("{count} at {}, core {core}", node.name());
            if let Err(error) = node.reply(&request, answer.as_bytes()).await {
                say(format_args!("cannot reply to {}: {error}", request.from));
            }
        }
    }

    /// Has each line of the input counted, and then leaves.
    async fn ask(node: &Handle, seeds: &[String]) -> Result {
        if !seeds.is_empty() {
            let options = JoinOptions::new().retry(Duration::from_secs(1));
            node.join_with(seeds, options).await?;
        }
        let view = node.view().await?;
        let keys = lines();
        while let Ok(key) = keys.recv().await {
            for owner in view.owners(&key, 1) {
                match node.request(owner.name(), key.as_bytes(), TIMEOUT).await {
                    Ok(answer) => say(format_args!("{key}: {}", String::from_utf8_lossy(&answer))),
                    Err(error) => say(format_args!("{key}: {error}")),
                }
            }
        }
        node.leave().await?;
        Ok(())
    }
}
