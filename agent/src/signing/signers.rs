//! OpenSSH's `allowed_signers` file, as described in ssh-keygen(1).

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use regex::Regex;
use ssh_key::PublicKey;

/// One line of the file: `PRINCIPALS [OPTIONS] ssh-ed25519 KEY [COMMENT]`.
#[derive(Debug)]
pub(super) struct Signer {
    pub(super) name: String,
    pub(super) key: PublicKey,
    namespaces: Option<Patterns>,
    valid_after: Option<Timestamp>,
    valid_before: Option<Timestamp>,
}

/// Returns the usable signers, and why each other line grants nothing.
pub(super) fn parse(text: &str) -> (Vec<Signer>, Vec<String>) {
    let (mut signers, mut skipped) = (Vec::new(), Vec::new());
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        match Signer::parse(line) {
            Ok(signer) => signers.push(signer),
            Err(reason) => skipped.push(format!("line {number} is ignored: {reason}")),
        }
    }
    (signers, skipped)
}

impl Signer {
    fn parse(line: &str) -> Result<Self, String> {
        const ED25519: &str = "ssh-ed25519";
        let fields: Vec<&str> = split_unquoted(line, char::is_whitespace).collect();
        let (name, options, key) = match fields[..] {
            [ED25519, ..] => return Err("the signer's name must precede the key".to_owned()),
            [name, ED25519, key, ..] => (name, "", key),
            [name, options, ED25519, key, ..] => (name, options, key),
            _ => return Err(format!("expected NAME [OPTIONS] {ED25519} KEY")),
        };
        let key = PublicKey::from_openssh(&format!("{ED25519} {key}"));
        let mut signer = Self {
            name: name.trim_matches('"').to_owned(),
            key: key.map_err(|error| format!("invalid key: {error}"))?,
            namespaces: None,
            valid_after: None,
            valid_before: None,
        };
        for option in split_unquoted(options, |c| c == ',') {
            let (option, value) = option.split_once('=').unwrap_or((option, ""));
            let value = value.trim_matches('"');
            let repeated = match option.to_ascii_lowercase().as_str() {
                "namespaces" => {
                    let patterns = Patterns::new(value.split(','))?;
                    signer.namespaces.replace(patterns).is_some()
                }
                "valid-after" => signer.valid_after.replace(parse_time(value)?).is_some(),
                "valid-before" => signer.valid_before.replace(parse_time(value)?).is_some(),
                _ => return Err(format!("option '{option}' is not supported")),
            };
            if repeated {
                return Err(format!("option '{option}' is given twice"));
            }
        }
        Ok(signer)
    }

    /// Returns whether this line's options allow a signature in `namespace` at `now`.
    pub(super) fn allows(&self, namespace: &str, now: Timestamp) -> bool {
        self.namespaces
            .as_ref()
            .is_none_or(|list| list.matches(namespace))
            && self.valid_after.is_none_or(|start| start <= now)
            && self.valid_before.is_none_or(|end| now <= end)
    }
}

/// Splits at separators outside double quotes.
fn split_unquoted(text: &str, separator: fn(char) -> bool) -> impl Iterator<Item = &str> {
    let mut quoted = false;
    let fields = text.split(move |c| {
        quoted ^= c == '"';
        !quoted && separator(c)
    });
    fields.filter(|field| !field.is_empty())
}

/// Parses `YYYYMMDD[HHMM[SS]]` in local time, or in UTC if `Z` follows.
fn parse_time(text: &str) -> Result<Timestamp, String> {
    let (digits, zone) = match text.strip_suffix(['Z', 'z']) {
        Some(digits) => (digits, TimeZone::UTC),
        None => (text, TimeZone::system()),
    };
    DateTime::strptime("%Y%m%d%H%M%S", format!("{digits:0<14}"))
        .and_then(|time| zone.to_timestamp(time))
        .ok()
        .filter(|_| matches!(digits.len(), 8 | 12 | 14))
        .ok_or_else(|| format!("invalid time '{text}': expected YYYYMMDD[HHMM[SS]][Z]"))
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
mod tests {
    use super::*;

    const KEY: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILM+rvN+ot98qgEN796jTiQfZfG1KaT0PtFDJ/XFSqti";

    #[test]
    fn options_restrict_a_signer() {
        let options = r#"NameSpaces="serf:user:*,!*:w?pe",valid-after="20200101Z",valid-before=202101011230Z"#;
        let text = format!("# operators\r\n\r\n\"Ann Lee\"\t{options}  {KEY} a laptop\r\n");
        let (signers, skipped) = parse(&text);
        assert_eq!((signers[0].name.as_str(), skipped.len()), ("Ann Lee", 0));
        let allows = |namespace, now: &str| signers[0].allows(namespace, now.parse().unwrap());
        assert!(allows("serf:user:a\nb", "2021-01-01T12:30Z"));
        assert!(!allows("serf:user:a", "2021-01-01T12:31Z"));
        assert!(!allows("serf:user:a", "2019-12-31T23:59Z"));
        assert!(!allows("serf:user:wipe", "2020-06-01T00:00Z"));
        assert!(!allows("serf:query:serf:user:a", "2020-06-01T00:00Z"));
    }

    #[test]
    fn a_line_that_is_not_understood_grants_nothing() {
        for (line, reason) in [
            (KEY.to_owned(), "name must precede"),
            ("a ssh-rsa AAAA".to_owned(), "ssh-ed25519 KEY"),
            ("a ssh-ed25519 AAAA".to_owned(), "invalid key"),
            (format!("a cert-authority {KEY}"), "not supported"),
            (format!("a valid-before=2020011 {KEY}"), "invalid time"),
            (format!("a namespaces=a,namespaces=* {KEY}"), "twice"),
            (format!("a namespaces=\"git {KEY}"), "expected NAME"),
        ] {
            let (signers, skipped) = parse(&format!("b {KEY}\n{line}"));
            assert_eq!(signers.len(), 1, "{line}");
            assert!(
                skipped[0].starts_with("line 2") && skipped[0].contains(reason),
                "{skipped:?}"
            );
        }
    }
}
