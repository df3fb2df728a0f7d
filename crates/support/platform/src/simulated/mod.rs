//! The simulated operating system: one thread, a virtual clock, and randomness determined by a seed.
//!
//! All state belongs to the thread that called [`world::begin`]. Several simulations in one process need
//! separate threads, or run one after the other.

mod clock_and_rng;
pub mod disk;
pub mod files;
pub mod net;
pub mod rng;
pub mod world;

pub use parking_lot::{Mutex, MutexGuard};

pub use self::{
    disk::{Disk, Faults},
    rng::Rng,
    world::{begin, end},
};
