//! Regular expressions in Go's RE2 syntax, as used by HashiCorp's Serf.
//!
//! Patterns are rewritten for the `regex` crate, which differs in four ways: `\d`, `\s`, `\w` and
//! `\b` match Unicode, `\Q...\E` is unsupported, literal braces must be escaped, and character
//! classes have set operators.
//!
//! Patterns come from peers, so their length and compiled size are limited. Matching time is
//! bounded by the compiled size times the length of the text. Tags are short, so the simplest of
//! that crate's engines is used directly, which is quicker to build.

use alloc::string::String;
use core::cell::RefCell;

use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::syntax;

/// The maximum length of an expression, in bytes.
pub(crate) const MAX_LEN: usize = 512;

/// The memory limit for a query's compiled expressions, in bytes, divided equally among them. It
/// holds about 100 of the largest character classes.
const MAX_COMPILED: usize = 1 << 21;

/// How deep groups and classes may be nested.
const MAX_NESTING: u32 = 32;

/// A compiled expression, and the memory of its searches.
pub(crate) struct Regex {
    engine: PikeVM,
    cache: RefCell<Cache>,
}

impl Regex {
    /// Returns `true` if the expression matches anywhere in the text.
    pub(crate) fn is_match(&self, text: &str) -> bool {
        self.engine.is_match(&mut self.cache.borrow_mut(), text)
    }
}

/// Compiles one of a query's `filters` expressions. Returns `None` if it is invalid or too large.
pub(crate) fn compile(pattern: &str, filters: usize) -> Option<Regex> {
    if pattern.len() > MAX_LEN {
        return None;
    }
    // With captures, a search would need memory for each group in each state.
    let compiler = thompson::Config::new()
        .which_captures(WhichCaptures::Implicit)
        .nfa_size_limit(Some(MAX_COMPILED / filters.max(1)));
    let engine = PikeVM::builder()
        .syntax(syntax::Config::new().nest_limit(MAX_NESTING))
        .thompson(compiler)
        .build(&rewrite(pattern))
        .ok()?;
    let cache = RefCell::new(engine.create_cache());
    Some(Regex { engine, cache })
}

/// Translates an RE2 pattern for the `regex` crate. An invalid pattern stays invalid.
#[must_use]
pub fn rewrite(pattern: &str) -> String {
    let mut out = String::new();
    let mut rest = pattern;
    while let Some(c) = rest.chars().next() {
        rest = match c {
            '\\' => rewrite_escape(rest, &mut out),
            '[' => rewrite_class(rest, &mut out),
            '{' if !begins_repetition(rest) => {
                out.push_str(r"\{");
                &rest[1..]
            }
            c => {
                out.push(c);
                &rest[c.len_utf8()..]
            }
        };
    }
    out
}

/// Rewrites what begins with a backslash, outside of a class, and returns what follows it.
fn rewrite_escape<'p>(escape: &'p str, out: &mut String) -> &'p str {
    if let Some(quoted) = escape.strip_prefix(r"\Q") {
        let (literal, rest) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
        out.push_str(&regex_syntax::escape(literal));
        return rest;
    }
    for (boundary, ascii) in [(r"\b", r"(?-u:\b)"), (r"\B", r"(?-u:\B)")] {
        if let Some(rest) = escape.strip_prefix(boundary) {
            out.push_str(ascii);
            return rest;
        }
    }
    rewrite_set(escape, out)
}

/// Rewrites what begins with a backslash, in a class or outside, and returns what follows it.
fn rewrite_set<'p>(escape: &'p str, out: &mut String) -> &'p str {
    let len = match escape.chars().nth(1) {
        // The braces belong to it, as in `\p{Greek}` and `\x{3b1}`.
        Some('p' | 'P' | 'x') if escape[2..].starts_with('{') => {
            escape.find('}').map_or(2, |end| end + 1)
        }
        Some(c) => 1 + c.len_utf8(),
        None => 1,
    };
    let (escaped, rest) = escape.split_at(len);
    out.push_str(match escaped {
        r"\d" => "[0-9]",
        r"\D" => "[^0-9]",
        r"\s" => r"[\t\n\f\r ]",
        r"\S" => r"[^\t\n\f\r ]",
        r"\w" => "[0-9A-Za-z_]",
        r"\W" => "[^0-9A-Za-z_]",
        r"\<" => "<",
        r"\>" => ">",
        other => other,
    });
    rest
}

/// Rewrites what begins with a bracket and returns what follows the class.
fn rewrite_class<'p>(class: &'p str, out: &mut String) -> &'p str {
    // A closing bracket right after the opening one is a member of the class.
    let start = ["[^]", "[]", "[^", "["]
        .into_iter()
        .find(|start| class.starts_with(start));
    let (start, mut rest) = class.split_at(start.map_or(0, str::len));
    out.push_str(start.trim_end_matches(']'));
    if start.ends_with(']') {
        out.push_str(r"\]");
    }
    // Whether a following hyphen would start a range, and whether one has.
    let mut may_range = start.ends_with(']');
    let mut ranges = false;
    while let Some(c) = rest.chars().next() {
        if c == '-' && may_range && !rest[1..].starts_with(']') {
            out.push('-');
            rest = &rest[1..];
            may_range = false;
            ranges = true;
            continue;
        }
        let mut single = true;
        let len = match c {
            '\\' => {
                single = !rest[1..].starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P']);
                rest = rewrite_set(rest, out);
                0
            }
            // A named class, such as `[:alpha:]`.
            '[' if rest.starts_with("[:") => {
                single = false;
                rest.find(":]").map_or(1, |end| end + 2)
            }
            '[' | '&' | '~' | '-' => {
                out.push('\\');
                1
            }
            c => c.len_utf8(),
        };
        let (member, after) = rest.split_at(len);
        out.push_str(member);
        rest = after;
        if c == ']' {
            break;
        }
        may_range = single && !ranges;
        ranges = false;
    }
    rest
}

/// Returns `true` if the text begins with `{n}`, `{n,}` or `{n,m}`.
fn begins_repetition(brace: &str) -> bool {
    let Some((counts, _)) = brace[1..].split_once('}') else {
        return false;
    };
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    match counts.split_once(',') {
        None => is_number(counts),
        Some((min, max)) => is_number(min) && (max.is_empty() || is_number(max)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// `None` if the expression is invalid.
    fn matches(pattern: &str, text: &str) -> Option<bool> {
        compile(pattern, 1).map(|expression| expression.is_match(text))
    }

    #[test]
    fn ordinary_expressions_are_searched_for() {
        for (pattern, text, expected) in [
            ("web", "my-web-1", true),
            ("^web", "my-web-1", false),
            ("^(web|db)-[a-z]{2}$", "web-eu", true),
            ("", "anything", true),
            ("^$", "", true),
            ("(?i)WEB", "web", true),
            ("^.$", "ö", true),
            (r"^\pL+-\p{Latin}+$", "öst-lich", true),
            (r"^\x41\x{42}\.\[\\$", r"AB.[\", true),
            (r"[[:digit:]a]x", "ax", true),
            (r"[^[:digit:]]", "7", false),
            ("[]a]+", "]", true),
            ("[^]a]", "a]", false),
            ("a{2,}b{1}c{0,3}", "aab", true),
        ] {
            assert_eq!(matches(pattern, text), Some(expected), "{pattern}");
        }
    }

    #[test]
    fn classes_and_boundaries_are_ascii() {
        for (pattern, text, expected) in [
            (r"^\d\w\s$", "7_ ", true),
            (r"\d", "\u{663}", false),
            (r"\w", "ö", false),
            (r"^\W$", "ö", true),
            (r"^[\w-]+$", "a-b", true),
            (r"^[^\d\s]$", "a", true),
            (r"\bweb\b", "my web", true),
            (r"\bweb\b", "öweb", true),
            (r"\Beb\B", "webs", true),
            (r"^\D\S$", "ab", true),
        ] {
            assert_eq!(matches(pattern, text), Some(expected), "{pattern}");
        }
    }

    #[test]
    fn metacharacters_of_other_dialects_are_literal() {
        for (pattern, text, expected) in [
            (r"^\Qa.b*\E+$", "a.b**", true),
            (r"^\Qa.b", "a.b", true),
            (r"\Q.\E", "x", false),
            ("a{,2}", "a{,2}", true),
            ("^{x}{$", "{x}{", true),
            ("^[a&&b]+$", "a&b", true),
            ("^[a~~b]+$", "a~b", true),
            ("^[[a]+$", "[a", true),
            (r"^\<[\<a\>]+\>$", "<a>", true),
            ("^[--/]+$", "-./", true),
            ("^[+--]+$", "+,-", true),
            ("^[]-a]+$", "]^a", true),
            ("^[a-c-e]+$", "b-e", true),
            ("^[a-c-e]+$", "d", false),
            (r"^[\d-a-]+$", "1-a", true),
        ] {
            assert_eq!(matches(pattern, text), Some(expected), "{pattern}");
        }
    }

    #[test]
    fn invalid_expressions_are_refused() {
        for pattern in [
            "(", ")", "[", "[a", "[]", "*", r"\8", r"\", r"[\", "(?=a)", r"(a)\1", "a{3,2}",
            "[b-a]", "[a--]",
        ] {
            assert_eq!(matches(pattern, "a"), None, "{pattern}");
        }
    }

    #[test]
    fn expressions_are_bounded_in_length_size_and_depth() {
        assert_eq!(matches(&"a?".repeat(MAX_LEN / 2), ""), Some(true));
        assert_eq!(matches(&"a?".repeat(MAX_LEN / 2 + 1), ""), None);
        assert_eq!(
            matches(r"^[\w-]{1,63}(\.[\w-]{1,63}){0,3}$", "a.b.c"),
            Some(true)
        );
        for pattern in [r"^\pL{1,50}$", r"^[\p{L}\d/]{1,63}$", "^.{1,500}$"] {
            assert_eq!(matches(pattern, "öäüß"), Some(true), "{pattern}");
            assert!(compile(pattern, 16).is_none(), "{pattern}");
        }
        assert!(compile(r"^\pL{1,6}$", 16).is_some());
        assert_eq!(matches("(((a{0,99}){0,99}){0,99}){0,99}", ""), None);
        assert_eq!(matches(r"(\pL{0,99}){0,99}", ""), None);
        let nested = |depth| alloc::format!("{}a{}", "(".repeat(depth), ")".repeat(depth));
        assert_eq!(matches(&nested(20), "a"), Some(true));
        assert_eq!(matches(&nested(200), "a"), None);
    }

    proptest! {
        #[test]
        fn any_expression_is_decided(
            pattern in r"([\[\]{}()\\^:QEbdwa&~,0-9-]|.){0,40}",
            text in ".{0,20}",
        ) {
            matches(&pattern, &text);
        }

        #[test]
        fn escaped_and_quoted_texts_match_themselves(text in r"([^E]|[^\\E]E){0,40}") {
            let escaped = alloc::format!("^{}$", regex_syntax::escape(&text));
            prop_assert_eq!(matches(&escaped, &text), Some(true));
            let quoted = alloc::format!(r"^\Q{text}\E$");
            prop_assert_eq!(matches(&quoted, &text), Some(true));
        }
    }
}
