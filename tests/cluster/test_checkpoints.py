"""Checkpoints of running nodes: their cost, their failures, and the replicas that return to them."""

import re
import shutil
import time

import pytest
from support.aws import client
from support.backups import Dataset
from support.incidents import KEY, doctor, metric, wait_for_doctor
from support.nodes import Cluster
from support.operate import eventually, levada, name, status
from support.scrub import CHECKPOINT_BYTES, blocks, fill_until_checkpoint, scrub, scrubber

ITEM_BYTES = 390_000
# A node stays ready through a shorter pause.
PAUSE_SECONDS_MIN = 3


def new_cluster(size, environment=None):
    cluster = Cluster(size, partitions=1)
    for node in cluster.nodes:
        node.environment |= {"LEVADA_LOG": "info,levada_replica::machine::checkpoint=debug"} | (environment or {})
    return cluster


def written(node):
    """The size of the new pages of each checkpoint of partition 1."""
    return [int(size) for size in re.findall(r"wrote a checkpoint.*partition=p1 .*bytes=(\d+)", node.log_text())]


def exceed_replay_limit(node):
    """Writes enough to make a checkpoint due, and leaves the table as it was."""
    api, key = client("dynamodb", node.endpoint), {"id": {"S": "filler"}}
    for number in range(CHECKPOINT_BYTES // ITEM_BYTES + 1):
        api.put_item(TableName="data", Item=key | {"value": {"B": bytes([number]) * ITEM_BYTES}})
    api.delete_item(TableName="data", Key=key)


def checkpoint(*nodes):
    counts = [len(written(node)) for node in nodes]
    exceed_replay_limit(nodes[0])
    for node, count in zip(nodes, counts, strict=True):
        eventually(lambda node=node, count=count: len(written(node)) > count, said=node.log_tail)


@pytest.mark.parametrize("environment", [{}, pytest.param(KEY, marks=pytest.mark.slow)], ids=["plain", "encrypted"])
def test_a_checkpoint_writes_only_changes_survives_a_failure_and_needs_no_index(environment):
    with new_cluster(1, environment) as cluster:
        [node] = cluster.nodes
        table = Dataset(node, "table").add(node, 2_000)
        checkpoint(node)
        table.add(node, 3)
        # A directory in place of the temporary manifest makes every commit fail.
        obstacle = node.data_dir / "checkpoints/pages/manifest.tmp"
        obstacle.mkdir()
        exceed_replay_limit(node)
        wait_for_doctor(node, 1, "are failing, so the Raft log keeps growing")
        assert metric(node, "levada_checkpoints_failing") == 1
        table.add(node, 3)
        obstacle.rmdir()
        wait_for_doctor(node, 0)
        assert written(node)[-1] < written(node)[0] / 8
        node.kill()
        shutil.rmtree(node.data_dir / "checkpoints/index")
        table.check(node.start())


@pytest.mark.slow
def test_a_returning_replica_fetches_only_the_pages_that_it_lacks():
    with new_cluster(3) as cluster:
        first, second, third = cluster.nodes
        table = Dataset(first, "table").add(first, 2_000)
        checkpoint(first, second, third)
        third.kill()
        table.add(first, 3)
        # The log is purged up to the previous checkpoint.
        for _ in range(2):
            checkpoint(first, second)
        third.start()
        pages, missing = map(int, re.findall(r"receiving a snapshot.* pages=(\d+) missing_pages=(\d+)", third.log_text())[-1])
        assert 0 < missing < pages / 10
        third.kill()
        recovered = new_cluster(1)
        levada("recover", third.data_dir, "--data", recovered.nodes[0].data_dir)
    with recovered:
        table.check(recovered.nodes[0])


def test_a_member_repairs_a_missing_block_file_before_it_is_ready():
    with new_cluster(3) as cluster:
        node = cluster.nodes[0]
        # More than fits in one block file.
        s3 = client("s3", node.endpoint)
        s3.create_bucket(Bucket="first")
        s3.put_object(Bucket="first", Key="first", Body=bytes(8 << 20))
        fill_until_checkpoint(cluster)
        eventually(lambda: len({block.path for block in blocks(node)}) > 1)
        was = name(node)
        node.kill()
        before = blocks(node)
        min(block.path for block in before).unlink()
        node.start()
        assert {block.key for block in blocks(node)} >= {block.key for block in before}
        assert name(node) == was and scrubber(node)["repaired_total"] > 0 and doctor(node).returncode == 0
        assert [state["disk"]["repaired"] for state in scrub(node)] == [0, 0, 0]


def test_a_resumed_node_is_not_ready_until_it_has_caught_up():
    def applied(node):
        return status(node)["partitions"][1]["applied_index"]

    with new_cluster(3) as cluster:
        first, second, paused = cluster.nodes
        Dataset(first, "table")
        paused.pause()
        resume_at = time.monotonic() + PAUSE_SECONDS_MIN
        eventually(lambda: {p["leader"] for p in status(first)["partitions"]} <= {name(first), name(second)})
        for _ in range(2):
            checkpoint(first)
        target = applied(first)
        time.sleep(max(0, resume_at - time.monotonic()))
        paused.resume()
        assert applied(paused.wait_ready()) >= target
