"""Clusters with tiered storage, and streams whose content can be checked."""

import json
import random
import re
import uuid
from typing import Any

from support.kinesis import iterator, kinesis_client, read, wait_active
from support.nodes import Cluster, Node
from support.operate import eventually, levada
from support.s3_server import BUCKET, S3Server

TIMEOUT_S = 120
# Each record fills a block, so none stays in the shard's tail.
RECORD_BYTES = 270_000


class TieredCluster(Cluster):
    """A cluster that uploads every block and deletes every expired object at once, unless `environment` overrides that."""

    def __init__(self, s3: S3Server, count: int = 1, prefix: str | None = None, **environment: str) -> None:
        super().__init__(count)
        self.s3, self.prefix = s3, prefix or uuid.uuid4().hex
        settings = {"LEVADA_TIERING_URL": f"s3://{BUCKET}/{self.prefix}", "LEVADA_TIERING_LOCAL_BYTES": "0"}
        settings["LEVADA_TIERING_DELETE_DELAY_SECS"] = "0"
        for node in self.nodes:
            node.environment |= s3.node_environment | settings | {"LEVADA_PARTITIONS": "2"} | environment

    def objects(self) -> dict[str, int]:
        """The sizes of the data objects in the bucket, by key."""
        return {key: size for key, size in self.s3.objects(self.prefix).items() if re.search(r"/\d{17}-", key)}

    def status(self) -> Any:
        """The output of `levada tiering status --json`."""
        node = next(node for node in self.nodes if node.alive())
        return json.loads(levada("tiering", "status", "--json", endpoint=node.endpoint).stdout)

    def wait_tiered(self, records: int) -> None:
        """Waits until the committed objects hold at least this many records."""
        eventually(lambda: self.status()["object_bytes"] >= records * RECORD_BYTES, TIMEOUT_S, self.status)


def metric(node: Node, name: str) -> float:
    """The value of `levada_tiering_NAME`."""
    lines = node.text("/metrics", TIMEOUT_S).splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"levada_tiering_{name} "))


def payload(number: int) -> bytes:
    """The data of the record with this number."""
    return random.Random(number).randbytes(RECORD_BYTES)


def numbers(records: list[Any]) -> list[int]:
    """Checks the data of records, and returns their numbers."""
    assert all(record["Data"] == payload(int(record["PartitionKey"])) for record in records)
    return [int(record["PartitionKey"]) for record in records]


class Stream:
    """A stream with numbered records in its first shard."""

    def __init__(self, node: Node, name: str = "events", **settings: Any) -> None:
        self.name, self.count = name, 0
        self.kinesis = kinesis_client(node.endpoint)
        self.kinesis.create_stream(StreamName=name, **(settings or {"ShardCount": 1}))
        self.arn = wait_active(self.kinesis, name, TIMEOUT_S)["StreamARN"]

    def put(self, count: int) -> None:
        """Appends records. Up to 15 are written atomically, and so end up in one object."""
        for first in range(self.count, self.count + count, 15):
            batch = range(first, min(first + 15, self.count + count))
            records = [{"PartitionKey": str(n), "ExplicitHashKey": "0", "Data": payload(n)} for n in batch]
            assert self.kinesis.put_records(StreamName=self.name, Records=records)["FailedRecordCount"] == 0
        self.count += count

    def check(self, node: Node, first: int = 0) -> list[Any]:
        """Reads the whole stream through `node`, which must return the records from number `first` on."""
        kinesis = kinesis_client(node.endpoint)
        records, _ = read(kinesis, iterator(kinesis, self.name), self.count - first, TIMEOUT_S)
        assert numbers(records) == list(range(first, self.count))
        return list(records)
