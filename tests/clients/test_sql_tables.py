"""How `levada sql` declares the tables of streams, and what it says where it can't. No Flink is needed."""

import http.server
import json
import os
import subprocess
import threading

import pytest
from support.nodes import binary

ROWTIME = "`rowtime` AS COALESCE({}, TO_TIMESTAMP_LTZ(0, 3)),"


@pytest.fixture
def sql(endpoint, tmp_path):
    """Runs the command, and returns what it has printed and said."""

    def sql(*arguments: str, **variables: str) -> tuple[str, str]:
        known = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "LEVADA_"))}
        known |= {"AWS_ENDPOINT_URL": endpoint, "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "secret"}
        command = [binary(), "sql", *arguments]
        done = subprocess.run(command, env=known | variables, cwd=tmp_path, capture_output=True, text=True, timeout=60)
        return done.stdout, done.stderr

    return sql


@pytest.fixture
def filled(kinesis, make_stream):
    """Makes a stream with these records."""

    def filled(*records: dict | bytes, **settings: int) -> str:
        name = make_stream(**settings)
        for at, record in enumerate(records):
            data = record if isinstance(record, bytes) else json.dumps(record).encode()
            kinesis.put_record(StreamName=name, Data=data, PartitionKey=str(at))
        return name

    return filled


@pytest.fixture
def gateway():
    """The URL of a SQL gateway that opens sessions, and never finishes a statement."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def respond(self):
            self.rfile.read(int(self.headers.get("content-length", 0)))
            body = json.dumps({"sessionHandle": "s", "operationHandle": "o", "status": "RUNNING", "resultType": "NOT_READY"}).encode()
            self.send_response(200)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_GET = do_POST = do_DELETE = respond

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_columns_are_what_the_records_say(sql, filled):
    name = filled(
        {"truck-id": "a", "at": 1_700_000_000_000, "speed": 3, "place": {"lat": 1.5, "geo-hash": "u"}, "tags": ["x"]},
        b"no json",
        {"truck-id": "b", "at": 1_700_000_001_000, "speed": 3.5, "place": {"lat": 2}, "note": None},
    )
    printed, said = sql("--declare", "-e", f"SELECT * FROM {name}")
    lines = [line.strip() for line in printed.splitlines()]
    assert lines[:8] == [
        f"CREATE TEMPORARY TABLE `{name}` (",
        "`truck-id` STRING,",
        "`at` BIGINT,",
        "`speed` DOUBLE,",
        "`place` ROW<`geo-hash` STRING, `lat` DOUBLE>,",
        "`tags` ARRAY<STRING>,",
        "`note` STRING,",
        ROWTIME.format("TO_TIMESTAMP_LTZ(CAST(`at` AS BIGINT), 3)"),
    ]
    assert f"{name}: 1 of 3 sampled records are not JSON objects; such records are skipped" in said
    assert "secret" not in printed + said


def test_without_a_time_it_is_that_of_the_arrival(sql, filled):
    printed, _ = sql("--declare", "--from", "latest", "-e", f"SELECT * FROM {filled({'a': 1})}")
    assert "`rowtime` TIMESTAMP_LTZ(3) METADATA FROM 'timestamp' VIRTUAL," in printed
    assert "WATERMARK FOR `rowtime` AS `rowtime` - INTERVAL '0.001' SECOND" in printed
    assert "'scan.stream.initpos' = 'LATEST'" in printed


def test_a_cluster_gets_keys_that_are_not_shown(sql, filled):
    query = ("--declare", "--cluster", "http://127.0.0.1:1", "-e", f"SELECT * FROM {filled({'a': 1})}")
    printed, said = sql(*query)
    assert "'aws.credentials.basic.accesskeyid' = 'test'," in printed
    assert "'aws.credentials.basic.secretkey' = '...'" in printed and "'secret'" not in printed + said
    _, said = sql(*query, AWS_SESSION_TOKEN="token")
    assert "temporary credentials cannot be used with --cluster" in said


def test_what_is_missing_is_named(sql, filled, tmp_path):
    name = filled({"a": 1})
    wrong = name[:-1]
    (tmp_path / "a.sql").write_text(f"-- a comment\nSELECT *\n  FROM {wrong};")
    assert f"levada: a.sql:3:8: stream or table {wrong} does not exist (did you mean " in sql("--declare", "a.sql")[1]
    assert "levada: b.sql: No such file" in sql("b.sql")[1]
    assert "no SQL statement to run" in sql("-e", "-- nothing")[1]
    said = sql("-e", f"SELECT * FROM {name}", LEVADA_FLINK=str(tmp_path))[1]
    assert f"flink-sql-gateway was not found in {tmp_path}" in said and "levada sql --pom > flink.xml" in said


def test_values_behind_the_sample_widen_a_column_or_are_reported(sql, kinesis, stream):
    usual = {"price": 10, "item": {"weights": [1]}, "count": 1, "paid": True, "ratio": 0.5, "at": 1_700_000_000}
    odd = {"price": 9.99, "item": {"weights": [0.5]}, "count": "many", "paid": "yes", "ratio": 2**53 + 1, "at": 17 * 10**11}
    records = [{"Data": json.dumps(record), "PartitionKey": "k"} for record in [usual] * 100 + [odd]]
    kinesis.put_records(StreamName=stream, Records=records)
    printed, said = sql("--declare", "-e", f"SELECT * FROM {stream}")
    for column in ("`price` DOUBLE", "`item` ROW<`weights` ARRAY<DOUBLE>>", "`count` BIGINT"):
        assert column in printed
    reported = [name for name, value in odd.items() if f'the value {json.dumps(value)} of "{name}"' in said]
    assert reported == ["count", "paid", "ratio", "at"]
    assert "levada:" not in said


def test_a_value_that_the_query_would_change_stops_it(sql, kinesis, stream, gateway):
    usual = {"n": 1, "price": 1, "paid": True, "unused": 1, "item": {"id": 1}, "at": 1_700_000_000}
    harmless = {"n": "2", "paid": "false", "unused": "many", "item": {"id": 2, "new": 1}, "at": 1_699_999_980}
    rows = [*map(json.dumps, [usual] * 100 + [usual | harmless]), "no json", json.dumps(usual | {"price": "free"})]
    kinesis.put_records(StreamName=stream, Records=[{"Data": row, "PartitionKey": "k"} for row in rows])
    _, said = sql("--cluster", gateway, "-e", f"SELECT rowtime, n, paid, item, price FROM {stream}")
    assert f'levada: {stream}: the value "free" of "price" does not fit the inferred type BIGINT' in said
    assert f"{stream}: 1 late records were up to 20 s behind" in said
    assert f"{stream}: skipped 1 records that were not JSON objects" in said

    _, said = sql("--cluster", gateway, "-e", f"INSERT INTO totals SELECT `at`, price FROM {stream}")
    assert f'levada: {stream}: "price" is inferred as BIGINT, and a job on a cluster would' in said
