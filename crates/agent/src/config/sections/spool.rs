use std::path::PathBuf;

use tidings_settings::{MIB, Section, Setting, Size, TIB};

/// `[spool]`: events that a relay stores until a server has accepted them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpoolConfig {
    /// Disk space for the events.
    pub bytes_max: u64,
}

impl Default for SpoolConfig {
    fn default() -> SpoolConfig {
        SpoolConfig {
            bytes_max: tidings_relay::RelayConfig::new(PathBuf::new()).spool_bytes_max,
        }
    }
}

type Field<T, F> = tidings_settings::Field<SpoolConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "spool",
    description: "Events that a relay stores on disk until a server has accepted them.",
    instances: None,
    settings: &[Setting::new(
        "spool.bytes_max",
        &Field::new(|c| &mut c.bytes_max, Size(MIB..=64 * TIB)),
        "Disk space for the events. When it is full, the relay rejects new events with 507 and \
         keeps the stored ones. Deliveries to inboxes have a spool of the same size, also on \
         servers.",
    )],
};
