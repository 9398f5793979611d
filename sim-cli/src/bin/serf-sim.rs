//! The `serf-sim` command.

#![forbid(unsafe_code)]

/// Large worlds are bound by memory latency. mimalloc uses huge pages, and frees across threads
/// cheaply.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    serf_sim_cli::main()
}
