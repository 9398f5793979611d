//! OpenSSH's `allowed_signers` file. A line grants what `ssh-keygen -Y verify` grants for it.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use regex::Regex;
use ssh_key::PublicKey;

const ED25519: &str = "ssh-ed25519";

/// The separators of fields. Other Unicode spaces are ordinary characters.
const BLANKS: [char; 2] = [' ', '\t'];
const BLANKS_OR_CR: [char; 3] = [' ', '\t', '\r'];

/// OpenSSH matches nothing against a list with a longer pattern.
const MAX_PATTERN_BYTES: usize = 1022;

/// One line of the file: `PRINCIPALS [OPTIONS] ssh-ed25519 KEY [COMMENT]`.
#[derive(Debug)]
pub(super) struct Signer {
    pub(super) name: String,
    pub(super) key: PublicKey,
    namespaces: Option<Patterns>,
    /// The first and last valid second since 1970.
    valid_after: Option<i64>,
    valid_before: Option<i64>,
}

/// Returns the usable signers, and why each other line grants nothing.
pub(super) fn parse(text: &str) -> (Vec<Signer>, Vec<String>) {
    let mut signers = Vec::new();
    let mut skipped = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.split_once('\0').map_or(line, |(before, _)| before);
        let line = line.trim_start_matches(BLANKS_OR_CR);
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        match Signer::parse(line) {
            Ok(signer) => signers.push(signer),
            Err(reason) => skipped.push(format!("line {number} is ignored: {reason}")),
        }
    }
    if signers.is_empty() {
        skipped.push("no line grants a key".to_owned());
    }
    (signers, skipped)
}

impl Signer {
    fn parse(line: &str) -> Result<Self, String> {
        let malformed = || format!("expected NAME [OPTIONS] {ED25519} KEY");
        let (name, rest) = split_principals(line).ok_or_else(malformed)?;
        let fields: Vec<&str> = split_unquoted(rest, &BLANKS).collect();
        let (options, key) = match fields[..] {
            [ED25519, key, ..] => ("", key),
            [options, ED25519, key, ..] => (options, key),
            _ if name == ED25519 => return Err("the signer's name must precede the key".into()),
            _ => return Err(malformed()),
        };
        let principals = pattern_list(&name)?;
        let is_included = |it: &str| !it.is_empty() && principals.matches(&bytewise(it));
        if !name.split(',').any(is_included) {
            return Err(format!("'{name}' matches no principal"));
        }
        let key = key.replace(['\r', '\x0b', '\x0c'], "");
        if !key.is_ascii() {
            return Err("invalid key: it has a non-ASCII character".to_owned());
        }
        let key = PublicKey::from_openssh(&format!("{ED25519} {key}"));
        let mut signer = Self {
            name,
            key: key.map_err(|error| format!("invalid key: {error}"))?,
            namespaces: None,
            valid_after: None,
            valid_before: None,
        };
        signer.restrict(options)?;
        Ok(signer)
    }

    fn restrict(&mut self, options: &str) -> Result<(), String> {
        if options.ends_with(',') {
            return Err("the options end with a comma".to_owned());
        }
        for option in split_unquoted(options, &[',']) {
            let (option, value) = option.split_once('=').unwrap_or((option, ""));
            let value = unquote(value)
                .ok_or_else(|| format!("expected {option}=\"VALUE\", in straight double quotes"));
            let time = |value: String| parse_time(&value, TimeZone::system());
            let repeated = match option.to_ascii_lowercase().as_str() {
                "namespaces" => self.namespaces.replace(pattern_list(&value?)?).is_some(),
                "valid-after" => self.valid_after.replace(time(value?)?).is_some(),
                "valid-before" => self.valid_before.replace(time(value?)?).is_some(),
                _ => return Err(format!("option '{option}' is not supported")),
            };
            if repeated {
                return Err(format!("option '{option}' is given twice"));
            }
        }
        match self.valid_after.zip(self.valid_before) {
            Some((start, end)) if end <= start => {
                Err("valid-before must follow valid-after".into())
            }
            _ => Ok(()),
        }
    }

    /// Returns whether this line's options allow a signature in `namespace` at `now`.
    pub(super) fn allows(&self, namespace: &str, now: Timestamp) -> bool {
        let now = now.as_second();
        self.namespaces
            .as_ref()
            .is_none_or(|list| list.matches(&bytewise(namespace)))
            && self.valid_after.is_none_or(|start| start <= now)
            && self.valid_before.is_none_or(|end| now <= end)
    }
}

/// Splits off the first field, which ends at a space or at its closing quote.
fn split_principals(line: &str) -> Option<(String, &str)> {
    let (head, rest) = line.split_at(line.find(|c| c == '"' || BLANKS_OR_CR.contains(&c))?);
    let (quoted, rest) = match rest.strip_prefix('"') {
        Some(rest) => rest.split_once('"')?,
        None => ("", rest),
    };
    Some((
        [head, quoted].concat(),
        rest.trim_start_matches(BLANKS_OR_CR),
    ))
}

/// Splits at separators outside double quotes. `\"` is not a quote.
fn split_unquoted<'a>(text: &'a str, separators: &[char]) -> impl Iterator<Item = &'a str> {
    let mut quoted = false;
    let mut escaped = false;
    let fields = text.split(move |c| {
        quoted ^= c == '"' && !escaped;
        escaped = c == '\\';
        !quoted && separators.contains(&c)
    });
    fields.filter(|field| !field.is_empty())
}

/// Returns the content of `text` if it is exactly one quoted string.
fn unquote(text: &str) -> Option<String> {
    let inner = text.strip_prefix('"')?.strip_suffix('"')?;
    let is_whole = !inner.replace("\\\"", "").contains('"') && !inner.ends_with('\\');
    is_whole.then(|| inner.replace("\\\"", "\""))
}

/// Parses `YYYYMMDD[HHMM[SS]]` to seconds since 1970. The time is in UTC if `Z` or `UTC` follows,
/// and otherwise in the standard time of `local`: OpenSSH ignores daylight saving time here.
fn parse_time(text: &str, local: TimeZone) -> Result<i64, String> {
    let upper = text.to_ascii_uppercase();
    let (digits, zone) = match upper.strip_suffix('Z').or(upper.strip_suffix("UTC")) {
        Some(digits) => (digits, TimeZone::UTC),
        None => (upper.as_str(), local),
    };
    let padded = format!("{digits:0<14}");
    let field = |start, end, min, max| {
        let number = padded.get(start..end)?.trim_start_matches(' ');
        let value: i16 = number.parse().ok()?;
        (!number.starts_with(['+', '-']) && (min..=max).contains(&value)).then_some(value)
    };
    let seconds = || {
        let month = Date::new(field(0, 4, 0, 9999)?, field(4, 6, 1, 12)? as i8, 1).ok()?;
        let mut seconds = TimeZone::UTC.to_timestamp(month.into()).ok()?.as_second();
        // As in mktime(3), February 30 and leap seconds carry over.
        for (start, min, max, unit) in [
            (6, 1, 31, 86_400),
            (8, 0, 23, 3600),
            (10, 0, 59, 60),
            (12, 0, 61, 1),
        ] {
            seconds += i64::from(field(start, start + 2, min, max)? - min) * unit;
        }
        let near = Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX);
        let standard = zone.preceding(near).find(|it| !it.dst().is_dst());
        let offset = standard.map_or(zone.to_offset(near), |it| it.offset());
        Some(seconds - i64::from(offset.seconds()))
    };
    seconds()
        .filter(|seconds| *seconds > 0 && matches!(digits.len(), 8 | 12 | 14))
        .ok_or_else(|| format!("invalid time '{text}': expected YYYYMMDD[HHMM[SS]][Z] after 1970"))
}

/// Parses a comma-separated list, to be matched against [`bytewise`] text.
fn pattern_list(list: &str) -> Result<Patterns, String> {
    if list.split(',').any(|it| it.len() > MAX_PATTERN_BYTES) {
        return Err(format!("a pattern exceeds {MAX_PATTERN_BYTES} bytes"));
    }
    Patterns::new(bytewise(list).split(','))
}

/// Turns each byte into a character, because OpenSSH's `?` matches one byte.
fn bytewise(text: &str) -> String {
    text.bytes().map(char::from).collect()
}

/// An OpenSSH pattern list: `*` and `?` are wildcards, and a leading `!` excludes.
#[derive(Debug, Clone, Default)]
pub(super) struct Patterns {
    included: Vec<Regex>,
    excluded: Vec<Regex>,
}

impl Patterns {
    pub(super) fn new<'a>(patterns: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let mut all = Self::default();
        for pattern in patterns {
            let (list, pattern) = match pattern.strip_prefix('!') {
                Some(pattern) => (&mut all.excluded, pattern),
                None => (&mut all.included, pattern),
            };
            let expression = regex::escape(pattern)
                .replace(r"\*", ".*")
                .replace(r"\?", ".");
            let expression = Regex::new(&format!("(?s)^{expression}$"));
            list.push(expression.map_err(|error| format!("invalid pattern: {error}"))?);
        }
        Ok(all)
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        let any = |list: &[Regex]| list.iter().any(|pattern| pattern.is_match(text));
        any(&self.included) && !any(&self.excluded)
    }
}

#[cfg(test)]
mod tests;
