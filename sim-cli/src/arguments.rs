//! Parsers for command-line arguments.

/// Parses a positive count.
pub(crate) fn count(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| "expected a positive integer".to_owned())
}

/// Parses a number of threads.
pub(crate) fn jobs(text: &str) -> Result<usize, String> {
    let count = count(text).ok().filter(|count| *count <= 1_024);
    count.ok_or_else(|| "expected a positive integer up to 1024".to_owned())
}

pub(crate) fn seed(text: &str) -> Result<u64, String> {
    let seed = text.parse().ok();
    seed.ok_or_else(|| format!("expected a whole number from 0 to {}", u64::MAX))
}

/// Parses a shard, such as `0/4`.
pub(crate) fn shard(text: &str) -> Result<(u64, u64), String> {
    let shard = text.split_once('/').and_then(|(nth, of)| {
        let nth = nth.trim().parse().ok()?;
        let of = of.trim().parse().ok()?;
        (nth < of).then_some((nth, of))
    });
    shard.ok_or_else(|| "expected I/N with I less than N, such as 0/4".to_owned())
}

pub(crate) fn time(text: &str) -> Result<std::time::Duration, String> {
    let time = humantime::parse_duration(text);
    time.map_err(|_| "expected a duration, such as 90s or 10m".to_owned())
}

/// Parses `KEY=VALUE`.
pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=');
    let pair = pair.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()));
    pair.filter(|(key, _)| !key.is_empty())
        .ok_or_else(|| "expected KEY=VALUE, such as network.loss=0.1".to_owned())
}

/// Formats overrides for a label, or returns `None` if there are none.
pub(crate) fn pairs_text(pairs: &[(String, String)]) -> Option<String> {
    let pairs = pairs.iter().map(|(key, value)| format!("{key}={value}"));
    pairs.reduce(|all, pair| format!("{all}, {pair}"))
}

/// Parses `KEY=A,B`. Commas inside brackets or quotes do not separate values.
pub(crate) fn values(text: &str) -> Result<(String, Vec<String>), String> {
    let (key, all) = pair(text)?;
    let mut values = vec![String::new()];
    let mut depth = 0_i32;
    let mut quoted = false;
    for c in all.chars() {
        match c {
            '"' => quoted = !quoted,
            '[' | '{' if !quoted => depth += 1,
            ']' | '}' if !quoted => depth -= 1,
            _ => {}
        }
        match (c, values.last_mut()) {
            (',', _) if depth == 0 && !quoted => values.push(String::new()),
            (_, Some(value)) => value.push(c),
            (_, None) => {}
        }
    }
    let values: Vec<String> = values.iter().map(|it| it.trim().to_owned()).collect();
    match values.len() > 1 && values.iter().all(|it| !it.is_empty()) {
        true => Ok((key, values)),
        false => {
            Err("expected KEY=A,B with two values or more, such as network.loss=0,0.02".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_split_at_top_level_commas() {
        let read = |text| values(text).map(|(_, values)| values);
        let owned = |values: &[&str]| Ok(values.iter().map(|it| (*it).to_owned()).collect());
        assert_eq!(read("a=1, 2"), owned(&["1", "2"]));
        assert_eq!(
            read("a=[1,2],\"x,y\",{b=1,c=2}"),
            owned(&["[1,2]", "\"x,y\"", "{b=1,c=2}"])
        );
        for text in ["a=1", "a=1,", "a", "=1,2"] {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
