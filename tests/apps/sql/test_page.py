"""docs/guides/sql.md, as it is written."""

import contextlib
import json
import os
import signal
import subprocess
import sys

import pytest
from conftest import START_S
from page import blocks
from streams import BEGIN_MS, close_windows, come, make, put
from support.nodes import binary

SPEEDS = [(truck, second, 50 + 10 * truck + second % 3) for second in range(30) for truck in range(5)]


@pytest.fixture
def shell(node, environment, tmp_path):
    """Runs a script in a directory of its own. What it leaves in the background ends with the test."""
    running = []

    def shell(script: str) -> None:
        script = script.replace("http://127.0.0.1:4566", node.endpoint)
        log = open(tmp_path / "shell.log", "ab")
        words = ["bash", "-euc", 'levada() { "$LEVADA" "$@"; }\n' + script]
        known = environment | {"LEVADA": str(binary())}
        running.append(subprocess.Popen(words, cwd=tmp_path, env=known, stdout=log, stderr=log, start_new_session=True))
        assert running[-1].wait(600) == 0, (tmp_path / "shell.log").read_text()

    yield shell
    for process in running:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


def test_trucks_that_stand_still(shell, sql, node, flink, tmp_path):
    section = "Example: find stationary trucks"
    (program,), (query,), (commands,) = blocks("python", section), blocks("sql", section), blocks("sh", section)
    (tmp_path / "trucks.py").write_text(program.replace("http://127.0.0.1:4566", node.endpoint))
    (tmp_path / "standing.sql").write_text(query)
    *before, last = commands.strip().splitlines()
    # Flink is there already, and goes nowhere else.
    script = "\n".join(before).replace("mvn ", f"mvn -o -Dflink.directory={flink} ").replace("python3", sys.executable)
    shell(script)
    assert last == "levada sql standing.sql"
    standing = sql("standing.sql")
    standing.shows('"truck":"truck-1"')
    standing.shows('"truck":"truck-0"')
    rows = [json.loads(line) for line in standing.log().splitlines() if line.startswith("{")]
    assert {row["truck"] for row in rows} == {"truck-0", "truck-1"}
    standing.interrupt()


def test_queries_of_the_old_dialect(sql, kinesis, tmp_path):
    """All of them in one Flink: what a query would show goes into a stream."""
    make(kinesis, "truck-speeds", 2)
    rows = [{"truck": f"truck-{truck}", "time": BEGIN_MS + 1_000 * at, "speed": speed} for truck, at, speed in SPEEDS]
    rows.append({"truck": "truck-0", "time": BEGIN_MS + 29_500, "speed": 130})
    put(kinesis, "truck-speeds", rows)
    close_windows(kinesis, "truck-speeds", {"truck": "-", "time": BEGIN_MS + 10**9, "speed": 0})
    pump, windows, top, far = blocks("sql", "Queries written for Kinesis Data Analytics")
    names = ["windows", "top", "far"]
    queries = [pump, *(f"INSERT INTO {name}\n{query}" for name, query in zip(names, (windows, top, far), strict=True))]
    (tmp_path / "old.sql").write_text("\n".join(queries))
    query = sql("old.sql", "--create")
    speeds = sorted(row["speed"] for row in rows if row["speed"] > 80)
    assert sorted(row["speed"] for row in come(kinesis, "fast-trucks", len(speeds), START_S)) == speeds
    windows = {(row["truck"], row["window_start"][-2:]): row for row in come(kinesis, "windows", 15, START_S)}
    assert windows["truck-2", "20"] == {
        "truck": "truck-2", "window_start": "2023-11-14T22:13:20", "average": 70, "fastest": 72
    }  # fmt: skip
    best = [(row["window_start"][-2:], row["place"], row["truck"]) for row in come(kinesis, "top", 9, START_S)]
    assert sorted(best)[:3] == [("20", 1, "truck-4"), ("20", 2, "truck-3"), ("20", 3, "truck-2")]
    (odd,) = come(kinesis, "far", 1, START_S)
    assert (odd["truck"], odd["speed"]) == ("truck-0", 130)
    query.interrupt()


def test_reference_data_from_a_file(sql, kinesis, tmp_path):
    make(kinesis, "truck-positions", 1)
    put(kinesis, "truck-positions", [{"truck": f"truck-{n}", "lat": 47.0, "lon": 8.5} for n in range(3)])
    (tmp_path / "drivers.csv").write_text("truck,driver\ntruck-1,Ann\ntruck-2,Bo\n")
    joined, _ = blocks("sql", "Join reference data")
    (tmp_path / "drivers.sql").write_text(joined)
    query = sql("drivers.sql")
    query.shows('{"truck":"truck-1","driver":"Ann","lat":47.0,"lon":8.5}')
    query.shows('{"truck":"truck-2","driver":"Bo","lat":47.0,"lon":8.5}')
    query.interrupt()
