//! The conformance suite on glommio.

serf_tests::conformance!(serf_tests::runtimes::Glommio, needs(io_uring));
