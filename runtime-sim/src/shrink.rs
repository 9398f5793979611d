//! Reduces a failing scenario to the faults that its failure needs.

use serf_sim::scenario::model::Model;

/// Without one of its faults a run takes another course, which can hide the failure by chance. So before a
/// fault is kept, its removal is tried with this many other seeds.
const OTHER_SEEDS: u64 = 4;

/// The words of an error that tell it from others. Later ones often list its data.
const SIGNIFICANT_WORDS: usize = 3;

/// Returns a smaller scenario and its seed, for which `fails` has returned `true` unless they are the given ones.
pub(crate) fn shrink(
    mut best: Model,
    mut seed: u64,
    mut fails: impl FnMut(&Model, u64) -> bool,
) -> (Model, u64) {
    loop {
        let fewer = best.with_fewer_faults();
        let milder = best.with_milder_faults();
        // Seeds are printed as TOML, whose integers are signed.
        let other_seeds = (1..=OTHER_SEEDS).map(|step| seed.wrapping_add(step) & i64::MAX as u64);
        let found = std::iter::once(seed)
            .chain(other_seeds)
            .flat_map(|seed| fewer.iter().map(move |candidate| (candidate, seed)))
            .chain(milder.iter().map(|candidate| (candidate, seed)))
            .find(|(candidate, seed)| fails(candidate, *seed));
        let Some((smaller, its_seed)) = found else {
            return (best, seed);
        };
        best = smaller.clone();
        seed = its_seed;
    }
}

/// Returns what two failures with the same cause have in common, so that shrinking does not end at another bug.
///
/// That is the place of a panic, or else the check and the first words of the error, without numbers and `names`.
pub(crate) fn signature(reason: &str, names: &[String]) -> String {
    if let Some((_, rest)) = reason.split_once("panicked at ") {
        return rest.split(": ").next().unwrap_or(rest).to_owned();
    }
    // A failure reads "seed and time: check: finding".
    let mut parts = reason.splitn(3, ": ").skip(1);
    let check = parts.next().unwrap_or_default();
    let finding = parts.next().unwrap_or_default();
    let error = finding
        .split_once(" failed: ")
        .map_or(finding, |(_, error)| error);
    let words = error.split_whitespace().filter(|word| {
        let word = word.trim_matches(|letter: char| letter.is_ascii_punctuation());
        !word.contains(|letter: char| letter.is_ascii_digit())
            && !names.iter().any(|name| name == word)
    });
    format!(
        "{check}: {}",
        Vec::from_iter(words.take(SIGNIFICANT_WORDS)).join(" ")
    )
}
