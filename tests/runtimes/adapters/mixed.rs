//! The conformance suite on clusters of all runtimes, which take turns to start the nodes of a test.

mod tokio_first {
    serf_tests::conformance!(serf_tests::runtimes::Mixed<0>);
}

mod smol_first {
    serf_tests::conformance!(serf_tests::runtimes::Mixed<1>);
}

mod compio_first {
    serf_tests::conformance!(serf_tests::runtimes::Mixed<2>);
}
