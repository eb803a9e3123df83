"""A low limit on open files rejects connections, and never stops a node or harms its data."""

import contextlib
import random
import resource
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.aws import client
from support.backups import Dataset, small_cluster
from support.operate import eventually

# Random, because a stream compresses its records.
RECORD = random.Random(1).randbytes(1_000_000)
# More than one log file, and than the blocks that stay in memory.
RECORDS = 40


def limit_open_files(node, count):
    node.wrap = ["prlimit", f"--nofile={count}:{count}"]


def put_records(kinesis, count=RECORDS):
    for _ in range(count):
        kinesis.put_record(StreamName="data", PartitionKey="key", Data=RECORD)


def connected_stream(node):
    """A client whose connection is open."""
    Dataset(node, "stream")
    kinesis = client("kinesis", node.endpoint)
    put_records(kinesis, 1)
    return kinesis


def test_connections_leave_descriptors_for_storage_and_health_checks():
    cluster = small_cluster()
    [node] = cluster.nodes
    limit_open_files(node, 256)
    with cluster, contextlib.ExitStack() as stack:
        kinesis = connected_stream(node)
        for _ in range(300):
            connection = stack.enter_context(socket.create_connection((node.host, node.http_port), 30))
            with contextlib.suppress(ConnectionError):
                connection.sendall(b"GET /health/live HTTP/1.1\r\nHost: levada\r\n\r\n")
                connection.recv(4_096)
        put_records(kinesis)
        assert node.status("/health/live", 30) == 200
        assert node.status("/?Action=ListQueues", 30) == 503
        assert "waiting for a free file descriptor" not in node.log_text()


def test_storage_waits_until_descriptors_are_available():
    with small_cluster() as cluster, ThreadPoolExecutor(1) as pool:
        [node] = cluster.nodes
        kinesis = connected_stream(node)
        _, hard = resource.prlimit(node.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (8, hard))
        writes = pool.submit(put_records, kinesis)
        eventually(lambda: "waiting for a free file descriptor" in node.log_text() or not node.alive(), 60)
        assert node.alive(), node.log_tail()
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (hard, hard))
        writes.result()


def test_a_start_without_descriptors_names_the_cause_and_leaves_the_data():
    with small_cluster() as cluster:
        [node] = cluster.nodes
        queue = Dataset(node, "queue").add(node, 100)
        assert node.stop()
        # Each limit makes a later step of the start fail.
        for count in range(12, 64):
            limit_open_files(node, count)
            node.launch()
            eventually(lambda: not node.alive() or "ready" in node.log_text().rpartition("---- start")[2], 60)
            if node.alive():
                break
            assert "Too many open files" in node.log_tail(3)
        node.kill()
        log = node.log_text()
        assert "The stored data was left in place" in log
        assert "damaged" not in log and "backup" not in log
        node.wrap = []
        queue.check(node.start())


@pytest.mark.slow
def test_a_node_stores_more_files_than_it_may_open():
    cluster = small_cluster()
    [node] = cluster.nodes
    limit_open_files(node, 48)
    with cluster:
        stream = Dataset(node, "stream", 40_000).add(node, 100)
        kinesis = client("kinesis", node.endpoint)
        while len(list((node.data_dir / "blocks").iterdir())) < 50:
            put_records(kinesis)
        node.kill()
        node.start()
        first = kinesis.get_shard_iterator(StreamName="data", ShardId="shardId-000000000000", ShardIteratorType="TRIM_HORIZON")
        records = kinesis.get_records(ShardIterator=first["ShardIterator"], Limit=10)["Records"]
        assert [record["Data"].decode() for record in records] == stream.values[:10]
