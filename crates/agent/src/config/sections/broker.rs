use tidings_settings::{GIB, MIB, Size, section};
use tidings_timeline::BrokerConfig as Broker;

section! {
    /// Memory for subscribers.
    #[section(broker)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct BrokerConfig {
        /// Memory for the newest frames, shared by all subscribers. A subscriber that falls further
        /// behind reads from disk until it has caught up.
        #[setting(Size(MIB..=64 * GIB))]
        ring_bytes: usize = Broker::default().ring_bytes,
        /// Memory for history that was read from disk for slow subscribers, for all of them together. When it is used
        /// up, the server reads smaller portions for each subscriber.
        #[setting(Size(MIB..=64 * GIB))]
        held_bytes: usize = Broker::default().history_buffer_bytes_max,
    }
}
