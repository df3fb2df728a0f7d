-- The table for `tidings logs` with to = "clickhouse": see docs/guides/logs.md.
--
-- The columns from job_type on are needed only if `fields` or `meta` selects them. With
-- ?input_format_skip_unknown_fields=1 in the collector's URL, ClickHouse drops fields without a column.
--
-- In a cluster, use ReplicatedReplacingMergeTree. The engine removes repeated lines when it merges parts, and the
-- last setting makes ClickHouse ignore a repeated request among the table's last 1,000 inserts.
--
-- Do not filter lines with a CONSTRAINT: the collector needs up to 25 requests to find each row that violates one.

CREATE TABLE nomad_logs (
    time DateTime64(9, 'UTC') CODEC(Delta, ZSTD),
    message String CODEC(ZSTD),
    cut Bool,
    namespace LowCardinality(String),
    job_name LowCardinality(String),
    group_name LowCardinality(String),
    task_name LowCardinality(String),
    node_name LowCardinality(String),
    alloc_id String,
    stream LowCardinality(String),
    file String,
    file_offset UInt64 CODEC(Delta, ZSTD),
    job_type LowCardinality(String),
    job_version Nullable(UInt64),
    parent_job LowCardinality(String),
    parent_job_name LowCardinality(String),
    datacenter LowCardinality(String),
    node_id LowCardinality(String),
    alloc_name String,
    alloc_index Nullable(UInt32),
    driver LowCardinality(String),
    tags Array(String),
    meta Map(String, String)
)
ENGINE = ReplacingMergeTree
PARTITION BY toDate(time)
ORDER BY (namespace, job_name, time, alloc_id, file, file_offset)
TTL toDateTime(time) + INTERVAL 30 DAY
SETTINGS non_replicated_deduplication_window = 1000;
