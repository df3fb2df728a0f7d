//! The process itself: its runtime, signals, memory and children.

pub mod exit_code;
pub mod interrupt;
#[cfg(target_os = "linux")]
pub mod orphan_reaper;
#[cfg(target_os = "linux")]
pub mod program_memory;
pub mod runtime;
