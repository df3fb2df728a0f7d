//! Runs the steps of a recipe. Each step streams its output, and the next one runs even if it fails. A summary at the end
//! lists the results.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::child::run_all_lines;
use crate::results::{Results, Tally};
use crate::testing::programs::{self, Limits, TestProgram};

/// The steps done so far.
#[derive(Default)]
pub struct Steps {
    done: Vec<Step>,
    /// Time limit of one command; `None`: no limit.
    limit: Option<Duration>,
    /// Whether the output of a command is printed only after its end, because other steps print meanwhile.
    holds_output: bool,
    /// Tests that did not run, by the program that they lacked.
    missing: BTreeMap<String, u64>,
    /// The command that installs each missing program.
    remedies: BTreeMap<String, String>,
    /// A heading and the cause for each failed test or command, by step.
    failures: BTreeMap<String, Vec<(String, Vec<String>)>>,
}

struct Step {
    name: String,
    elapsed: Duration,
    end: End,
}

enum End {
    Passed(Tally),
    Failed(Tally, String),
    /// Not possible on this machine, and not counted. The text is the way to make it possible.
    NotRun(String),
}

impl Steps {
    /// Steps whose commands are killed, and fail, after `limit`. So the summary names a command that hangs.
    pub fn bounded(limit: Duration) -> Self {
        Self {
            limit: Some(limit),
            ..Self::default()
        }
    }

    /// The same steps, which print the output of a command only after its end.
    pub fn holding_output(mut self) -> Self {
        self.holds_output = true;
        self
    }

    /// Add the results of other steps, for the summary.
    pub fn append(&mut self, other: Steps) {
        self.done.extend(other.done);
        self.remedies.extend(other.remedies);
        self.failures.extend(other.failures);
        for (program, tests) in other.missing {
            *self.missing.entry(program).or_default() += tests;
        }
    }

    /// Name the command that installs a missing program, for the summary.
    pub fn remedy(&mut self, program: &str, command: &str) {
        self.remedies.insert(program.to_owned(), command.to_owned());
    }

    /// Run one command to its end; `true` when it succeeded.
    pub fn run(&mut self, name: &str, command: &mut Command) -> bool {
        let started = Instant::now();
        let mut results = Results::default();
        let end = match self.stream(name, command, &mut results) {
            Ok(()) => End::Passed(results.tally),
            Err(error) => {
                let cause = ("the end of its output:".into(), results.last_lines.into());
                self.failures.insert(name.to_owned(), vec![cause]);
                End::Failed(results.tally, format!("{error:#}"))
            }
        };
        self.close(name, started, end)
    }

    /// Run one command of `cargo test` to its end: to have run no test is a failure.
    ///
    /// Tests that lack a program on this machine are counted apart, and fail only where `CI=true`.
    pub fn test(&mut self, name: &str, command: &mut Command) -> bool {
        let started = Instant::now();
        let mut results = Results::default();
        let run = self.stream(name, command, &mut results);
        self.close_tests(name, started, results, run)
    }

    /// Run test programs, several at once. The output of those that fail is printed whole.
    pub fn test_programs(
        &mut self,
        name: &str,
        programs: impl IntoIterator<Item = TestProgram, IntoIter: Send>,
        limits: Limits,
    ) {
        announce(name, "");
        let started = Instant::now();
        let mut results = Results::default();
        let mut failed = Vec::new();
        programs::run_all(programs.into_iter(), limits, |program| {
            program.output.lines().for_each(|line| results.read(line));
            let seconds = program.elapsed.as_secs_f64();
            match program.end {
                Ok(()) => println!("  ok      {seconds:>7.1} s  {}", program.name),
                Err(error) => {
                    println!("  FAILED  {seconds:>7.1} s  {}: {error:#}", program.name);
                    println!("{}", program.output);
                    failed.push(program.name);
                }
            }
        });
        let run = match failed.as_slice() {
            [] => Ok(()),
            failed => Err(anyhow::anyhow!("{}", failed.join(", "))),
        };
        self.close_tests(name, started, results, run);
    }

    fn close_tests(
        &mut self,
        name: &str,
        started: Instant,
        mut results: Results,
        mut run: Result<()>,
    ) -> bool {
        if run.is_err() && !is_ci() && results.lacks_only_programs() {
            run = Ok(());
            for (program, tests) in results.set_aside() {
                *self.missing.entry(program).or_default() += tests;
            }
        }
        let failures = results.failures.into_iter();
        let failures = failures.map(|(test, cause)| (format!("failed test: {test}"), cause));
        self.failures.insert(name.to_owned(), failures.collect());
        if run.is_ok() && results.tally.passed == 0 {
            run = Err(anyhow::anyhow!("it ran no test"));
        }
        let end = match run {
            Ok(()) => End::Passed(results.tally),
            Err(error) => End::Failed(results.tally, format!("{error:#}")),
        };
        self.close(name, started, end)
    }

    /// Run a function as a step, and return its result if it succeeded.
    pub fn attempt<T>(&mut self, name: &str, step: impl FnOnce() -> Result<T>) -> Option<T> {
        announce(name, "");
        let started = Instant::now();
        let (made, end) = match step() {
            Ok(made) => (Some(made), End::Passed(Tally::default())),
            Err(error) => (None, End::Failed(Tally::default(), format!("{error:#}"))),
        };
        self.close(name, started, end);
        made
    }

    /// Note a step that fails because a step that it needs has failed.
    pub fn fail(&mut self, name: &str, why: &str) {
        let end = End::Failed(Tally::default(), why.to_owned());
        self.close(name, Instant::now(), end);
    }

    /// Note a step that this machine cannot do and that nothing depends on.
    pub fn not_run(&mut self, name: &str, why: &str) {
        self.close(name, Instant::now(), End::NotRun(why.to_owned()));
    }

    /// How many tests the steps so far have skipped because of `#[ignore]`.
    pub fn ignored_tests(&self) -> u64 {
        self.done.iter().map(|step| step.counted().ignored).sum()
    }

    /// Print the summary; the exit code is a failure when a step was.
    ///
    /// The last line is `N passed, N failed`: the tests that the runners counted,
    /// and each step without tests as one.
    pub fn finish(self) -> ExitCode {
        println!("\nsummary");
        let mut sum = Tally::default();
        for step in &self.done {
            println!("{}", step.row());
            for (heading, cause) in self.failures.get(&step.name).into_iter().flatten() {
                println!("    {heading}");
                cause.iter().for_each(|line| println!("      {line}"));
            }
            let counted = step.counted();
            sum.passed += counted.passed;
            sum.failed += counted.failed;
        }
        for (program, tests) in &self.missing {
            let remedy = self.remedies.get(program).map_or("", String::as_str);
            println!("  not run: {tests} tests that need {program}: {remedy}");
        }
        println!("\n{} passed, {} failed", sum.passed, sum.failed);
        if sum.failed == 0 {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        }
    }

    /// Run the command, copy its output, and read test results from it.
    fn stream(&self, name: &str, command: &mut Command, results: &mut Results) -> Result<()> {
        let mut held = String::new();
        let mut copy = |text: &str| {
            if self.holds_output {
                held += text;
            } else {
                // Not written to the stream itself: a test of this must not print results that are none.
                print!("{text}");
                let _ = std::io::stdout().flush();
            }
        };
        copy(&format!("\n==> {name}: {}\n", shown(command)));
        let end = run_all_lines(command, self.limit, |line| {
            copy(line);
            results.read(line);
        });
        print!("{held}");
        end
    }

    fn close(&mut self, name: &str, started: Instant, end: End) -> bool {
        if let End::Failed(_, why) = &end {
            println!("==> {name} FAILED: {why}");
        }
        let passed = matches!(end, End::Passed(_));
        self.done.push(Step {
            name: name.to_owned(),
            elapsed: started.elapsed(),
            end,
        });
        passed
    }
}

// === impl Step ===

impl Step {
    fn row(&self) -> String {
        let seconds = self.elapsed.as_secs_f64();
        let (word, tally, note) = match &self.end {
            End::Passed(tally) => ("ok", *tally, ""),
            End::Failed(tally, why) => ("FAILED", *tally, why.as_str()),
            End::NotRun(why) => ("not run", Tally::default(), why.as_str()),
        };
        let mut row = format!("  {word:<8}{seconds:>7.1} s  {}", self.name);
        if tally != Tally::default() {
            row += &format!(": {} passed, {} failed", tally.passed, tally.failed);
        }
        if tally.ignored > 0 {
            row += &format!(", {} ignored", tally.ignored);
        }
        if !note.is_empty() {
            row += &format!(": {note}");
        }
        row
    }

    fn counted(&self) -> Tally {
        match &self.end {
            End::Passed(tally) => Tally {
                passed: tally.passed.max(1),
                ..*tally
            },
            End::Failed(tally, _) => Tally {
                failed: tally.failed.max(1),
                ..*tally
            },
            End::NotRun(_) => Tally::default(),
        }
    }
}

/// Whether a missing program is a failure.
pub fn is_ci() -> bool {
    std::env::var_os("CI").is_some_and(|value| value == "true")
}

fn announce(name: &str, command: &str) {
    println!(
        "\n==> {name}{}{command}",
        if command.is_empty() { "" } else { ": " }
    );
}

/// The command as a person would type it.
fn shown(command: &Command) -> String {
    let mut words = vec![command.get_program().to_string_lossy().into_owned()];
    words.extend(
        command
            .get_args()
            .map(|word| word.to_string_lossy().into_owned()),
    );
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    #[test]
    fn a_command_of_cargo_test_that_runs_no_test_fails() {
        let mut steps = Steps::default();
        assert!(!steps.test("tests", &mut Command::new("true")));
    }

    #[test]
    fn a_command_that_hangs_is_ended_with_what_it_started() {
        let mut steps = Steps::bounded(Duration::from_millis(200));
        let mut hangs = Command::new("sh");
        hangs.args(["-c", "sleep 600 & sleep 600"]);
        let started = Instant::now();
        assert!(!steps.run("hangs", &mut hangs));
        assert!(started.elapsed() < Duration::from_secs(60));
        assert!(steps.done[0].row().contains("still running after 200ms"));
    }

    #[test]
    fn summary_has_the_last_errors_of_a_failed_command() {
        let mut steps = Steps::default();
        let mut fails = Command::new("sh");
        fails.args(["-c", "seq 20; echo the cause >&2; exit 1"]);
        assert!(!steps.run("fails", &mut fails));
        let (_, lines) = &steps.failures["fails"][0];
        assert_eq!(lines[0], "6");
        assert_eq!(lines[15..], ["the cause"]);
    }

    #[test]
    fn a_step_without_tests_counts_as_one() {
        let mut steps = Steps::default();
        assert!(steps.attempt("works", || Ok(7)) == Some(7));
        assert!(
            steps
                .attempt("breaks", || -> Result<()> { bail!("no") })
                .is_none()
        );
        let counted: Vec<_> = steps.done.iter().map(Step::counted).collect();
        assert_eq!(
            counted[0],
            Tally {
                passed: 1,
                failed: 0,
                ignored: 0
            }
        );
        assert_eq!(
            counted[1],
            Tally {
                passed: 0,
                failed: 1,
                ignored: 0
            }
        );
    }
}
