//! How long a question is measured, and the result.

use std::time::Duration;

use serde::Deserialize;

use crate::median::median;

/// How often a question is asked, after a first time that fills the caches.
#[derive(Clone, Copy, Default)]
pub struct Effort {
    pub rounds: u16,
    /// A round repeats the question until it has taken this long.
    pub cpu_time_min: Duration,
}

/// An answer, and what it cost.
#[derive(Deserialize)]
pub struct Timed {
    /// The index of each event, or the values and the count of each group, separated by spaces.
    pub rows: Vec<String>,
    /// For each round, the CPU time of one answer.
    pub cpu_ms: Vec<f64>,
    /// The CPU time of the answer before the rounds, in the kernel's steps of 10 ms. Only tidings has it.
    #[serde(default)]
    pub first_cpu_ms: f64,
}

impl Timed {
    pub fn median_ms(&self) -> f64 {
        median(self.cpu_ms.iter().copied()).unwrap_or(f64::NAN)
    }

    /// Describes the first difference between two answers. The order of rows does not count.
    pub fn difference(&self, other: &Timed) -> Option<String> {
        let [mut own, mut others] = [self, other].map(|answer| answer.rows.clone());
        own.sort_unstable();
        others.sort_unstable();
        let at = (0..own.len().max(others.len())).find(|at| own.get(*at) != others.get(*at))?;
        Some(format!(
            "{} and {} rows; the first that differ are {:?} and {:?}",
            own.len(),
            others.len(),
            own.get(at),
            others.get(at)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_differ_in_rows_but_not_in_their_order() {
        let answer = |rows: &str| Timed {
            rows: rows.split(' ').map(str::to_owned).collect(),
            cpu_ms: Vec::new(),
            first_cpu_ms: 0.0,
        };
        assert_eq!(answer("1 2").difference(&answer("2 1")), None);
        for other in ["1", "1 3", "1 2 2"] {
            assert!(
                answer("1 2").difference(&answer(other)).is_some(),
                "{other}"
            );
        }
    }
}
