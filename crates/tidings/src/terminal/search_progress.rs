//! Shows the progress of a long search on a terminal.

use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use tidings_client::SearchProgress;

use crate::terminal::progress;

/// A search that takes less time shows no progress.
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

    pub fn show(&mut self, search: SearchProgress) {
        if self.quiet_since.elapsed() < QUIET_TIME || !io::stderr().is_terminal() {
            return;
        }
        let template = "searching the history {bar:30} {percent}%";
        let new_bar = || progress::bar(Some(search.total), template);
        let bar = self.bar.get_or_insert_with(new_bar);
        bar.set_position(search.searched);
    }

    /// Makes room for other output. The bar returns if no further output follows soon.
    pub fn hide(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
        self.quiet_since = Instant::now();
    }
}

/// Waits for a search that reports no progress. If it takes long, a terminal shows the elapsed time.
pub async fn with_spinner<T>(search: impl Future<Output = T>) -> T {
    let mut search = std::pin::pin!(search);
    if let Ok(answer) = tokio::time::timeout(QUIET_TIME, &mut search).await {
        return answer;
    }
    let spinner = progress::bar(None, "searching the history {spinner} {elapsed}");
    spinner.enable_steady_tick(QUIET_TIME / 5);
    let answer = search.await;
    spinner.finish_and_clear();
    answer
}

impl Drop for SearchBar {
    fn drop(&mut self) {
        self.hide();
    }
}
