use tidings_settings::{MIB, Size, TIB, section};

section! {
    /// Events that a relay stores on disk until a server has accepted them.
    #[section(spool)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct SpoolConfig {
        /// Disk space for the events. When it is full, the relay rejects new events with 507 and keeps the stored ones.
        /// Servers and relays have a separate spool of this size for deliveries to inboxes.
        #[setting(Size(MIB..=64 * TIB))]
        bytes_max: u64 = super::relay::defaults().spool_bytes_max,
    }
}
