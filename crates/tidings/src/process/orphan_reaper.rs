//! Reaps orphans when this program is process 1, as in a container without an init process.
//!
//! The kernel makes orphans children of the main thread of process 1. So the program runs on another thread, and the
//! main thread waits for its own children only. Processes that the program starts are children of other threads, and
//! keep their exit status for the code that waits for them.
//!
//! **Invariant:** a thread that starts a process outlives it, or no longer needs its exit status. When a thread ends,
//! its children move to the main thread.

use std::process::ExitCode;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use rustix::process::{WaitOptions, wait};

/// How long an orphan can stay a zombie.
const REAP_INTERVAL: Duration = Duration::from_secs(1);
/// The usual stack size of a main thread.
const STACK_BYTES: usize = 8 << 20;
/// `__WNOTHREAD` of wait(2): leave out the children of other threads.
const OWN_THREAD_ONLY: WaitOptions = WaitOptions::from_bits_retain(0x2000_0000);

/// Runs `program`, and reaps orphans until it ends. Must be called on the main thread.
pub fn run(program: fn() -> ExitCode) -> anyhow::Result<ExitCode> {
    let (is_running, ended) = mpsc::channel::<()>();
    let thread = thread::Builder::new()
        .name("program".to_owned())
        .stack_size(STACK_BYTES)
        .spawn(move || {
            let _is_running = is_running;
            program()
        })
        .context("cannot start a thread")?;
    while ended.recv_timeout(REAP_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG | OWN_THREAD_ONLY) {}
    }
    Ok(thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
}
