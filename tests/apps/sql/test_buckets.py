"""Queries that write into a bucket by a delivery stream, and that read reference data from one, as docs/guides/sql.md has them."""

import json
import os
import subprocess
from collections.abc import Iterator

import pytest
from conftest import START_S
from page import blocks
from streams import make, put
from support.nodes import Node
from support.programs import eventually
from support.store import KEY, REGION, SECRET, Store, node_with

BUCKET = "fleet"
TRUCKS = [{"truck": f"truck-{n}", "lat": 47.0 + n, "lon": 8.5} for n in range(3)]


@pytest.fixture
def store() -> Iterator[Store]:
    """A store with the page's bucket."""
    with Store() as store:
        store.client().create_bucket(Bucket=BUCKET)
        yield store


@pytest.fixture
def node(store: Store) -> Iterator[Node]:
    """A node that writes into it."""
    with node_with(store) as node:
        yield node


@pytest.fixture
def environment(environment: dict[str, str], store: Store) -> dict[str, str]:
    """What names the store to a query."""
    return environment | {
        "LEVADA_S3_ENDPOINT": store.endpoint,
        "LEVADA_S3_REGION": REGION,
        "LEVADA_S3_ACCESS_KEY": KEY,
        "LEVADA_S3_SECRET_KEY": SECRET,
        "AWS_EC2_METADATA_DISABLED": "true",
    }


def test_rows_go_into_a_bucket_by_a_delivery_stream(sql, kinesis, node, environment, store, tmp_path):
    make(kinesis, "truck-positions", 1)
    put(kinesis, "truck-positions", TRUCKS)
    (commands,), (archive,) = blocks("sh", "Write to a bucket"), blocks("sql", "Write to a bucket")
    commands = commands.replace("http://127.0.0.1:4566", node.endpoint)
    subprocess.run(["bash", "-euc", commands], check=True, env=environment | {"PATH": os.environ["PATH"]}, timeout=100)
    (tmp_path / "archive.sql").write_text(archive)
    query = sql("archive.sql")

    def rows() -> list[dict[str, object]]:
        found = store.client().list_objects_v2(Bucket=BUCKET, Prefix="trucks/").get("Contents", [])
        bodies = [store.client().get_object(Bucket=BUCKET, Key=one["Key"])["Body"].read() for one in found]
        return [json.loads(line) for body in bodies for line in body.splitlines()]

    eventually(lambda: len(rows()) >= len(TRUCKS), START_S)
    assert sorted(rows(), key=lambda row: str(row["truck"])) == TRUCKS
    query.interrupt()


def test_reference_data_from_a_bucket(sql, kinesis, store, tmp_path):
    make(kinesis, "truck-positions", 1)
    put(kinesis, "truck-positions", TRUCKS)
    store.client().put_object(Bucket=BUCKET, Key="drivers.csv", Body=b"truck-1,Ann\ntruck-2,Bo\n")
    _, declared = blocks("sql", "Join reference data")
    (tmp_path / "drivers.sql").write_text(declared)
    running = sql("drivers.sql")
    running.shows('{"truck":"truck-1","driver":"Ann","lat":48.0,"lon":8.5}')
    running.shows('{"truck":"truck-2","driver":"Bo","lat":49.0,"lon":8.5}')
    running.interrupt()
