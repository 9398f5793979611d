//! The conformance suite on compio.

serf_tests::conformance!(serf_tests::runtimes::Compio);

mod older {
    serf_tests::conformance!(serf_tests::runtimes::OlderCompio);
}
