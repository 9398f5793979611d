//! The gate's decisions on invented statistics.

use clap::Parser;
use serf_sim::scenario::Report;

use super::*;
use crate::distribution::Numbers;

const TIME: &str = "typical event latency [s]";

fn tolerances(arguments: &str) -> Tolerances {
    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        tolerances: Tolerances,
    }
    Line::parse_from(["test"].into_iter().chain(arguments.split_whitespace())).tolerances
}

fn sweep(values: impl IntoIterator<Item = Option<f64>>) -> Measurements {
    let mut all = Measurements::default();
    for value in values {
        all.add(TIME.to_owned(), value);
    }
    all
}

/// A reproducible source of skewed times.
struct Times(u64);

impl Times {
    /// Draws times with a mean of `scale`, and a standard deviation of 15 % of that.
    fn sweep(&mut self, seeds: u64, scale: f64) -> Measurements {
        sweep((0..seeds).map(|_| {
            self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
            let uniform = ((self.0 >> 11) + 1) as f64 / (1_u64 << 53) as f64;
            Some(scale * (0.85 - 0.15 * uniform.ln()))
        }))
    }
}

fn compare(before: &Measurements, now: &Measurements, arguments: &str) -> Comparison {
    Comparison::of(before, now, &tolerances(arguments)).unwrap()
}

#[test]
fn with_the_advised_seeds_both_error_rates_hold_at_any_scale() {
    let mut times = Times(1);
    // The second is close to the resolution of the histograms.
    for scale in [8.0, 0.01] {
        let (mut false_alarms, mut misses) = (0, 0);
        for _ in 0..300 {
            let mut gate = |seeds, factor: f64| {
                let before = times.sweep(seeds, scale);
                let now = times.sweep(seeds, scale * factor);
                compare(&before, &now, "--tolerance 10%")
            };
            let seeds = gate(40, 1.0).seeds_needed.unwrap_or(100);
            false_alarms += u32::from(!gate(seeds, 1.0).passed());
            misses += u32::from(gate(seeds, 1.15).passed());
        }
        assert!(false_alarms <= 3 && misses <= 15, "{false_alarms} {misses}");
    }
}

#[test]
fn too_few_seeds_pass_only_if_they_repeat_the_baseline() {
    for seeds in [1, 2, 19] {
        let same = sweep((0..seeds).map(|_| Some(1.0)));
        let other = sweep((0..seeds).map(|_| Some(1.01)));
        for tolerance in ["", "--tolerance 10%"] {
            let comparison = compare(&same, &other, tolerance);
            assert_eq!(comparison.verdict, Finding::Undecided);
            assert_eq!(comparison.seeds_needed, Some(20));
            assert!(compare(&same, &same, tolerance).passed());
        }
    }
    let nothing = Measurements::default();
    assert!(!compare(&nothing, &nothing, "--tolerance 10%").passed());
}

#[test]
fn without_a_tolerance_a_shift_fails_but_an_outlier_or_an_improvement_does_not() {
    let values = |range: std::ops::Range<u32>| range.map(|it| Some(f64::from(it)));
    let before = sweep(values(100..300));
    assert!(compare(&before, &sweep(values(50..250)), "").passed());
    let outlier = sweep(values(100..300).chain([Some(1e6)]));
    assert!(compare(&before, &outlier, "").passed());
    assert!(!compare(&before, &sweep(values(150..350)), "").passed());
}

#[test]
fn seeds_that_never_converge_do_not_improve_the_mean() {
    let time = |nth: u32| f64::from(100 + nth % 10);
    let before = sweep((0..100).map(|nth| Some(time(nth))));
    let cut_off = |seeds| sweep((0..100).map(|nth| (nth >= seeds).then(|| time(nth))));
    assert!(compare(&before, &cut_off(1), "--tolerance 10%").passed());
    assert!(!compare(&before, &cut_off(10), "--tolerance 10%").passed());
    assert!(!compare(&before, &cut_off(30), "").passed());
    assert!(!compare(&before, &cut_off(100), "").passed());
}

#[test]
fn rare_values_that_a_small_baseline_lacks_are_no_regression() {
    let rare = |seeds: u32| sweep((1..=seeds).map(|nth| Some(f64::from(nth % 300 == 0))));
    assert!(compare(&rare(200), &rare(10_000), "").passed());
}

#[test]
fn a_time_that_was_zero_may_not_grow() {
    let before = sweep([Some(0.0); 30]);
    assert!(compare(&before, &before, "--tolerance 10%").passed());
    assert!(!compare(&before, &sweep([Some(0.5); 30]), "").passed());
}

#[test]
fn words_select_the_statistics_that_are_judged() {
    let both = |time, bytes| {
        let mut all = sweep([Some(time); 30]);
        (0..30).for_each(|_| all.add("bytes".to_owned(), Some(bytes)));
        all
    };
    let passes = |arguments| compare(&both(1.0, 1.0), &both(1.05, 2.0), arguments).passed();
    assert!(passes("--tolerance latency=10%"));
    assert!(passes("--tolerance 10% --tolerance bytes=150%"));
    assert!(!passes("--tolerance latency=2%"));
    assert!(!passes("--tolerance 10%"));
}

#[test]
fn the_runs_of_the_baseline_pass_however_much_they_vary() {
    let erratic = sweep((0..30).map(|nth| Some(f64::from(nth % 7).exp())));
    assert!(compare(&erratic, &erratic, "--tolerance 1%").passed());
}

#[test]
fn a_rise_below_the_floor_passes() {
    let before = sweep([Some(0.0002); 30]);
    assert!(compare(&before, &sweep([Some(0.0008); 30]), "--tolerance 10%").passed());
    assert!(!compare(&before, &sweep([Some(0.002); 30]), "--tolerance 10%").passed());
}

#[test]
fn a_tail_or_a_count_that_rises_in_a_few_seeds_fails() {
    let runs = |harm: fn(&mut Report)| {
        let mut numbers = Numbers::default();
        for seed in 0..200 {
            let counts = [("false failures".to_owned(), 0)];
            let mut report = Report {
                delivered_after: vec![0.02; 40],
                checks: [("check".to_owned(), counts.into())].into(),
                ..Report::default()
            };
            if seed < 12 {
                harm(&mut report);
            }
            numbers.add(&report);
        }
        Measurements::of(&numbers)
    };
    let passes = |harm| compare(&runs(|_| {}), &runs(harm), "--tolerance 10%").passed();
    assert!(passes(|_| {}));
    assert!(!passes(|run| run.delivered_after[0] = 12.0));
    assert!(!passes(|run| {
        let counts = run.checks.get_mut("check").unwrap();
        counts.insert("false failures".to_owned(), 1);
    }));
}

#[test]
fn fewer_lucky_seeds_are_no_longer_tail() {
    let before = sweep((0..200).map(|nth| Some(if nth < 20 { 8.0 } else { 9.0 })));
    assert!(compare(&before, &sweep([Some(9.0); 200]), "--tolerance 10%").passed());
}
