//! The clock and the randomness of this thread's simulation.

use std::cell::RefCell;
use std::time::Duration;

use tokio::time::Instant;

use super::rng::Rng;

/// Time at the start of a simulation, since the Unix epoch: in the year 2027.
const BEGINNING: Duration = Duration::from_secs(1_800_000_000);
/// What all users of a simulation's state expect.
pub(super) const HAS_BEGUN: &str = "a simulation has begun on this thread";

struct State {
    rng: Rng,
    begun: Instant,
}

thread_local! {
    static STATE: RefCell<Option<State>> = const { RefCell::new(None) };
}

fn with<T>(work: impl FnOnce(&mut State) -> T) -> T {
    STATE.with_borrow_mut(|state| work(state.as_mut().expect(HAS_BEGUN)))
}

pub(super) fn begin(seed: u64) {
    STATE.set(Some(State {
        rng: Rng::new(seed),
        begun: Instant::now(),
    }));
}

pub(super) fn end() {
    STATE.set(None);
}

pub(super) fn with_rng<T>(work: impl FnOnce(&mut Rng) -> T) -> T {
    with(|state| work(&mut state.rng))
}

/// Simulated time since the start.
#[must_use]
pub fn elapsed() -> Duration {
    with(|state| state.begun.elapsed())
}

/// The simulated time since the Unix epoch.
#[must_use]
pub fn since_epoch() -> Duration {
    BEGINNING + elapsed()
}

/// Creates an independent random number generator for this name.
#[must_use]
pub fn fork(name: &str) -> Rng {
    with_rng(|rng| rng.fork(name))
}
