//! Fisher's exact test: whether something happens in a larger share of seeds than it used to.

/// The seeds in which something happened, and all seeds.
pub(super) type Share = (u64, u64);

/// Returns the probability that chance alone gives `now` at least so many of the hits. If its share has
/// not risen, it returns one.
pub(super) fn chance_of_rise(before: Share, now: Share) -> f64 {
    let hits = before.0 as f64 + now.0 as f64;
    let old_seeds = before.1 as f64;
    let new_seeds = now.1 as f64;
    if now.0 as f64 * old_seeds <= before.0 as f64 * new_seeds {
        return 1.0;
    }
    let all_ways = ln_choose(old_seeds + new_seeds, hits);
    let terms = (now.0..=now.1.min(hits as u64)).map(|new_hits| {
        let new_hits = new_hits as f64;
        (ln_choose(new_seeds, new_hits) + ln_choose(old_seeds, hits - new_hits) - all_ways).exp()
    });
    // Beyond the expected number of hits, the terms only get smaller.
    terms.take_while(|term| *term > 1e-15).sum()
}

fn ln_choose(all: f64, chosen: f64) -> f64 {
    libm::lgamma(all + 1.0) - libm::lgamma(chosen + 1.0) - libm::lgamma(all - chosen + 1.0)
}

#[cfg(test)]
mod tests {
    use super::chance_of_rise;

    #[test]
    fn the_chances_are_those_of_the_hypergeometric_distribution() {
        for (before, now, chance) in [
            ((0, 200), (1, 200), 0.5),
            ((1, 4), (3, 4), 17.0 / 70.0),
            ((0, 4), (4, 4), 1.0 / 70.0),
            ((3, 4), (1, 4), 1.0),
        ] {
            assert!((chance_of_rise(before, now) - chance).abs() < 1e-9);
        }
    }
}
