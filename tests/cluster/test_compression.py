"""Stream records are stored compressed, and every reader gets the original data."""

import json
import random

import pytest
from support.backups import back_up, restored, small_cluster
from support.kinesis import iterator, kinesis_client, read, wait_active
from support.operate import eventually
from support.quotas import Tenant, throttled
from support.s3_server import S3Server
from support.tiering import TIMEOUT_S, TieredCluster, metric

KEY = {"LEVADA_ENCRYPTION_KEY": "ab" * 32}
# The records of one request.
BATCH = 500


def event(number):
    """About 1 KB of JSON, or nothing."""
    rng = random.Random(number)
    items = [{"sku": f"SKU-{rng.randrange(10**6)}", "category": "books", "quantity": rng.randrange(4)} for _ in range(16)]
    return b"" if number % 97 == 0 else json.dumps({"id": number, "items": items}).encode()


def noise(number):
    return random.Random(number).randbytes(len(event(number)))


def create(kinesis):
    kinesis.create_stream(StreamName="s", ShardCount=1)
    wait_active(kinesis, "s", TIMEOUT_S)
    return kinesis


def put(kinesis, count, data=event):
    """Returns the sequence numbers."""
    numbers = []
    for first in range(0, count, BATCH):
        records = [{"PartitionKey": str(n), "Data": data(n)} for n in range(first, first + BATCH)]
        numbers += [r["SequenceNumber"] for r in kinesis.put_records(StreamName="s", Records=records)["Records"]]
    return numbers


def check(node, sequence_numbers):
    """Reads the whole stream, and then single records from all parts of it."""
    kinesis, count = kinesis_client(node.endpoint), len(sequence_numbers)
    records, _ = read(kinesis, iterator(kinesis, "s"), count, TIMEOUT_S)
    assert [(r["PartitionKey"], r["Data"]) for r in records] == [(str(n), event(n)) for n in range(count)]
    for number in [*range(1, count, count // 13), count - 2, count - 1]:
        at = iterator(kinesis, "s", kind="AT_SEQUENCE_NUMBER", StartingSequenceNumber=sequence_numbers[number])
        assert [r["Data"] for r in kinesis.get_records(ShardIterator=at, Limit=1)["Records"]] == [event(number)]


def test_records_survive_restart_node_replacement_and_restore(tmp_path):
    with small_cluster(3, KEY) as cluster:
        restarted, replaced, intact = cluster.nodes
        numbers = put(create(kinesis_client(intact.endpoint)), 2_000)
        restarted.kill()
        restarted.start()
        replaced.kill()
        replaced.wipe()
        for node in cluster.start().nodes:
            check(node, numbers)
        back_up(intact, tmp_path / "backup", environment=KEY)
    with restored(tmp_path / "backup", environment=KEY) as node:
        check(node, numbers)


def test_tiered_records_stay_compressed_and_are_restored_to_local_blocks(tmp_path):
    # The object has several chunks, so some batches span two of them, and two of the restored blocks.
    count = 12_000
    with S3Server() as s3, TieredCluster(s3, LEVADA_TIERING_LOCAL_BYTES="") as cluster:
        (node,) = cluster.nodes
        numbers = put(create(kinesis_client(node.endpoint)), count)
        node.kill()
        node.environment["LEVADA_TIERING_LOCAL_BYTES"] = "0"
        node.start()
        eventually(lambda: cluster.objects() and metric(node, "local_bytes") == 0, TIMEOUT_S)
        assert 2**20 < sum(cluster.objects().values()) < sum(len(event(n)) for n in range(count)) / 3
        check(node, numbers)
        assert metric(node, "downloaded_bytes_total") > 0
        back_up(node, tmp_path / "backup")
    with restored(tmp_path / "backup") as node:
        check(node, numbers)


def test_limits_and_quotas_apply_to_the_uncompressed_size():
    with small_cluster() as cluster:
        (node,) = cluster.nodes
        compressible, incompressible = Tenant(node), Tenant(node)
        kinesis = create(compressible("kinesis"))
        put(kinesis, 2_000)
        put(create(incompressible("kinesis")), 2_000, noise)
        size = sum(len(event(n)) for n in range(2_000))
        eventually(lambda: size < compressible.stored() == pytest.approx(incompressible.stored(), rel=0.03))

        zeros = {"StreamName": "s", "PartitionKey": "k", "Data": bytes(1_000_000)}
        for _ in range(12):
            kinesis.put_record(**zeros)
        page = kinesis.get_records(ShardIterator=iterator(kinesis, "s"))["Records"]
        assert 9 * 2**20 < sum(len(record["Data"]) for record in page) <= 10 * 2**20

        compressible.limit(stored_bytes="13MB")
        eventually(lambda: throttled(kinesis.put_record, **zeros | {"Data": b"1"}))
