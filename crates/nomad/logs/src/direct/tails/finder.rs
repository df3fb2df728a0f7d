use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::log_tails::{LogTails, ShippedTask};
use crate::new_files::NewFiles;

/// Interval at which the lengths of the files are observed. This is the precision of the times of lines.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(100);
/// Interval of the search in all directories. On Linux, a new file is also opened at once.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);
/// Shortest time between two searches for new files, so that a task that creates files without pause gets little CPU.
const NEW_FILES_DELAY: Duration = Duration::from_millis(2);
/// Interval at which the growth of files is saved while no lines are sent.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);
/// Interval at which the state of deleted files is removed that are not collected.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(60);

/// Starts a thread that opens new log files and observes their growth, until the tails are closed. It never waits for the
/// target, because Nomad deletes old files meanwhile. It notifies `grown` of new lines.
pub(crate) fn start_finder(
    tails: Arc<Mutex<LogTails>>,
    mut tasks: watch::Receiver<Vec<ShippedTask>>,
    grown: Arc<Notify>,
) {
    tasks.mark_changed();
    thread::spawn(move || {
        let mut new_files = NewFiles::new();
        let now = Instant::now();
        let (mut search_at, mut observe_at, mut save_at) = (now, now, now);
        let mut clean_up_at = now + CLEANUP_INTERVAL;
        loop {
            let created = new_files.take();
            let mut tails = tails.lock();
            if tails.is_closed {
                return;
            }
            let now = Instant::now();
            // A closed channel may still have a last change.
            let latest = tasks.borrow_and_update();
            if latest.has_changed() {
                tails.set_tasks(&latest);
                search_at = now;
            }
            drop(latest);
            let mut has_grown = false;
            if search_at <= now || (observe_at <= now && tails.needs_search()) {
                new_files.watch(tails.dirs());
                has_grown = tails.search_all();
                search_at = Instant::now() + SEARCH_INTERVAL;
                observe_at = now + OBSERVE_INTERVAL;
            } else {
                let dirs: BTreeSet<_> = created.iter().filter_map(|it| it.parent()).collect();
                for dir in dirs {
                    has_grown |= tails.search(dir);
                }
            }
            if observe_at <= now {
                has_grown |= tails.observe_all();
                observe_at = now + OBSERVE_INTERVAL;
            }
            if clean_up_at <= now {
                tails.clean_up();
                clean_up_at = now + CLEANUP_INTERVAL;
            }
            if save_at <= now {
                tails.save_growth();
                save_at = now + SAVE_INTERVAL;
            }
            drop(tails);
            if has_grown {
                grown.notify_one();
            }
            thread::sleep(NEW_FILES_DELAY);
            new_files.wait(observe_at.saturating_duration_since(Instant::now()));
        }
    });
}
