//! JUnit XML output for CI systems.

use std::sync::LazyLock;
use std::time::Instant;

use crate::BadInput;
use crate::source::write;

/// When the command began.
pub(crate) static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);

/// A test case: a seed, a statistic, or another condition for success.
pub(crate) struct Case {
    name: String,
    /// Why it failed. The first line is the summary.
    failure: Option<String>,
}

impl Case {
    pub(crate) fn of(name: String, failure: Option<String>) -> Self {
        Self { name, failure }
    }

    pub(crate) fn passed(&self) -> bool {
        self.failure.is_none()
    }

    /// Returns the summary of the failure.
    pub(crate) fn message(&self) -> Option<&str> {
        self.failure.as_ref()?.lines().next()
    }
}

/// Writes the cases to a file, if one is wanted.
pub(crate) fn save(path: Option<&str>, suite: &str, cases: &[Case]) -> Result<(), BadInput> {
    path.map_or(Ok(()), |path| write(path, &xml(suite, cases)))
}

fn xml(suite: &str, cases: &[Case]) -> String {
    let suite = escaped(suite);
    // Seeds run in parallel, or in another process, so each case has an equal share of the time.
    let time = STARTED.elapsed().as_secs_f64();
    let each = time / cases.len().max(1) as f64;
    let mut out = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <testsuites time=\"{time:.3}\">\n\
         <testsuite name=\"{suite}\" time=\"{time:.3}\" tests=\"{}\" failures=\"{}\" errors=\"0\">\n",
        cases.len(),
        cases.iter().filter(|it| !it.passed()).count()
    );
    for case in cases {
        let name = escaped(&case.name);
        out +=
            &format!("<testcase classname=\"serf-sim.{suite}\" name=\"{name}\" time=\"{each:.3}\"");
        match &case.failure {
            None => out += "/>\n",
            Some(failure) => {
                out += &format!(
                    ">\n<failure message=\"{}\">{}</failure>\n</testcase>\n",
                    escaped(case.message().unwrap_or_default()),
                    escaped(failure)
                );
            }
        }
    }
    out + "</testsuite>\n</testsuites>\n"
}

fn escaped(text: &str) -> String {
    // XML cannot represent the other control characters, or these two non-characters.
    serf_sim_report::html::escaped(text)
        .replace(|c: char| c.is_control() && c != '\n', "?")
        .replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::escaped;

    #[test]
    fn xml_metacharacters_are_escaped() {
        assert_eq!(escaped("a<b & \"c\"\u{7}"), "a&lt;b &amp; &quot;c&quot;?");
        assert_eq!(escaped("a\u{fffe}\u{ffff}"), "a\u{fffd}\u{fffd}");
    }

    #[test]
    fn a_suite_has_the_attributes_that_jenkins_requires() {
        let xml = super::xml("suite", &[]);
        assert!(
            xml.contains(r#"tests="0" failures="0" errors="0">"#),
            "{xml}"
        );
    }
}
