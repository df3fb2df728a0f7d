use tidings_settings::{GIB, MIB, Section, Setting, Size};

/// `[broker]`: memory for subscribers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerConfig {
    /// Memory for the newest frames.
    pub ring_bytes: usize,
    /// Memory for history that was read from disk, for all subscribers together.
    pub held_bytes: usize,
}

impl Default for BrokerConfig {
    fn default() -> BrokerConfig {
        let broker = tidings_timeline::BrokerConfig::default();
        BrokerConfig {
            ring_bytes: broker.ring_bytes,
            held_bytes: broker.history_buffer_bytes_max,
        }
    }
}

type Field<T, F> = tidings_settings::Field<BrokerConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "broker",
    description: "Memory for subscribers.",
    instances: None,
    settings: &[
        Setting::new(
            "broker.ring_bytes",
            &Field::new(|c| &mut c.ring_bytes, Size(MIB..=64 * GIB)),
            "Memory for the newest frames, shared by all subscribers. A subscriber that falls \
             further behind reads from disk until it has caught up.",
        ),
        Setting::new(
            "broker.held_bytes",
            &Field::new(|c| &mut c.held_bytes, Size(MIB..=64 * GIB)),
            "Memory for history that was read from disk for slow subscribers, for all of them \
             together. Beyond it, each subscriber gets less at a time.",
        ),
    ],
};
