use std::time::Duration;

use tidings_settings::{Count, MIB, OrOff, Section, Setting, Size, TIB, TimeSpan};
use tidings_timeline::RetentionSettings;

/// `[retention]`: how much history is kept. `None` sets no limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetentionConfig {
    /// Age of the newest frame of a segment.
    pub age: Option<Duration>,
    /// Size of the history on disk.
    pub bytes: Option<u64>,
    /// Number of frames that remain.
    pub frames: Option<u64>,
}

impl Default for RetentionConfig {
    fn default() -> RetentionConfig {
        let RetentionSettings {
            age_s,
            bytes,
            frames,
        } = RetentionSettings::default();
        // Zero means no limit in the settings of the timeline.
        let limit = |number: u64| (number > 0).then_some(number);
        RetentionConfig {
            age: limit(age_s).map(Duration::from_secs),
            bytes: limit(bytes),
            frames: limit(frames),
        }
    }
}

type Field<T, F> = tidings_settings::Field<RetentionConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "retention",
    description: "How much history is kept. Whole segments are deleted, oldest first, as soon as \
                  one of the three settings requires it. The newest segment is never deleted.",
    instances: None,
    settings: &[
        Setting::reloadable(
            "retention.age",
            &Field::new(
                |c| &mut c.age,
                OrOff(TimeSpan(
                    Duration::from_secs(60)..=Duration::from_secs(100 * 365 * 24 * 3600),
                )),
            ),
            "Deletes segments whose newest frame is older than this.",
        ),
        Setting::reloadable(
            "retention.bytes",
            &Field::new(|c| &mut c.bytes, OrOff(Size(MIB..=1024 * TIB))),
            "Deletes the oldest segments while the history is larger than this. Segments count with \
             their size before compression, which is the same on all servers.",
        ),
        Setting::reloadable(
            "retention.frames",
            &Field::new(|c| &mut c.frames, OrOff(Count(1..=1_000_000_000_000))),
            "Deletes the oldest segments as long as at least this many frames remain.",
        ),
    ],
};
