use tidings_history::IndexConfig;
use tidings_raft::{DiskLimits, HistoryCompression, LogCompression};
use tidings_settings::{Choice, GIB, MIB, Section, Setting, Size, TIB};
use tidings_timeline::Settings;

/// `[store]`: files on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreConfig {
    /// Size at which a history segment is sealed.
    pub segment_bytes: u64,
    /// How much of the history is checked at startup.
    pub verify_on_start: VerifyDepth,
    /// Free disk space below which publishing is rejected.
    pub reserve_bytes: u64,
    /// Size of the log since the last snapshot that triggers a new one.
    pub snapshot_log_bytes: u64,
    /// Whether the log is compressed.
    pub log_compression: LogCompression,
    /// Whether older segments of the history are compressed.
    pub history_compression: HistoryCompression,
    /// Size of the newest part of the history, which stays plain.
    pub plain_history_bytes: u64,
    /// Memory for the indexes that questions about the history use.
    pub index_memory_bytes: u64,
}

/// How much of the history is checked at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerifyDepth {
    /// The newest segment, where a power failure may have left an incomplete write.
    Tail,
    /// Every checksum of every segment.
    All,
}

impl Default for StoreConfig {
    fn default() -> StoreConfig {
        let disk = DiskLimits::default();
        StoreConfig {
            segment_bytes: Settings::default().segment_bytes,
            verify_on_start: VerifyDepth::Tail,
            reserve_bytes: disk.free_reserve,
            snapshot_log_bytes: disk.snapshot_log_bytes,
            log_compression: disk.log_compression,
            history_compression: disk.history_compression,
            plain_history_bytes: disk.plain_history_bytes,
            index_memory_bytes: IndexConfig::MEMORY_BYTES_DEFAULT,
        }
    }
}

type Field<T, F> = tidings_settings::Field<StoreConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "store",
    description: "Files on disk.",
    instances: None,
    settings: &[
        Setting::reloadable(
            "store.segment_bytes",
            &Field::new(|c| &mut c.segment_bytes, Size(MIB..=2 * GIB)),
            "Size before compression at which a segment of the history is sealed and a new one \
             begins. Retention deletes whole segments.",
        ),
        Setting::new(
            "store.verify_on_start",
            &Field::new(
                |c| &mut c.verify_on_start,
                Choice(&[("tail", VerifyDepth::Tail), ("all", VerifyDepth::All)]),
            ),
            "How much of the history is checked at startup. `\"tail\"` checks the newest \
             segment, where a power failure may have left an incomplete write. `\"all\"` checks \
             every checksum, which reads the whole history once.",
        ),
        Setting::new(
            "store.reserve_bytes",
            &Field::new(|c| &mut c.reserve_bytes, Size(16 * MIB..=TIB)),
            "Free disk space to keep in the data directory's file system. If there is less, \
             publishing is rejected with 507, so that accepted events can still be written.",
        ),
        Setting::new(
            "store.snapshot_log_bytes",
            &Field::new(|c| &mut c.snapshot_log_bytes, Size(MIB..=64 * GIB)),
            "Size of the log since the last snapshot at which the server takes a new snapshot \
             and deletes the log before it. If the state is larger, its size counts instead. This \
             also limits how much of the log is replayed at startup. Entries count with their \
             size before compression.",
        ),
        Setting::new(
            "store.log_compression",
            &Field::new(
                |c| &mut c.log_compression,
                Choice(&[
                    ("auto", LogCompression::Auto),
                    ("lz4", LogCompression::Lz4),
                    ("none", LogCompression::None),
                ]),
            ),
            "Whether large entries of the log are compressed, so that a busy server writes less. \
             Compression needs data format 2 or later. `\"auto\"` compresses, \
             except in an existing log of format 1, which earlier versions can then still open. \
             `\"lz4\"` also changes such a log to format 2, permanently. `\"none\"` compresses \
             no further entries.",
        ),
        Setting::new(
            "store.history_compression",
            &Field::new(
                |c| &mut c.history_compression,
                Choice(&[
                    ("auto", HistoryCompression::Auto),
                    ("zstd", HistoryCompression::Zstd),
                    ("none", HistoryCompression::None),
                ]),
            ),
            "Whether this server compresses the older segments of its history in the background. \
             Compression needs data format 3. `\"auto\"` compresses, except in a directory of an \
             earlier format, which earlier versions can then still open. `\"zstd\"` also changes \
             such a directory to format 3, permanently. `\"none\"` compresses no further segments.",
        ),
        Setting::new(
            "store.plain_history_bytes",
            &Field::new(|c| &mut c.plain_history_bytes, Size(0..=1024 * TIB)),
            "Size of the newest part of the history, which stays plain and is the fastest to read. \
             0 compresses every sealed segment. The server takes a snapshot before it compresses \
             frames that the last one does not cover.",
        ),
        Setting::new(
            "store.index_memory_bytes",
            &Field::new(|c| &mut c.index_memory_bytes, Size(MIB..=64 * GIB)),
            "Memory for the indexes that searches and counts use. With too little, they load \
             indexes from disk more often, and are slower.",
        ),
    ],
};
