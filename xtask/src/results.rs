//! Reads what the test runners of one `cargo test` print.

use std::collections::{BTreeMap, VecDeque};

/// A test that lacks a program prints this and the program's name; `tidings_interop::missing_requirement` writes it.
const MISSING: &str = "cannot run here without ";
/// How much output of a failed test or command the summary repeats.
const FAILURE_LINES_MAX: usize = 16;
const FAILURE_LINE_CHARS_MAX: usize = 300;

/// How many tests ended how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub passed: u64,
    pub failed: u64,
    pub ignored: u64,
}

/// The results of all test programs that one command ran.
#[derive(Debug, Default)]
pub struct Results {
    pub tally: Tally,
    /// The name of each failed test, and the lines from its panic or error on.
    pub failures: Vec<(String, Vec<String>)>,
    /// The end of the output, which says why a command without tests has failed.
    pub last_lines: VecDeque<String>,
    /// Test programs that started and did not print a result yet.
    unfinished: u64,
    /// Test programs that printed a result.
    finished: u64,
    /// The program that each failed test lacked, by test program and test.
    missing: BTreeMap<(u64, String), String>,
    /// The failed test whose output is being read.
    failed_test: Option<String>,
}

// === impl Results ===

impl Results {
    /// Read one line of output.
    ///
    /// A runner prints the output of each failed test under `---- name stdout ----`, and its result last.
    pub fn read(&mut self, line: &str) {
        let line = line.trim();
        self.keep_as_last(line);
        if line.starts_with("running ") && (line.ends_with(" tests") || line.ends_with(" test")) {
            self.unfinished += 1;
        } else if let Some(result) = line.strip_prefix("test result: ") {
            self.unfinished = self.unfinished.saturating_sub(1);
            self.finished += 1;
            self.failed_test = None;
            self.tally.add(result);
        } else if let Some(name) = line.strip_prefix("---- ") {
            self.failed_test = name.strip_suffix(" stdout ----").map(str::to_owned);
            let failure = self.failed_test.clone().map(|name| (name, Vec::new()));
            self.failures.extend(failure);
        } else if let Some(test) = &self.failed_test {
            if let Some((_, rest)) = line.split_once(MISSING) {
                let program = rest.split([':', '"']).next().unwrap_or(rest);
                let test = (self.finished, test.clone());
                self.missing.insert(test, program.to_owned());
            }
            self.keep_for_summary(line);
        }
    }

    fn keep_as_last(&mut self, line: &str) {
        if self.last_lines.len() == FAILURE_LINES_MAX {
            self.last_lines.pop_front();
        }
        self.last_lines.push_back(shortened(line));
    }

    fn keep_for_summary(&mut self, line: &str) {
        let Some((_, lines)) = self.failures.last_mut() else {
            return;
        };
        let is_cause = line.contains(" panicked at ") || line.starts_with("Error: ");
        let has_text = line.contains(char::is_alphanumeric);
        if (is_cause || !lines.is_empty()) && has_text && lines.len() < FAILURE_LINES_MAX {
            lines.push(shortened(line));
        }
    }

    /// Whether tests failed, and each of them only because a program is missing.
    pub fn lacks_only_programs(&self) -> bool {
        self.unfinished == 0
            && self.tally.failed > 0
            && self.tally.failed == self.missing.len() as u64
    }

    /// Count the tests that lack a program as not run; the number of them by program.
    pub fn set_aside(&mut self) -> BTreeMap<String, u64> {
        self.tally.failed -= self.missing.len() as u64;
        self.failures.clear();
        let mut programs = BTreeMap::new();
        for program in std::mem::take(&mut self.missing).into_values() {
            *programs.entry(program).or_default() += 1;
        }
        programs
    }
}

fn shortened(line: &str) -> String {
    line.chars().take(FAILURE_LINE_CHARS_MAX).collect()
}

// === impl Tally ===

impl Tally {
    /// Add the numbers of a result such as `ok. 3 passed; 0 failed; 1 ignored; …`.
    fn add(&mut self, result: &str) {
        for part in result.split([';', '.']) {
            let mut words = part.split_whitespace();
            if let (Some(number), Some(kind)) = (words.next(), words.next())
                && let Ok(number) = number.parse::<u64>()
            {
                match kind {
                    "passed" => self.passed += number,
                    "failed" => self.failed += number,
                    "ignored" => self.ignored += number,
                    _ => {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(output: &str) -> Results {
        let mut results = Results::default();
        output.lines().for_each(|line| results.read(line));
        results
    }

    #[test]
    fn tally_sums_the_results_of_several_test_programs() {
        let results = read(
            "running 3 tests
             test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.01s
             running 6 tests
             test result: FAILED. 2 passed; 4 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.5s",
        );
        let want = Tally {
            passed: 5,
            failed: 4,
            ignored: 1,
        };
        assert_eq!(results.tally, want);
        assert!(!results.lacks_only_programs());
    }

    const LACKS_NOMAD: &str = "running 2 tests
---- follows_a_cluster stdout ----
Error: cannot run here without nomad: `cargo xtask interop` installs it
failures:
    follows_a_cluster
test result: FAILED. 1 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.5s";

    #[test]
    fn tests_without_their_program_are_counted_by_program() {
        let mut results = read(LACKS_NOMAD);
        assert!(results.lacks_only_programs());
        assert_eq!(
            results.set_aside(),
            BTreeMap::from([("nomad".to_owned(), 1)])
        );
        assert_eq!((results.tally.passed, results.tally.failed), (1, 0));
    }

    #[test]
    fn failure_has_the_name_of_the_test_and_its_cause() {
        let results = read(
            "---- starts stdout ----
             a line of the log
             thread 'starts' (7) panicked at src/lib.rs:1:1:
             no leader
             test result: FAILED. 0 passed; 1 failed",
        );
        let (name, lines) = &results.failures[0];
        assert_eq!(name, "starts");
        assert_eq!(
            lines,
            &[
                "thread 'starts' (7) panicked at src/lib.rs:1:1:",
                "no leader"
            ]
        );
    }

    #[test]
    fn a_test_program_that_crashed_is_no_missing_program() {
        let crashed = format!("{LACKS_NOMAD}\nrunning 2 tests\n");
        assert!(!read(&crashed).lacks_only_programs());
    }
}
