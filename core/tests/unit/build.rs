//! Stands in for serf-core's build script.

fn main() {
    println!("cargo::rustc-env=SERF_CORE_FINGERPRINT={:016x}", 0);
    println!(
        "cargo::rustc-env=SERF_CORE_DIR={}/../..",
        env!("CARGO_MANIFEST_DIR")
    );
}
