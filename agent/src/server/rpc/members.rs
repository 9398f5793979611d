//! Which members a request wants.
//!
//! Patterns come from clients, and a few bytes can compile to a very large automaton. Their number,
//! their compiled size and the time of a search are therefore bounded.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use regex::{Regex, RegexBuilder};
use serf_core::pattern;

use crate::rpc::protocol::{Member, MembersFilteredRequest};

/// Patterns that a request may have.
const MAX_PATTERNS: usize = 64;

/// The longest pattern that is compiled, in bytes.
const MAX_PATTERN: usize = 4096;

/// Bytes that the compiled patterns of a request may take, in equal parts.
const MAX_COMPILED: usize = 4 << 20;

/// The additional bytes that each may use as a cache.
const MAX_CACHE: usize = 1 << 17;

/// The longest time for a search.
const MAX_TIME: Duration = Duration::from_secs(10);

/// Returns the members that match a request, or why it is invalid. This can be slow.
pub(super) fn search(
    members: &[serf_core::Member],
    request: &MembersFilteredRequest,
) -> Result<Vec<Member>, String> {
    let end = Instant::now() + MAX_TIME;
    let filter = MemberFilter::new(request)?;
    let mut found = Vec::new();
    for member in members {
        let member = Member::from(member);
        if filter.passes(&member) {
            found.push(member);
        }
        if Instant::now() > end {
            return Err(format!(
                "Search timed out after {MAX_TIME:?}: use fewer or simpler patterns"
            ));
        }
    }
    Ok(found)
}

/// The compiled patterns of a request.
#[derive(Debug)]
struct MemberFilter {
    name: Option<Regex>,
    status: Option<Regex>,
    tags: BTreeMap<String, Regex>,
}

impl MemberFilter {
    /// Compiles the patterns. An empty one for the name or the status means any.
    fn new(request: &MembersFilteredRequest) -> Result<Self, String> {
        let whole = [&request.name, &request.status];
        let count = whole.iter().filter(|pattern| !pattern.is_empty()).count();
        let count = count + request.tags.len();
        if count > MAX_PATTERNS {
            return Err(format!(
                "{count} patterns exceed the limit of {MAX_PATTERNS}"
            ));
        }
        let compile = |pattern: &str| anchored(pattern, MAX_COMPILED / count.max(1));
        let optional = |pattern: &str| (!pattern.is_empty()).then(|| compile(pattern)).transpose();
        Ok(Self {
            name: optional(&request.name)?,
            status: optional(&request.status)?,
            tags: request
                .tags
                .iter()
                .map(|(key, pattern)| Ok((key.clone(), compile(pattern)?)))
                .collect::<Result<_, String>>()?,
        })
    }

    fn passes(&self, member: &Member) -> bool {
        let matches = |pattern: &Option<Regex>, text: &str| {
            pattern
                .as_ref()
                .is_none_or(|pattern| pattern.is_match(text))
        };
        matches(&self.name, &member.name)
            && matches(&self.status, &member.status)
            && self.tags.iter().all(|(key, pattern)| {
                let value = member.tags.get(key).map_or("", String::as_str);
                pattern.is_match(value)
            })
    }
}

/// Compiles a pattern between `^` and `$` without grouping it, as HashiCorp's agent does: `a|b` means
/// "begins with a or ends with b". `room` limits its compiled size, in bytes.
fn anchored(pattern: &str, room: usize) -> Result<Regex, String> {
    if pattern.len() > MAX_PATTERN {
        return Err(format!(
            "Failed to compile regex: {} bytes exceed the limit of {MAX_PATTERN}",
            pattern.len()
        ));
    }
    let compiled = RegexBuilder::new(&format!("^{}$", pattern::rewrite(pattern)))
        .size_limit(room)
        .dfa_size_limit(MAX_CACHE)
        .build();
    compiled.map_err(|error| {
        let reason = match error {
            regex::Error::CompiledTooBig(_) => {
                format!("it needs more than {room} bytes of memory, its share of the {MAX_COMPILED}-byte \
                 limit")
            }
            // The error shows the pattern on several lines, the last of which has the cause.
            other => other
                .to_string()
                .lines()
                .last()
                .unwrap_or_default()
                .to_owned(),
        };
        format!("Failed to compile regex `^{pattern}$`: {reason}")
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn passes(request: &MembersFilteredRequest) -> bool {
        let member = Member {
            name: "web-1".to_owned(),
            status: "alive".to_owned(),
            tags: BTreeMap::from([("role".to_owned(), "web".to_owned())]),
            ..Member::default()
        };
        MemberFilter::new(request).unwrap().passes(&member)
    }

    fn named(pattern: &str) -> MembersFilteredRequest {
        MembersFilteredRequest {
            name: pattern.to_owned(),
            ..MembersFilteredRequest::default()
        }
    }

    fn tagged(key: &str, pattern: &str) -> MembersFilteredRequest {
        MembersFilteredRequest {
            tags: BTreeMap::from([(key.to_owned(), pattern.to_owned())]),
            ..MembersFilteredRequest::default()
        }
    }

    #[test]
    fn patterns_match_whole_values() {
        assert!(passes(&named("")));
        assert!(passes(&named("web-.")));
        assert!(!passes(&named("web")));
        assert!(passes(&tagged("role", "w.b")));
        // These have the meaning that they have in HashiCorp's agent.
        assert!(passes(&named(r"\Qweb-1\E")));
        assert!(passes(&tagged("role", "web|{")));
        assert!(!passes(&tagged("role", "w")));
    }

    #[test]
    fn an_alternative_is_anchored_at_one_end_only() {
        assert!(passes(&named("web|x")));
        assert!(passes(&named("x|1")));
        assert!(!passes(&named("x|web")));
    }

    #[test]
    fn a_missing_tag_counts_as_empty() {
        assert!(passes(&tagged("dc", "")));
        assert!(passes(&tagged("dc", ".*")));
        assert!(!passes(&tagged("dc", ".+")));
    }

    #[test]
    fn an_invalid_pattern_is_refused_with_the_cause() {
        let error = MemberFilter::new(&named("web(")).unwrap_err();
        assert!(
            error.contains("`^web($`") && error.contains("unclosed group"),
            "{error}"
        );
        assert!(MemberFilter::new(&named(&"a".repeat(MAX_PATTERN + 1))).is_err());
        // Small to write, large to compile.
        assert!(MemberFilter::new(&named("((a{99}){99}){99}")).is_err());
    }

    #[test]
    fn all_patterns_share_one_size_limit() {
        let tags = |count: usize, pattern: &str| MembersFilteredRequest {
            tags: (0..count)
                .map(|n| (n.to_string(), pattern.to_owned()))
                .collect(),
            ..MembersFilteredRequest::default()
        };
        let large = r"(\pL{10}\pN{10}){4}";
        assert!(MemberFilter::new(&tags(1, large)).is_ok());
        let error = MemberFilter::new(&tags(MAX_PATTERNS, large)).unwrap_err();
        assert!(error.contains("its share"), "{error}");
        assert!(MemberFilter::new(&tags(MAX_PATTERNS, "^web-[a-z]{2}$")).is_ok());
        let error = MemberFilter::new(&tags(MAX_PATTERNS + 1, "")).unwrap_err();
        assert!(error.starts_with("65 patterns"), "{error}");
    }
}
