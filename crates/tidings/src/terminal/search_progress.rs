//! Shows the progress of a long question on a terminal.

use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use tidings_client::SearchProgress;

/// A question that takes less time shows no progress.
const QUIET_TIME: Duration = Duration::from_millis(500);

/// A bar on standard error. It disappears when this is dropped.
pub struct SearchBar {
    bar: Option<ProgressBar>,
    quiet_since: Instant,
}

impl SearchBar {
    pub fn new() -> SearchBar {
        SearchBar {
            bar: None,
            quiet_since: Instant::now(),
        }
    }

    pub fn show(&mut self, progress: SearchProgress) {
        if self.quiet_since.elapsed() < QUIET_TIME || !io::stderr().is_terminal() {
            return;
        }
        let bar = self.bar.get_or_insert_with(|| {
            let style = ProgressStyle::with_template("searching the history {bar:30} {percent}%");
            ProgressBar::new(progress.total)
                .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        });
        bar.set_position(progress.searched);
    }

    /// Makes room for other output. The bar returns if no further output follows soon.
    pub fn hide(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
        self.quiet_since = Instant::now();
    }
}

/// Waits for a question that reports no progress. If it is long, a terminal shows for how long it has run.
pub async fn with_spinner<T>(question: impl Future<Output = T>) -> T {
    let mut question = std::pin::pin!(question);
    if let Ok(answer) = tokio::time::timeout(QUIET_TIME, &mut question).await {
        return answer;
    }
    let style = ProgressStyle::with_template("searching the history {spinner} {elapsed}");
    let spinner = ProgressBar::new_spinner()
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    spinner.enable_steady_tick(QUIET_TIME / 5);
    let answer = question.await;
    spinner.finish_and_clear();
    answer
}

impl Drop for SearchBar {
    fn drop(&mut self) {
        self.hide();
    }
}
