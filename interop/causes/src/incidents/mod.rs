//! Replays a story through the tracker of incidents, and compares the incidents with what really failed.

mod details;
mod score;
mod tracking;
mod verdict;

pub use details::describe;
pub use score::Report;
#[cfg(test)]
pub use tracking::Leader;
pub use tracking::{SECOND, Tracked, Version, track};
pub use verdict::Verdict;
