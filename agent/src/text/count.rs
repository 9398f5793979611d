//! Numbers with their nouns.

use std::fmt::Display;

/// Returns a number with a noun that has a regular plural, such as `1 member` or `2 members`.
pub(crate) fn count(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    let plural = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_has_the_singular() {
        let counts = [0, 1, 11].map(|number| count(number, "member"));
        assert_eq!(counts, ["0 members", "1 member", "11 members"]);
    }
}
