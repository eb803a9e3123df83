"""Queries by `levada sql`, in a Flink on this machine: what they count is what the streams hold."""

import json
import os
import signal
from collections import Counter
from pathlib import Path

from conftest import START_S
from streams import BEGIN_MS, close_windows, come, make, put
from support.programs import eventually
from support.rust_library import aggregate

TRUCKS = 12
COUNT = """\
INSERT INTO truck-counts
SELECT truck, window_start, COUNT(*) AS positions
FROM TABLE(TUMBLE(TABLE truck-positions, DESCRIPTOR(rowtime), INTERVAL '10' SECOND))
GROUP BY truck, window_start, window_end;
"""


def positions(first: int, last: int) -> list[dict]:
    """One each 50 ms: 200 in a window."""
    return [
        {"truck": f"truck-{n % TRUCKS}", "time": BEGIN_MS + 50 * n, "at": {"lat": n / 7}} for n in range(first, last)
    ]


def test_each_record_is_counted_once_though_the_query_is_ended(sql, kinesis, tmp_path):
    make(kinesis, "truck-positions", 4)
    (tmp_path / "count.sql").write_text(COUNT)
    put(kinesis, "truck-positions", positions(0, 20_000))
    command = ["count.sql", "--create", "--state", "state"]
    query = sql(*command)
    # A shard's last window is open.
    come(kinesis, "truck-counts", 90 * TRUCKS, START_S)
    query.interrupt()

    put(kinesis, "truck-positions", positions(20_000, 30_000))
    close_windows(kinesis, "truck-positions", {"truck": "-", "time": BEGIN_MS + 10**9})
    query = sql(*command)
    counted = come(kinesis, "truck-counts", 150 * TRUCKS, START_S)
    query.interrupt()
    sent = Counter((row["truck"], (row["time"] - BEGIN_MS) // 10_000) for row in positions(0, 30_000))
    assert len(counted) == len(sent)
    assert Counter(row["positions"] for row in counted) == Counter(sent.values())
    assert sum(row["positions"] for row in counted) == 30_000


def test_rows_are_lines_and_what_is_no_json_is_counted(sql, kinesis):
    make(kinesis, "truck-positions", 1)
    put(kinesis, "truck-positions", positions(0, 3))
    kinesis.put_record(StreamName="truck-positions", Data=b"broken", PartitionKey="-")
    put(kinesis, "truck-positions", positions(3, 4))
    query = sql("-e", "SELECT truck, `at`.lat AS lat, rowtime FROM truck-positions LIMIT 4")
    query.shows('{"truck":"truck-3","lat":0.42857142857142855,"rowtime":"2023-11-14T22:13:20.15Z"}\n')
    query.shows("truck-positions: skipped 1 records that were not JSON objects")


def test_records_that_a_producer_packed_into_one_are_rows(sql, kinesis):
    make(kinesis, "truck-positions", 1)
    packed = [(row["truck"], json.dumps(row).encode(), None) for row in positions(0, 4)]
    kinesis.put_record(StreamName="truck-positions", Data=aggregate(packed), PartitionKey="-")
    query = sql("-e", "SELECT truck, rowtime FROM truck-positions LIMIT 4")
    query.shows('{"truck":"truck-3","rowtime":"2023-11-14T22:13:20.15Z"}\n')
    assert "truck-positions: 3 columns inferred from 4 records" in query.log()


def test_a_wide_stream_is_told_as_soon_as_a_narrow_one(sql, kinesis):
    make(kinesis, "truck-positions", 24)
    put(kinesis, "truck-positions", ({**row, "truck": str(n)} for n, row in enumerate(positions(0, 4_000))))
    close_windows(kinesis, "truck-positions", {"truck": "-", "time": BEGIN_MS + 10**9})
    counts = COUNT.split("\n", 1)[1].replace("truck, window_start,", "window_start,").replace("BY truck,", "BY")
    query = sql("-e", counts)
    for second in range(20, 220, 10):
        start = f"2023-11-14T22:{13 + second // 60}:{second % 60:02}"
        query.shows(f'{{"window_start":"{start}","positions":200}}\n')
    query.interrupt()


def test_mistakes_are_told_with_their_place(sql, kinesis, tmp_path):
    make(kinesis, "truck-positions", 1)
    put(kinesis, "truck-positions", positions(0, 3))
    (tmp_path / "wrong.sql").write_text("-- trucks\nSELECT truck,\n  sped FROM truck-positions")
    query = sql("wrong.sql")
    query.shows("levada: wrong.sql:3:3: Column 'sped' not found in any table\n")
    assert "\tat org.apache" not in query.log()


def test_a_fraction_is_kept_or_stops_the_query(sql, kinesis):
    make(kinesis, "sales", 1)
    put(kinesis, "sales", [{"truck": "a", "n": n, "price": 10 if n < 100 else 9.99} for n in range(101)])
    query = sql("-e", "SELECT n, price FROM sales WHERE n >= 100")
    query.shows('{"n":100,')
    assert '{"n":100,"price":9.99}' in query.log()
    put(kinesis, "sales", [{"truck": "a", "n": 101.5, "price": 1}])
    query.shows('levada: sales: the value 101.5 of "n" does not fit the inferred type BIGINT')
    assert query.process.wait(START_S) == 1


def test_a_window_waits_for_stragglers_and_later_records_are_counted(sql, kinesis, tmp_path):
    def sell(*sales: tuple[int, float]) -> None:
        put(kinesis, "sales", [{"truck": "a", "time": BEGIN_MS + 1_000 * at, "price": price} for at, price in sales])

    make(kinesis, "sales", 1)
    sell((-15, 0.25), (0, 10), (1, 10), (2, 10), (3, 9.5), (12, 1))
    windows = "TABLE(TUMBLE(TABLE sales, DESCRIPTOR(rowtime), INTERVAL '10' SECOND))"
    query = sql("-e", f"SELECT COUNT(*) AS n, SUM(price) AS total FROM {windows} GROUP BY window_start, window_end")
    query.shows('{"n":1,"total":0.25}')
    sell((9, 10), (21, 1))
    query.shows('{"n":5,"total":49.5}')
    sell((8, 10))
    query.shows("sales: so far, 1 late records were up to 13 s behind")

    # A crash of the JVM leaves no report in the working directory.
    tasks = Path(f"/proc/{query.process.pid}/task").iterdir()
    [java] = [int(child) for task in tasks for child in (task / "children").read_text().split()]
    os.kill(java, signal.SIGSEGV)
    eventually(lambda: query.process.poll() is not None, START_S)
    assert "warning: sales: 1 late records" in query.log() and not list(tmp_path.glob("hs_err*"))
