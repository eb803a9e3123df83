"""Full disks, and the space that deleted messages, schedules and objects free."""

import contextlib
import math
import random

import pytest
from botocore.exceptions import ClientError
from chaos import disks
from support.aws import attributes, client, receive_all
from support.backups import Dataset, back_up, restored, small_cluster
from support.operate import eventually, leads, levada
from support.pipes import at, schedule

MIB = 1 << 20


@pytest.fixture
def cluster(tmp_path):
    """Three nodes, each with its own `volume`."""
    if reason := disks.why_not(tmp_path):
        pytest.skip(reason)
    cluster = small_cluster(3)
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            node.volume = stack.enter_context(disks.Disk(tmp_path / f"disk-{node.number}"))
            node.environment["LEVADA_DATA_DIR"] = str(node.volume.path / "data")
        yield stack.enter_context(cluster)
        print(cluster.logs())


def fill(cluster, node, free_bytes=100 * MIB):
    def count(observer):
        lines = observer.text("/metrics").splitlines()
        return sum(line.startswith("levada_member_disk_full") and line.endswith(" 1") for line in lines)

    before = count(node)
    node.volume.fill(free_bytes)
    eventually(lambda: all(count(observer) == before + 1 for observer in cluster.nodes))


def is_rejected(node):
    sqs = client("sqs", node.endpoint)
    try:
        sqs.send_message(QueueUrl=sqs.create_queue(QueueName="probe")["QueueUrl"], MessageBody="x")
    except ClientError as error:
        return "full" in str(error)
    return False


def test_one_full_disk_does_not_stop_sends_and_catches_up(cluster):
    full, second, third = cluster.nodes
    queue, stream = Dataset(second, "fifo", 100_000), Dataset(second, "stream")
    fill(cluster, full, 40 * MIB)
    eventually(lambda: leads(full) == 0, 30)
    # More than the free space.
    queue.add(second, 500)
    stream.add(full, 10).check(full)
    assert "the disk is full" in levada("doctor", endpoint=second.endpoint, check=False).stdout
    assert full.status("/health/ready") == 503

    assert full.stop()
    full.launch().wait_for("/health/live")
    queue.add(third, 100)
    assert full.alive() and full.volume.free_bytes() > 0

    full.volume.empty()
    full.wait_ready()
    second.kill()
    queue.add(full, 10).check(full)


def test_the_last_healthy_majority_rejects_sends_and_serves_receives(cluster):
    first, second, third = cluster.nodes
    queue = Dataset(third, "queue")
    fill(cluster, first)
    queue.add(third, 50)
    fill(cluster, second)
    eventually(lambda: all(map(is_rejected, cluster.nodes)))
    queue.check(third)
    second.volume.empty()
    eventually(lambda: not is_rejected(third))


def test_a_full_node_rejoins_when_the_majority_needs_it(cluster):
    full, second, third = cluster.nodes
    queue = Dataset(third, "fifo")
    fill(cluster, full, 200 * MIB)
    queue.add(third, 50)
    second.kill()
    queue.check(third)


def block_bytes(data_dir):
    with contextlib.suppress(FileNotFoundError):
        return sum(path.stat().st_blocks * 512 for path in (data_dir / "blocks").iterdir())
    return float("inf")


def delete_most(node, queue):
    """Deletes a random 98 % of the messages."""
    sqs, retained = client("sqs", node.endpoint), len(queue.values) // 50
    messages = receive_all(sqs, queue.name, len(queue.values), 180, delete=False, VisibilityTimeout=3_600)
    random.Random(0).shuffle(messages)
    entries = [{"Id": str(n), "ReceiptHandle": message["ReceiptHandle"]} for n, message in enumerate(messages)]
    for start in range(retained, len(entries), 10):
        sqs.delete_message_batch(QueueUrl=queue.name, Entries=entries[start : start + 10])
    for entry in entries[:retained]:
        sqs.change_message_visibility(QueueUrl=queue.name, ReceiptHandle=entry["ReceiptHandle"], VisibilityTimeout=0)
    queue.values = [message["Body"] for message in messages[:retained]]


def test_sparse_blocks_are_compacted_and_their_messages_stay_intact(tmp_path):
    with small_cluster() as cluster:
        [node] = cluster.nodes
        queue = Dataset(node, "queue", 16_000).add(node, 4_000)
        peak = block_bytes(node.data_dir)
        back_up(node, tmp_path / "backup")
        delete_most(node, queue)
        eventually(lambda: block_bytes(node.data_dir) < peak / 10, 150, lambda: f"{block_bytes(node.data_dir)} of {peak} bytes")
        back_up(node, tmp_path / "backup")
        node.kill()
        queue.check(node.start())
    with restored(tmp_path / "backup") as copy:
        queue.check(copy)


def test_a_few_remaining_schedules_and_objects_do_not_retain_their_blocks(tmp_path):
    texts = {f"item-{n}": random.Random(n).randbytes(30_000).hex() for n in range(600)}
    # About half of the blocks have one of these.
    remaining = dict(list(texts.items())[::10])

    def check(node):
        s3, scheduler = client("s3", node.endpoint), client("scheduler", node.endpoint)
        for name, text in remaining.items():
            assert s3.get_object(Bucket="small", Key=name)["Body"].read().decode() == text
            assert scheduler.get_schedule(Name=name)["Target"]["Input"] == text

    with small_cluster(1, {"LEVADA_PARTITIONS": "1"}) as cluster:
        [node] = cluster.nodes
        s3, scheduler = client("s3", node.endpoint), client("scheduler", node.endpoint)
        s3.create_bucket(Bucket="small")
        for name, text in texts.items():
            s3.put_object(Bucket="small", Key=name, Body=text)
            scheduler.create_schedule(**schedule("arn:aws:sqs:us-east-1:000000000000:later", at(86_400), Input=text) | {"Name": name})
        # The checkpoint after 64 MiB writes all blocks.
        eventually(lambda: 60 * MIB < block_bytes(node.data_dir) < math.inf)
        back_up(node, tmp_path / "backup")
        for name in texts.keys() - remaining.keys():
            s3.delete_object(Bucket="small", Key=name)
            scheduler.delete_schedule(Name=name)
        eventually(lambda: block_bytes(node.data_dir) < 20 * MIB, 150, lambda: f"{block_bytes(node.data_dir)} bytes remain")
        back_up(node, tmp_path / "backup")
        node.kill()
        check(node.start())
    with restored(tmp_path / "backup") as copy:
        check(copy)


@pytest.mark.slow
def test_a_full_node_releases_deleted_messages_and_can_be_recovered_from(cluster):
    full, second, _ = cluster.nodes
    # More than 64 MiB causes a checkpoint, so that a recovery cannot rebuild every block from the log.
    queue = Dataset(second, "queue", 32_000).add(second, 3_000)
    # Compaction needs more than the last reserve of 64 MiB, after the log has preallocated its files.
    fill(cluster, full, 240 * MIB)
    full.disk, peak = full.volume.path, block_bytes(full.volume.path / "data")
    delete_most(second, queue)
    eventually(lambda: block_bytes(full.data_dir) < peak / 4, 150)
    for node in cluster.nodes:
        node.kill()
    with contextlib.closing(small_cluster()) as copy:
        levada("recover", full.data_dir, "--data", copy.nodes[0].data_dir)
        sqs = client("sqs", copy.start().endpoints[0])
        count = int(attributes(sqs, queue.name)["ApproximateNumberOfMessages"])
        assert count < 3_000
        assert not set(queue.values) - {message["Body"] for message in receive_all(sqs, queue.name, count)}
