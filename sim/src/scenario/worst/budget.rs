//! How many members and links the faults of a search may strike.

use std::fmt;
use std::str::FromStr;

const NUMBERS: [&str; 10] = [
    "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten",
];

/// A budget of faults, such as `3 members` or `two members and one link between zones`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Budget {
    /// The number of members that may have faults of their own, or on their own links.
    pub members: usize,
    /// The number of pairs of zones whose link may have faults.
    pub links: usize,
}

impl FromStr for Budget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong =
            || "expected a budget such as \"3 members\", \"1 link\" or \"2 members, 1 link\"";
        let mut budget = Self::default();
        for part in text.to_lowercase().replace(" and ", ",").split(',') {
            let words = Vec::from_iter(part.split_whitespace());
            let (number, slot) = match words[..] {
                [number, "member" | "members" | "node" | "nodes"] => (number, &mut budget.members),
                [number, "link" | "links"] | [number, "link" | "links", "between", "zones"] => {
                    (number, &mut budget.links)
                }
                _ => return Err(wrong().to_owned()),
            };
            let spelled = NUMBERS.iter().position(|word| *word == number);
            let count = spelled.map(|nth| nth + 1).or_else(|| number.parse().ok());
            let count = count.filter(|count| *count > 0 && *slot == 0);
            *slot = count.ok_or_else(wrong)?;
        }
        Ok(budget)
    }
}

impl fmt::Display for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [(self.members, "member"), (self.links, "link")].into_iter();
        let parts = parts.filter_map(|(count, noun)| match count {
            0 => None,
            1 => Some(format!("1 {noun}")),
            _ => Some(format!("{count} {noun}s")),
        });
        f.write_str(&Vec::from_iter(parts).join(" and "))
    }
}
