-- A view for `clickhouse local` or chDB with one row for each archived event: see docs/operating/archive-queries.md. Replace the path
-- with that of your archive and timeline.
CREATE VIEW events AS
SELECT e.Index AS Index, e.Topic AS Topic, e.Type AS Type, e.Key AS Key, e.Namespace AS Namespace,
  e.FilterKeys AS FilterKeys, e.Id AS Id, e.Time AS Time, e.Node AS Node, e.Source AS Source,
  e.Publisher AS Publisher, ifNull(e.Payload, 'null') AS Payload, first_date, last_date
FROM file('/mnt/archive/TIMELINE/events/*/*/*.ndjson.zst',
  JSONEachRow, $$Events Array(Tuple(
    Index UInt64, Topic String, Type String, Key String, Namespace String, FilterKeys Array(String), Id String,
    Time DateTime64(6, 'UTC'), Node String, Source String, Publisher Nullable(String), Payload Nullable(String)))$$)
ARRAY JOIN Events AS e
SETTINGS use_hive_partitioning = 1, date_time_input_format = 'best_effort';
