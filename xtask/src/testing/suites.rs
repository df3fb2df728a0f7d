//! Which command runs which test.

/// A set of tests. Each test is in exactly one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suite {
    /// `cargo xtask test`: needs only Rust and a C compiler.
    Basic,
    /// `cargo xtask test --rest`: needs other programs or root, or breaks servers on purpose.
    Rest,
    /// `cargo xtask test --slow installing`.
    Installing,
    /// `cargo xtask test --slow log-stores`.
    LogStores,
    /// `cargo xtask test --slow packages`.
    Packages,
}

/// The packages whose tests are all in [`Suite::Rest`], so that [`Suite::Basic`] need not build them.
pub const PACKAGES_OF_REST: [&str; 2] = ["tidings-bench", "tidings-day"];

/// The modules of `interop/tests` that need only the real binary. The others are not in [`Suite::Basic`].
const BASIC_MODULES: &[&str] = &[
    "agent::credentials",
    "agent::signals",
    "assistants::answers",
    "assistants::endpoint",
    "assistants::standard_io",
    "assistants::teams",
    "cluster::formation",
    "cluster::rejected_peers",
    "delivery::inbox_incident",
    "delivery::incidents::chat",
    "delivery::incidents::recipes",
    "delivery::owners",
    "delivery::proxy",
    "delivery::servers",
    "delivery::sinks",
    "erasure",
    "fuzz_smoke",
    "gluster::malformed_datagrams",
    "hostile",
    "incidents",
    "nomad::stream_conformance",
    "released",
    "teams::audit",
    "teams::ids",
    "teams::publishers",
    "teams::relay_answers",
    "teams::replaced_server",
    "teams::revocation",
    "teams::topic_handlers",
    "tls::peers",
    "tls::server",
];

/// Tests that need more than those around them, by the beginning of `PROGRAM/PATH`.
const EXCEPTIONS: &[&str] = &[
    // Nomad, curl or root.
    "interop/agent::credentials::nomad_task_",
    "interop/agent::signals::agent_as_process_1_",
    "interop/delivery::servers::g7_unavailable_webhook_",
    "interop/released::unprotected_ports_",
    "interop/tls::server::https_api_serves_curl_",
    "tidings_interop/network::tests::",
    // The cases of CEL's specification, which Go downloads.
    "conformance/only_the_listed_conformance_cases_fail",
    // git.
    "repository/built_commit::",
    "xtask/simulation::",
    "xtask/testing::quick::changed_files::",
    // clippy.
    "repository/linting_compiler::",
];

/// Prefixes of `PROGRAM/PATH` for the tests that need Loki or VictoriaLogs. We have to compile both from source.
const WITH_LOG_STORES: &[&str] = &[
    "interop/logs::deployment::last_words_of_a_batch_job_",
    "interop/logs::deployment::sidecar_task_",
    "interop/logs::otlp::otlp_receiver_gets_",
    "interop/logs::shipping::",
];

impl Suite {
    /// The suite of the test with this path in the test program of this name.
    pub fn of(program: &str, test: &str) -> Suite {
        let name = format!("{program}/{test}");
        let is_among = |starts: &[&str]| starts.iter().any(|start| name.starts_with(start));
        if PACKAGES_OF_REST.contains(&program) || is_among(EXCEPTIONS) {
            return Suite::Rest;
        }
        let is_in = |module: &str| name.starts_with(&format!("interop/{module}::"));
        if program != "interop" || BASIC_MODULES.iter().any(|module| is_in(module)) {
            Suite::Basic
        } else if is_in("installing") {
            Suite::Installing
        } else if is_among(WITH_LOG_STORES) {
            Suite::LogStores
        } else if is_in("packages") {
            Suite::Packages
        } else {
            Suite::Rest
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn new_tests_of_crates_are_basic_and_new_modules_of_interop_are_not() {
        assert_eq!(Suite::of("tidings_store", "new::test"), Suite::Basic);
        assert_eq!(Suite::of("interop", "hostile::new"), Suite::Basic);
        assert_eq!(Suite::of("interop", "hostile_new::test"), Suite::Rest);
        assert_eq!(Suite::of("interop", "packages::new"), Suite::Packages);
        assert_eq!(Suite::of("tidings-bench", "new::test"), Suite::Rest);
        assert_eq!(Suite::of("conformance", "new"), Suite::Basic);
    }

    #[test]
    fn basic_modules_exist() {
        let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../interop/tests");
        for module in BASIC_MODULES {
            let path = tests.join(module.replace("::", "/"));
            assert!(
                path.is_dir() || path.with_extension("rs").is_file(),
                "{module}"
            );
        }
    }
}
