"""Run SQL in ClickHouse or DuckDB, and measure the CPU time of queries.

The argument is a JSON file with `engine`, the statements `setup`, the `queries`, `rounds`, and `seconds`, for which a
round repeats a query. The output is a JSON list. For each query, it has the first column of the result, and for each
round the CPU milliseconds of one execution. Data is in the working directory. The tests of the archive use this
program too.
"""

import json
import sys
import time
from pathlib import Path
from typing import Any, Callable

Execute = Callable[[str], Any]
FirstColumn = Callable[[Any], list[str]]


def clickhouse() -> tuple[Execute, FirstColumn]:
    from chdb.session import Session

    session = Session("clickhouse")
    return (
        lambda sql: session.query(sql, "TabSeparatedRaw").bytes(),
        lambda result: [line.split(b"\t")[0].decode() for line in result.splitlines()],
    )


def duckdb() -> tuple[Execute, FirstColumn]:
    from duckdb import connect

    # JSON and Parquet are built in, so nothing has to be downloaded.
    connection = connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False})
    connection.execute("SET enable_progress_bar = false")
    return lambda sql: connection.execute(sql).fetchall(), lambda result: [str(row[0]) for row in result]


def cpu_ms(execute: Execute, sql: str, seconds: float) -> float:
    started, executions = time.process_time(), 0
    while executions == 0 or time.process_time() - started < seconds:
        execute(sql)
        executions += 1
    return (time.process_time() - started) * 1000 / executions


def main() -> None:
    job = json.loads(Path(sys.argv[1]).read_text())
    execute, first_column = {"ClickHouse": clickhouse, "DuckDB": duckdb}[job["engine"]]()
    for sql in job["setup"]:
        execute(sql)
    results = []
    for sql in job["queries"]:
        # This execution also fills the caches.
        rows = first_column(execute(sql))
        results.append({"rows": rows, "cpu_ms": [cpu_ms(execute, sql, job["seconds"]) for _ in range(job["rounds"])]})
    json.dump(results, sys.stdout)


if __name__ == "__main__":
    main()
