//! Progress bars on standard error. They are hidden if that is not a terminal.

use std::io::{self, IsTerminal as _};

use indicatif::{ProgressBar, ProgressStyle};

/// A bar with a template of indicatif, or a spinner if the length is unknown.
pub fn bar(length: Option<u64>, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template);
    let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
    match length {
        _ if !io::stderr().is_terminal() => ProgressBar::hidden(),
        Some(length) => ProgressBar::new(length).with_style(style),
        None => ProgressBar::new_spinner().with_style(style),
    }
}

/// The progress and the speed of a transfer.
pub fn bytes(total: Option<u64>) -> ProgressBar {
    match total {
        Some(_) => bar(total, "{bar:30} {bytes}/{total_bytes} {bytes_per_sec}"),
        None => bar(None, "{spinner} {bytes} {bytes_per_sec}"),
    }
}

pub fn frames(total: u64) -> ProgressBar {
    bar(Some(total), "{bar:30} {pos}/{len} frames")
}
