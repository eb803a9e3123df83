"""Stream records whose blocks refer to the Raft log survive restarts, copies of the directory, encryption and damage."""

import base64
import contextlib
import random
import shutil

import pytest
from support.backups import back_up, restored, small_cluster
from support.keys import client
from support.kinesis import wait_active
from support.operate import eventually, levada
from support.sqs import Client

KEY = {"LEVADA_ENCRYPTION_KEY": base64.b64encode(bytes(32)).decode()}
BATCH = 10


def data(number):
    return base64.b64encode(random.Random(number).randbytes(50_000)).decode()


def linked(node):
    return sorted((node.data_dir / "blocks").glob("*.payloads"))


def fill(cluster, megabytes):
    """Returns the number of records."""
    node = cluster.nodes[0]
    client(node, "kinesis").create_stream(StreamName="s", ShardCount=1)
    wait_active(client(node, "kinesis"), "s")
    with contextlib.closing(Client(node.endpoint, 60, service="kinesis")) as kinesis:
        for start in range(0, megabytes * 20, BATCH):
            records = [{"PartitionKey": str(n), "Data": data(n)} for n in range(start, start + BATCH)]
            assert kinesis.call("PutRecords", StreamName="s", Records=records)["FailedRecordCount"] == 0
    return megabytes * 20


def check(node, count):
    with contextlib.closing(Client(node.endpoint, 60, service="kinesis")) as kinesis:
        start = {"StreamName": "s", "ShardId": "shardId-000000000000", "ShardIteratorType": "TRIM_HORIZON"}
        iterator, seen = kinesis.call("GetShardIterator", **start)["ShardIterator"], 0

        def read():
            nonlocal iterator, seen
            page = kinesis.call("GetRecords", ShardIterator=iterator, Limit=50)
            for record in page["Records"]:
                assert (record["PartitionKey"], record["Data"] == data(seen)) == (str(seen), True)
                seen += 1
            iterator = page["NextShardIterator"]
            return seen == count

        eventually(read, 300, interval_s=0)


def test_a_copy_without_hard_links_can_be_read_and_encrypted(tmp_path):
    with small_cluster() as cluster:
        (node,) = cluster.nodes
        count = fill(cluster, 24)
        assert node.stop() and linked(node)
        shutil.copytree(node.data_dir, tmp_path / "copy")
        node.wipe()
        shutil.move(tmp_path / "copy", node.data_dir)
        # A busy disk causes a warning about its latency.
        doctor = levada("doctor", "--data", node.data_dir, check=False)
        assert doctor.returncode in (0, 3) and "blocks are intact" in doctor.stdout, doctor.stdout
        check(node.start(), count)
        assert node.stop()
        node.environment |= KEY
        check(node.start(300), count)
        assert not linked(node)


@pytest.mark.slow
@pytest.mark.parametrize("environment", [{}, KEY], ids=["plain", "encrypted"])
def test_records_outlive_the_log_and_are_repaired(environment, tmp_path):
    with small_cluster(3, environment) as cluster:
        count = fill(cluster, 900)
        damaged, replaced, intact = cluster.nodes
        for node in cluster.nodes:
            node.kill()
        assert sum(path.stat().st_size for path in (intact.data_dir / "blocks").glob("*.blocks")) < 200e6
        flipped, deleted, *_ = (path for path in linked(damaged) if path.stat().st_nlink == 1)
        deleted.unlink()
        with flipped.open("r+b") as file:
            file.seek(20_000_000)
            file.write(bytes(1_000_000))
        replaced.wipe()
        for node in cluster.start().nodes:
            check(node, count)
        assert "repaired a data block" in damaged.log_text()
        back_up(intact, tmp_path / "backup", environment=environment)
        client(intact, "kinesis").delete_stream(StreamName="s")
        eventually(lambda: not any(map(linked, cluster.nodes)))
    with restored(tmp_path / "backup", environment=environment) as node:
        check(node, count)
