"""Test data for backups, and the commands that back it up and restore it."""

import contextlib
import http.client
import json
import os
import random
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from support.aws import receive_all
from support.boto import client
from support.kinesis import iterator, read, wait_active
from support.nodes import Cluster, Node, binary
from support.operate import levada
from support.programs import Program, eventually

Environment = dict[str, str] | None
Location = str | Path
PLAINTEXT = "customer-data"
# Allows a backup of a cluster that has secrets but no master key.
ALLOW_PLAINTEXT = "--allow-plaintext-secrets"
RETRIES = {"total_max_attempts": 8, "mode": "standard"}


def small_cluster(count: int = 1, environment: Environment = None) -> Cluster:
    """A cluster with few partitions, not started."""
    cluster = Cluster(count)
    for node in cluster.nodes:
        node.environment |= {"LEVADA_PARTITIONS": "4"} | (environment or {})
    return cluster


def back_up(node: Node, location: Location, *flags: object, environment: Environment = None) -> Any:
    """Takes an incremental backup, which may have secrets in plaintext; returns its summary, with the standard error as `stderr`."""
    words = ("backup", location, "--incremental", "--json", ALLOW_PLAINTEXT, *flags)
    done = levada(*words, endpoint=node.endpoint, environment=environment)
    return json.loads(done.stdout) | {"stderr": done.stderr}


def listed(location: Location, environment: Environment = None) -> Any:
    """The backups at a location, oldest first."""
    return json.loads(levada("restore", location, "--list", "--json", environment=environment).stdout)["backups"]


@contextlib.contextmanager
def restored(location: Location, *flags: object, environment: Environment = None, has_gaps: bool = False) -> Iterator[Node]:
    """A running node that was restored from a backup."""
    cluster = small_cluster(1, environment)
    with contextlib.closing(cluster):
        done = levada("restore", location, "--data", cluster.nodes[0].data_dir, *flags, environment=environment, check=False)
        assert (done.returncode, "is incomplete: it lacks" in done.stderr) == (int(has_gaps), has_gaps), done.stderr
        with cluster:
            yield cluster.nodes[0]


@contextlib.contextmanager
def continuous(
    node: Node, location: Location, log: Path, *flags: str, environment: Environment = None
) -> Iterator[Program]:
    """A continuous backup with an interval of one second."""
    command = [binary(), "backup", location, "--continuous", "--interval", "1", "--endpoint", node.endpoint, *flags]
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("LEVADA_")}
    program = Program(command, log, env=inherited | (environment or {}))
    try:
        yield program
    finally:
        program.kill()
        print(program.log())


@contextlib.contextmanager
def before_each_partition(node: Node, action: Callable[[int], object]) -> Iterator[str]:
    """The endpoint of a proxy that runs `action` before a backup opens a partition."""

    class Proxy(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"] or 0))
            if b'"open"' in body:
                action(json.loads(body)["partition"])
            with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as connection:
                connection.request(self.command, self.path, body, dict(self.headers))
                response = connection.getresponse()
                self.send_response(response.status)
                self.end_headers()
                self.wfile.write(response.read())

        do_GET = do_POST

    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def wait_for_backup(*programs: Program) -> None:
    """Waits until one of the continuous backups completes a backup that started after this call."""
    counts = {program: program.log().count("is complete:") for program in programs}
    eventually(lambda: any(program.log().count("is complete:") >= count + 2 for program, count in counts.items()))


class Dataset:
    """A queue, FIFO queue, stream or table, and the values that were written to it."""

    def __init__(self, node: Node, kind: str, value_bytes: int = 4_000) -> None:
        self.kind, self.value_bytes = kind, value_bytes
        self.name = "data.fifo" if kind == "fifo" else "data"
        self.values: list[str] = []
        self._random = random.Random(kind)
        api = self._client(node)
        if kind == "table":
            api.create_table(
                TableName=self.name,
                KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
                AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
                BillingMode="PAY_PER_REQUEST",
            )
        elif kind == "stream":
            api.create_stream(StreamName=self.name, ShardCount=1)
            wait_active(api, self.name)
        else:
            fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"}
            api.create_queue(QueueName=self.name, Attributes=fifo if kind == "fifo" else {})

    def _client(self, node: Node) -> Any:
        service = {"table": "dynamodb", "stream": "kinesis"}.get(self.kind, "sqs")
        return client(service, node.endpoint, retries=dict(RETRIES))

    def add(self, node: Node, count: int) -> "Dataset":
        """Writes random values, with random keys and message groups."""
        api = self._client(node)
        size = {"table": 25, "stream": 100}.get(self.kind, 10)
        values = [self._random.randbytes(self.value_bytes // 2).hex() + PLAINTEXT for _ in range(count)]
        for start in range(0, count, size):
            batch = values[start : start + size]
            if self.kind == "table":
                puts = [{"PutRequest": {"Item": {"id": {"S": value[:16]}, "value": {"S": value}}}} for value in batch]
                assert not api.batch_write_item(RequestItems={self.name: puts})["UnprocessedItems"]
            elif self.kind == "stream":
                records = [{"PartitionKey": "key", "Data": value} for value in batch]
                assert not api.put_records(StreamName=self.name, Records=records)["FailedRecordCount"]
            else:
                entries = [{"Id": value[:16], "MessageBody": value} for value in batch]
                if self.kind == "fifo":
                    entries = [entry | {"MessageGroupId": entry["Id"][:2]} for entry in entries]
                assert not api.send_message_batch(QueueUrl=self._url(node), Entries=entries).get("Failed")
        self.values += values
        return self

    def _url(self, node: Node) -> str:
        return f"{node.endpoint}/000000000000/{self.name}"

    def check(self, node: Node, count: int | None = None) -> None:
        """Asserts that the node has exactly the first `count` values, or all. Consumes a queue's messages."""
        api, expected = self._client(node), self.values[:count]
        if self.kind == "table":
            pages = api.get_paginator("scan").paginate(TableName=self.name)
            found = [item["value"]["S"] for page in pages for item in page["Items"]]
        elif self.kind == "stream":
            records, _ = read(api, iterator(api, self.name), len(expected), timeout_s=60)
            found = [record["Data"].decode() for record in records]
        else:
            found = [message["Body"] for message in receive_all(api, self._url(node), len(expected))]
            assert not api.receive_message(QueueUrl=self._url(node)).get("Messages")
        # A stable sort by this prefix preserves the order within a shard or a message group.
        prefix = {"stream": 0, "fifo": 2}.get(self.kind)
        is_equal = sorted(found, key=lambda v: v[:prefix]) == sorted(expected, key=lambda v: v[:prefix])
        assert is_equal, f"{self.kind}: found {len(found)} values, which differ from the {len(expected)} written"
