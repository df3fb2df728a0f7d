use tidings_history::IndexConfig;
use tidings_raft::{DiskLimits, HistoryCompression, LogCompression, VerifyHistory};
use tidings_settings::{Choice, GIB, MIB, Size, TIB, section};
use tidings_timeline::Settings;

section! {
    /// Files on disk.
    #[section(store)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct StoreConfig {
        /// Size before compression at which a segment of the history is sealed and a new one
        /// begins. Retention deletes whole segments.
        #[setting(Size(MIB..=2 * GIB), reloadable)]
        segment_bytes: u64 = Settings::default().segment_bytes,
        /// How much of the history is checked at startup. `"tail"` checks the newest segment, where
        /// a power failure may have left an incomplete write. `"all"` checks every checksum, which
        /// reads the whole history once.
        #[setting(Choice(&[("tail", VerifyHistory::Tail), ("all", VerifyHistory::All)]))]
        verify_on_start: VerifyHistory = VerifyHistory::Tail,
        /// Free disk space to keep in the data directory's file system. If there is less,
        /// publishing is rejected with 507, so that accepted events can still be written.
        #[setting(Size(16 * MIB..=TIB))]
        reserve_bytes: u64 = DiskLimits::default().free_reserve,
        /// When the Raft log has grown by this size since the last snapshot, the server takes a new snapshot and
        /// deletes the log before it. If the state is larger than this, the server waits until the log has grown by the
        /// size of the state. This also limits how much of the log is replayed at startup. Entries count with their
        /// size before compression.
        #[setting(Size(MIB..=64 * GIB))]
        snapshot_log_bytes: u64 = DiskLimits::default().snapshot_log_bytes,
        /// Whether large entries of the log are compressed, so that a busy server writes less.
        /// Compression needs data format 2 or later. `"auto"` compresses, except in an existing log
        /// of format 1, which earlier versions can then still open. `"lz4"` also changes such a log
        /// to format 2, permanently. `"none"` compresses no further entries.
        #[setting(LOG_COMPRESSIONS)]
        log_compression: LogCompression = DiskLimits::default().log_compression,
        /// Whether this server compresses the older segments of its history in the background.
        /// Compression needs data format 3. `"auto"` compresses, except in a directory of an
        /// earlier format, which earlier versions can then still open. `"zstd"` also changes such a
        /// directory to format 3, permanently. `"none"` compresses no further segments.
        #[setting(HISTORY_COMPRESSIONS)]
        history_compression: HistoryCompression = DiskLimits::default().history_compression,
        /// Size of the newest part of the history, which stays uncompressed and is the fastest to read. With 0, the
        /// server compresses every sealed segment. Before it compresses frames that are newer than its last snapshot,
        /// it takes a new snapshot.
        #[setting(Size(0..=1024 * TIB))]
        plain_history_bytes: u64 = DiskLimits::default().plain_history_bytes,
        /// Memory for the indexes that searches and counts use. With too little, they load indexes
        /// from disk more often, and are slower.
        #[setting(Size(MIB..=64 * GIB))]
        index_memory_bytes: u64 = IndexConfig::MEMORY_BYTES_DEFAULT,
    }
}

const LOG_COMPRESSIONS: Choice<LogCompression> = Choice(&[
    ("auto", LogCompression::Auto),
    ("lz4", LogCompression::Lz4),
    ("none", LogCompression::None),
]);

const HISTORY_COMPRESSIONS: Choice<HistoryCompression> = Choice(&[
    ("auto", HistoryCompression::Auto),
    ("zstd", HistoryCompression::Zstd),
    ("none", HistoryCompression::None),
]);
