//! Invents incidents with known causes. A seed determines the application, the noise, the times and the alert.
//!
//! The incidents consist of what other systems send, before tidings has read it. This crate knows nothing of how
//! tidings ranks causes.

mod alertmanager;
mod incident;
mod kubernetes;
mod ledger;
mod nomad;
mod story;

pub use incident::{Fault, Incident, Input, Message, Micros, Outage, Standing};
pub use story::{Scale, Story};

/// Every kind of fault.
pub fn catalogue() -> Vec<Fault> {
    [kubernetes::faults(), nomad::faults()].concat()
}

/// Every kind of story about grouping, and the days of noise.
pub fn stories() -> Vec<Story> {
    [kubernetes::stories(), nomad::stories()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A day without these would meet its goal for the wrong reason.
    #[test]
    #[ignore = "not quick"]
    fn days_of_noise_have_failures_that_heal() {
        let kubernetes = [
            "deadlock detected",
            "OOMKilled",
            "Readiness probe failed",
            "Watchdog",
            "ToBeDeletedByClusterAutoscaler",
        ];
        let nomad = [
            "deadlock detected",
            "Restart within policy",
            "the card was declined",
            "Watchdog",
            "Node heartbeat missed",
        ];
        let days: Vec<Story> = stories().into_iter().filter(|it| it.is_noise).collect();
        assert_eq!(days.len(), 2);
        for (story, signs) in days.iter().zip([kubernetes, nomad]) {
            let day = (story.invent)(0, Scale::Brief);
            assert!(day.messages.is_sorted_by_key(|it| it.time));
            assert!(day.outages.iter().all(|it| it.due.is_none()));
            let text = format!("{:?}", day.messages);
            for sign in signs {
                assert!(text.contains(sign), "no {sign} in {}", story.source);
            }
        }
    }
}
