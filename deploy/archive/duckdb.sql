-- A view for DuckDB with one row for each archived event: see docs/operating/archive-queries.md. Replace the path with that of your
-- archive and timeline. For s3:// paths, DuckDB needs its extension httpfs, which the tests do not cover.
-- maximum_object_size must exceed the setting limits.transaction_bytes.
--
-- DuckDB's JSON functions rewrite numbers and escapes. So the view cuts the text of each line, and uses them only to
-- find where events begin.
CREATE VIEW events AS
WITH frames AS (
  SELECT first_date, last_date, string_split(json, '{"Index":') AS parts,
    json_extract(array_to_string(['{"Part":' || i || ',"Index":' || part FOR part, i IN parts IF i > 1], ''),
      '$.Events[*].Part')::INT[] AS starts
  FROM read_ndjson_objects('/mnt/archive/TIMELINE/events/*/*/*.ndjson.zst',
    hive_partitioning = true, maximum_object_size = 33_554_432)
), lines AS (
  SELECT first_date, last_date, unnest(string_split(array_to_string(
    [if(i IN starts, chr(10), '') || '{"Index":' || part FOR part, i IN parts], '')[:-2], chr(10))[2:]) AS line
  FROM frames
)
SELECT unnest(from_json(split_part(line, ',"Payload":', 1) || '}', '{"Index": "UBIGINT", "Topic": "TEXT",
    "Type": "TEXT", "Key": "TEXT", "Namespace": "TEXT", "FilterKeys": "TEXT[]", "Id": "TEXT",
    "Time": "TIMESTAMP", "Node": "TEXT", "Source": "TEXT", "Publisher": "TEXT"}')),
  line[strpos(line, ',"Payload":') + 11 : -3] AS Payload, first_date, last_date
FROM lines;
