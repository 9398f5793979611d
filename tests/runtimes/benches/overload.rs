//! Measures successful calls against the offered load, in simulated time.
//!
//! ```text
//! cargo bench -p serf-tests --bench overload -- --plot FILE.svg
//! ```
//!
//! It fails if a curve falls by more than a fifth from its peak. `--test` runs a quick smoke test.

use std::error::Error;
use std::time::Duration;

use serf_sim_report::chart::plot::{Plot, Point};
use serf_tests::load::Setup;

/// Multiples of the capacity.
const LOADS: [f64; 5] = [0.5, 1.0, 2.0, 5.0, 10.0];

/// The handler's time and the timeout in milliseconds, and the number of clients.
const SETUPS: [(u64, u64, u32); 4] = [(10, 1_000, 1), (10, 1_000, 8), (2, 100, 1), (50, 100, 2)];

fn main() -> Result<(), Box<dyn Error>> {
    let args = Vec::from_iter(std::env::args());
    let is_test = args.iter().any(|arg| arg == "--test");
    let mut points = Vec::new();
    for &(work, timeout, clients) in &SETUPS[..if is_test { 1 } else { SETUPS.len() }] {
        let setup = Setup {
            work: Duration::from_millis(work),
            timeout: Duration::from_millis(timeout),
            clients,
            warm_up: 3,
            counted: work / 2,
        };
        let series = format!("work {work} ms, timeout {timeout} ms, clients {clients}");
        println!("{series}\n  load  succeeded  refused  timed out  (% of the capacity)");
        let mut peak = 0.0_f64;
        for load in LOADS {
            let calls = setup.run(move |_| load);
            let [succeeded, refused, failed] =
                [calls.succeeded, calls.refused, calls.failed].map(|share| 100.0 * share);
            println!("{load:6} {succeeded:10.0} {refused:8.0} {failed:10.0}");
            peak = peak.max(succeeded);
            if succeeded < 0.8 * peak {
                return Err(
                    format!("{succeeded:.0} % is far below the peak of {peak:.0} %").into(),
                );
            }
            points.push(Point {
                series: series.clone(),
                x: load,
                values: vec![Some(succeeded), Some(refused)],
                hollow: false,
            });
        }
    }
    if let Some(path) = args.iter().skip_while(|arg| *arg != "--plot").nth(1) {
        let plot = Plot {
            title: "Calls against the offered load",
            x_label: "offered load, times the capacity",
            panels: &[
                ("Successful calls", &["%"]),
                ("Calls refused at once", &["%"]),
            ],
            points,
            caption: "Simulated, as a share of the capacity of one server that handles one request at a time.",
            hollow: "",
        };
        std::fs::write(path, plot.svg())?;
    }
    Ok(())
}
