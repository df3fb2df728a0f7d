//! The ways in which the demo's tasks fail, with their last lines.

use crate::demo::day::{Micros, SECOND, time_text};
use crate::incident::LAST_LINE;

/// How a task ends.
#[derive(Debug)]
pub(super) struct Exit {
    pub(super) code: u8,
    pub(super) is_out_of_memory: bool,
    stdout: &'static [&'static str],
    stderr: &'static [&'static str],
}

impl Exit {
    /// What the Docker driver reports.
    pub(super) fn reason(&self) -> String {
        match self.code {
            _ if self.is_out_of_memory => "OOM Killed".to_owned(),
            0 => String::new(),
            code => format!("Docker container exited with non-zero exit code: {code}"),
        }
    }

    /// The `DisplayMessage` of the task's event, escaped for JSON.
    pub(super) fn message(&self) -> String {
        match self.code {
            0 => "Exit Code: 0".to_owned(),
            code => format!(r#"Exit Code: {code}, Exit Message: \"{}\""#, self.reason()),
        }
    }

    /// Standard output and standard error of a task that ended at this time, escaped for JSON.
    pub(super) fn output(&self, ended: Micros) -> [String; 2] {
        [self.stdout, self.stderr].map(|lines| {
            let timed = lines.iter().zip(1..).map(|(line, number)| {
                let second = ended / SECOND - (lines.len() as Micros - number);
                format!("{} {line}", time_text(second * SECOND))
            });
            timed.collect::<Vec<_>>().join(r"\n")
        })
    }
}

pub(super) const SUCCESS: Exit = Exit {
    code: 0,
    is_out_of_memory: false,
    stdout: &[],
    stderr: &[],
};

pub(super) const OUT_OF_MEMORY: Exit = Exit {
    code: 137,
    is_out_of_memory: true,
    stdout: &[],
    stderr: &[
        "INFO  starting checkout",
        "INFO  connected to the database orders",
        "INFO  price cache: loading 1,840,000 products",
        "INFO  price cache: 10% loaded, 71 MiB",
        "INFO  price cache: 20% loaded, 139 MiB",
        "INFO  price cache: 30% loaded, 208 MiB",
        "WARN  garbage collection took 2.8 s and freed 1 MiB",
        LAST_LINE,
    ],
};

/// Failures of services.
pub(super) const CRASHES: [&Exit; 2] = [
    &Exit {
        code: 2,
        is_out_of_memory: false,
        stdout: &["GET /v1/items/88213 200 4ms", "POST /v1/items 201 11ms"],
        stderr: &[
            "panic: runtime error: invalid memory address or nil pointer dereference",
            "main.(*Handler).ServeHTTP /src/handler.go:118",
        ],
    },
    &Exit {
        code: 1,
        is_out_of_memory: false,
        stdout: &[],
        stderr: &[
            "WARN  dial tcp 10.0.4.5:5432: connect: connection refused; attempt 1 of 2",
            "FATAL dial tcp 10.0.4.5:5432: connect: connection refused",
        ],
    },
];

/// Failures of batch jobs.
pub(super) const BATCH_FAILURES: [&Exit; 2] = [
    &Exit {
        code: 1,
        is_out_of_memory: false,
        stdout: &["reading the input", "read 18,204 records"],
        stderr: &["ValueError: record 18205 has 7 fields instead of 8"],
    },
    &Exit {
        code: 3,
        is_out_of_memory: false,
        stdout: &["writing the result"],
        stderr: &["write /alloc/data/result.tmp: no space left on device"],
    },
];
