//! State shared by all hosts of a simulation: clock, randomness, network and disks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::path::{Component, Path};
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::JoinHandle;
pub use tokio::time::Instant;
use ulid::Ulid;

use super::clock_and_rng::{self, HAS_BEGUN, with_rng};
pub use super::clock_and_rng::{elapsed, fork, since_epoch};
use super::disk::Disk;
use super::net::Net;
use super::rng::Rng;

/// Maximum simulated duration of blocking work.
const WORK_MICROS_MAX: u64 = 1_500;

/// Stands in for the real `BusyPoll`, without polling: simulated processors do not sleep.
#[derive(Clone, Copy, Debug, Default)]
pub struct BusyPoll;

impl BusyPoll {
    /// Waits for the future.
    pub async fn wait<F: Future>(&mut self, awaited: F) -> F::Output {
        awaited.await
    }
}

/// Stands in for the real `DedicatedRuntime`: a simulation has a single thread.
#[derive(Debug)]
pub struct DedicatedRuntime;

impl DedicatedRuntime {
    /// Returns a handle; starts no thread.
    #[must_use]
    pub fn start(_: &str) -> DedicatedRuntime {
        DedicatedRuntime
    }

    /// Runs a future on the runtime of the simulation.
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        tokio::spawn(future)
    }
}

/// The mounted disks, by the first component of their paths.
type Disks = BTreeMap<String, Arc<Disk>>;

thread_local! {
    static DISKS: RefCell<Option<Disks>> = const { RefCell::new(None) };
}

fn with_disks<T>(work: impl FnOnce(&mut Disks) -> T) -> T {
    DISKS.with_borrow_mut(|disks| work(disks.as_mut().expect(HAS_BEGUN)))
}

/// Starts a simulation on this thread, which must run a tokio runtime with a paused clock.
pub fn begin(seed: u64) {
    clock_and_rng::begin(seed);
    super::net::set_current(Some(Net::new(fork("net"))));
    DISKS.set(Some(Disks::new()));
}

/// Ends the simulation of this thread and drops its disks.
pub fn end() {
    clock_and_rng::end();
    super::net::set_current(None);
    DISKS.take();
}

/// The simulated network.
#[must_use]
pub fn net() -> Arc<Net> {
    super::net::current()
}

/// A random number.
#[must_use]
pub fn random() -> u64 {
    with_rng(Rng::next_u64)
}

/// A new unique ID, made of the simulated time and randomness.
#[must_use]
pub fn ulid() -> Ulid {
    let randomness = u128::from(random()) << 64 | u128::from(random());
    Ulid::from_parts(since_epoch().as_millis() as u64, randomness)
}

/// The ID of this process: the same for all hosts.
#[must_use]
pub fn process_id() -> u32 {
    1
}

/// Runs blocking work in a task, after a random delay.
pub fn spawn_blocking<F, T>(work: F) -> JoinHandle<T>
where
    F: FnOnce() -> T + Send + 'static,
    T: Send + 'static,
{
    let pause = Duration::from_micros(with_rng(|rng| rng.within(0..WORK_MICROS_MAX)));
    tokio::spawn(async move {
        tokio::time::sleep(pause).await;
        work()
    })
}

/// Same as [`spawn_blocking`]: there is only one runtime.
pub fn spawn_blocking_on<F, T>(_: &Handle, work: F) -> JoinHandle<T>
where
    F: FnOnce() -> T + Send + 'static,
    T: Send + 'static,
{
    spawn_blocking(work)
}

/// Runs a future that sometimes blocks on the disk.
pub fn spawn_blocking_future<F>(home: &Handle, future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    home.spawn(future)
}

/// Runs a function after a delay.
pub fn run_after(pause: Duration, work: impl FnOnce() + Send + 'static) {
    tokio::spawn(async move {
        tokio::time::sleep(pause).await;
        work();
    });
}

/// Mounts a disk at `/name`.
pub fn mount(name: &str, disk: &Arc<Disk>) {
    with_disks(|disks| disks.insert(name.to_owned(), disk.clone()));
}

/// Unmounts a disk. Open files remain usable.
pub fn unmount(name: &str) -> Option<Arc<Disk>> {
    with_disks(|disks| disks.remove(name))
}

/// The disk that contains a path.
pub(super) fn disk_of(path: &Path) -> io::Result<Arc<Disk>> {
    let name = path.components().find_map(|part| match part {
        Component::Normal(name) => name.to_str(),
        _ => None,
    });
    let disk = name.and_then(|name| with_disks(|disks| disks.get(name).cloned()));
    disk.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
}

/// Picks the duration of a flush on the disk that contains a path.
#[must_use]
pub fn flush_pause(path: &Path) -> Duration {
    disk_of(path).map_or(Duration::ZERO, |disk| disk.flush_pause())
}

/// Sleeps for the duration of a flush on the disk that contains a path.
pub async fn simulated_flush_delay(path: &Path) {
    tokio::time::sleep(flush_pause(path)).await;
}
