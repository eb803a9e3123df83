"""A stream of large records that keeps tiered storage busy. It is replayed during the faults and verified after them."""

import base64
import itertools
import random
import re
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from typing import Any

from support.operate import eventually
from support.sqs import Client, ServiceError, Unknown
from support.stream_ledger import sequence
from support.streams import id_of, known_of
from support.worker import is_final

NAME, SHARD = "tiered", id_of(0)
# About one block every three seconds, or 350 MB an hour, unless the load is slowed down.
RECORD_BYTES, INTERVAL_S = 48 << 10, 0.5
# The newest records of a shard stay local.
TAIL_BYTES_MAX = 256 << 10
# Records of one read, during the faults and after them.
REPLAY_LIMIT, VERIFY_LIMIT = 4, 40
# Longer than a node waits for the store, so that its error arrives.
CALL_TIMEOUT_S = 15
# Longer than any fault and the recovery from it.
RETRY_TIMEOUT_S = 600
SETTLE_TIMEOUT_S = 180


def payload(key: str) -> str:
    """The data of the record with this partition key, in base64."""
    return base64.b64encode(random.Random(key).randbytes(RECORD_BYTES)).decode()


class TieredStream:
    """The stream with its producer and reader. Use as a context manager, and call `verify` at the end."""

    def __init__(self, world: Any, load: Any, slowdown: float) -> None:
        self.interval_s, self.keys = INTERVAL_S * slowdown, map(str, itertools.count())
        self.world, self.load = world, load
        self.endpoints = itertools.cycle(world.endpoints)
        self.acknowledged: dict[str, str] = {}  # partition keys by sequence number
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self._run, args=(w,), daemon=True) for w in (self._produce, self._replay)]

    def __enter__(self) -> "TieredStream":
        self.load.stream.change("CreateStream", StreamName=NAME, ShardCount=1)
        for endpoint in self.world.endpoints:
            self._wait_active(endpoint)
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()

    def _wait_active(self, endpoint: str) -> None:
        def is_active() -> bool:
            response = self._call("DescribeStreamSummary", endpoint, StreamName=NAME)
            return bool(response["StreamDescriptionSummary"]["StreamStatus"] == "ACTIVE")

        eventually(is_active, SETTLE_TIMEOUT_S)

    def _run(self, work: Callable[[], None]) -> None:
        try:
            work()
        except Exception as error:
            self.load.crashed.append(f"tiering: {error!r}")

    def _call(self, action: str, endpoint: str | None = None, **parameters: Any) -> Any:
        """Retries a request, by default on one node after another."""
        deadline = time.monotonic() + RETRY_TIMEOUT_S
        while True:
            with closing(Client(endpoint or next(self.endpoints), CALL_TIMEOUT_S, service="kinesis")) as client:
                try:
                    return client.call(action, **parameters)
                except (ServiceError, Unknown) as error:
                    if is_final(error):
                        raise
                    assert time.monotonic() < deadline, f"{action} keeps failing: {error}"
            time.sleep(INTERVAL_S)

    def fill_block(self) -> None:
        """Puts enough records to start an upload."""
        for _ in range(TAIL_BYTES_MAX // RECORD_BYTES + 1):
            self._put()

    def _produce(self) -> None:
        self.fill_block()
        while not self.stopping.wait(self.interval_s):
            self._put()

    def _put(self) -> None:
        key = next(self.keys)
        # A full disk can reject the record.
        with suppress(ServiceError):
            number = self._call("PutRecord", StreamName=NAME, PartitionKey=key, Data=payload(key))["SequenceNumber"]
            assert self.acknowledged.setdefault(number, key) == key, f"{number} was acknowledged twice"

    def _replay(self) -> None:
        while not self.stopping.wait(self.interval_s):
            # An iterator can expire during a fault.
            with suppress(ServiceError):
                for record in self._read(NAME, SHARD, REPLAY_LIMIT):
                    self._check(record)
                    if self.stopping.wait(self.interval_s / REPLAY_LIMIT):
                        return

    def _read(self, stream: str, shard: str, limit: int) -> Iterator[Any]:
        """Yields a shard's records from its start, and fails at a gap."""
        start = self._call("GetShardIterator", StreamName=stream, ShardId=shard, ShardIteratorType="TRIM_HORIZON")
        iterator, expected, empty_reads = start["ShardIterator"], 1, 0
        # One empty response may come from a lagging replica.
        while iterator and empty_reads < len(self.world.nodes):
            response = self._call("GetRecords", ShardIterator=iterator, Limit=limit)
            for record in response["Records"]:
                position = sequence(record["SequenceNumber"])[1]
                assert position == expected, f"{stream}/{shard}: expected position {expected}, got {position}"
                expected += 1
                yield record
            iterator = response.get("NextShardIterator")
            empty_reads = 0 if response["Records"] else empty_reads + 1

    @staticmethod
    def _check(record: Any) -> tuple[str, str]:
        """Verifies a record's data, and returns its sequence number and partition key."""
        assert record["Data"] == payload(record["PartitionKey"]), f"record {record['SequenceNumber']} is corrupt"
        return record["SequenceNumber"], record["PartitionKey"]

    def _metric(self, name: str) -> int:
        """The sum of `levada_tiering_NAME` over all nodes."""
        pages = "\n".join(node.text("/metrics", CALL_TIMEOUT_S) or "" for node in self.world.nodes)
        return sum(map(int, re.findall(rf"^levada_tiering_{name} (\d+)$", pages, re.MULTILINE)))

    def _objects(self) -> set[str]:
        return {key for key in self.world.s3.objects() if re.search(r"/\d{17}-", key)}

    def verify(self) -> dict[str, Any]:
        """Rereads this stream and the load's, then deletes this one. Returns the counts and violations for the history."""
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        result: dict[str, Any] = {"kept": len(self.acknowledged), "found": 0, "objects": 0, "wrong": []}
        try:
            assert not self.load.crashed, self.load.crashed
            result["objects"] = self._wait_tiered()
            result["found"] = self._verify_records()
            self._verify_load_stream()
            self._verify_deletion()
        except (AssertionError, ServiceError) as error:
            result["wrong"].append(f"tiering: {error}")
        return result

    def _wait_tiered(self) -> int:
        required = max(1, len(self.acknowledged) * RECORD_BYTES - TAIL_BYTES_MAX)
        eventually(
            lambda: self._metric("object_bytes") >= required and self._metric("local_bytes") == 0,
            SETTLE_TIMEOUT_S,
            lambda: f"{self._metric('object_bytes')} of {required} bytes tiered, {self._metric('local_bytes')} still local",
        )
        return len(self._objects())

    def _verify_records(self) -> int:
        found = set(map(self._check, self._read(NAME, SHARD, VERIFY_LIMIT)))
        lost = self.acknowledged.items() - found
        assert not lost, f"{len(lost)} acknowledged records are lost, starting with {min(lost)}"
        assert self._metric("downloaded_bytes_total"), "no record was read from the store"
        return len(found)

    def _verify_load_stream(self) -> None:
        """The load's readers follow the end of each shard, so they rarely read its tiered records."""
        ledger, name = self.load.judge.stream, self.load.stream.name
        expected = ledger.read
        found = sum(1 for shard in list(ledger.shards) for _ in map(known_of, self._read(name, id_of(shard), 10_000)))
        assert found >= expected, f"{name} had {expected} records, but a replay returned {found}"

    def _verify_deletion(self) -> None:
        before = self._objects()
        self.load.stream.change("DeleteStream", StreamName=NAME)
        eventually(
            lambda: before - (stored := self._objects()) and len(stored) == self._metric("objects"),
            SETTLE_TIMEOUT_S,
            lambda: f"after DeleteStream, {len(self._objects())} objects are stored and {self._metric('objects')} referenced",
        )
