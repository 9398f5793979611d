//! JUnit XML output for CI systems.

use crate::results::Results;

/// Renders one test case per seed.
pub(crate) fn xml(results: &Results) -> String {
    let suite = match results.scenario.as_str() {
        "" => "drawn",
        scenario => scenario,
    };
    let mut out = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <testsuites>\n<testsuite name=\"{}\" tests=\"{}\" failures=\"{}\">\n",
        escaped(suite),
        results.seeds.len(),
        results.failures.len()
    );
    for seed in &results.seeds {
        let case = format!(
            "<testcase classname=\"serf-sim.{}\" name=\"seed {seed}\"",
            escaped(suite)
        );
        match results.failures.iter().find(|failed| failed.seed == *seed) {
            None => out.push_str(&format!("{case}/>\n")),
            Some(failed) => out.push_str(&format!(
                "{case}>\n<failure message=\"{}\">{}\nat {:.3} s, trace {}\n{}</failure>\n\
                 </testcase>\n",
                escaped(&failed.wrong.expected),
                escaped(&failed.wrong.found),
                failed.wrong.at,
                failed.trace,
                escaped(&failed.repeat)
            )),
        }
    }
    out.push_str("</testsuite>\n</testsuites>\n");
    out
}

fn escaped(text: &str) -> String {
    // XML cannot represent the other control characters.
    crate::page::escaped(text).replace(|c: char| c.is_control() && c != '\n', "?")
}

#[cfg(test)]
mod tests {
    use super::escaped;

    #[test]
    fn xml_metacharacters_are_escaped() {
        assert_eq!(escaped("a<b & \"c\"\u{7}"), "a&lt;b &amp; &quot;c&quot;?");
    }
}
