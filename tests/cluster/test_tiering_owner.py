"""Only the original data directories write to a tiering prefix, and objects are deleted after a grace period."""

import contextlib
import os
import shutil
import subprocess
import time

import pytest
from support.kinesis import kinesis_client
from support.operate import eventually, levada
from support.s3_server import S3Server
from support.tiering import TIMEOUT_S, Stream, TieredCluster, metric

COPY = "is a copy of the one that owns"
# Longer than the five seconds after which an object is due without a grace period.
DELETION_S = 8


@pytest.fixture(scope="module")
def s3():
    with S3Server() as server:
        yield server


def doctor(node):
    return levada("doctor", endpoint=node.endpoint, check=False).stdout


def tiered_stream(cluster):
    stream = Stream(cluster.nodes[0])
    stream.put(2)
    cluster.wait_tiered(2)
    return stream


def assert_never_writes(copy, stream):
    """Writes to a new stream and deletes the copied one, which must change no object."""
    node, before = copy.nodes[0], copy.objects()
    stream.check(node)
    Stream(node, "new").put(1)
    kinesis_client(node.endpoint).delete_stream(StreamName=stream.name)
    eventually(lambda: metric(node, "pending_deletes") or copy.objects() != before, TIMEOUT_S)
    time.sleep(DELETION_S)
    assert copy.objects() == before
    eventually(lambda: COPY in doctor(node) and "levada tiering adopt" in doctor(node), TIMEOUT_S)


@pytest.mark.parametrize("is_original_running", [True, False])
def test_a_copied_directory_neither_uploads_nor_deletes(s3, is_original_running):
    with TieredCluster(s3) as original:
        [node] = original.nodes
        stream, copy = tiered_stream(original), TieredCluster(s3, prefix=original.prefix)
        assert node.stop()
        shutil.copytree(node.data_dir, copy.nodes[0].data_dir, copy_function=shutil.copy)
        if is_original_running:
            node.start()
        with copy:
            assert_never_writes(copy, stream)
        original.start()
        stream.put(1)
        original.wait_tiered(3)
        stream.check(node)


def test_a_renamed_directory_keeps_the_prefix_and_a_moved_one_adopts_it(s3):
    with TieredCluster(s3) as original, contextlib.closing(TieredCluster(s3, prefix=original.prefix)) as renamed:
        stream, [node] = tiered_stream(original), renamed.nodes
        original.nodes[0].kill()
        original.nodes[0].data_dir.rename(node.data_dir)
        stream.kinesis = kinesis_client(node.start().endpoint)
        stream.put(1)
        renamed.wait_tiered(3)

        node.kill()
        shutil.copytree(node.data_dir, original.nodes[0].data_dir)
        moved = original.start().nodes[0]
        eventually(lambda: COPY in doctor(moved), TIMEOUT_S)
        levada("tiering", "adopt", endpoint=moved.endpoint)
        stream.kinesis = kinesis_client(moved.endpoint)
        stream.put(1)
        original.wait_tiered(4)
        node.start()
        eventually(lambda: COPY in doctor(node), TIMEOUT_S)


def test_members_admit_a_moved_directory_but_a_copied_cluster_admits_none(s3):
    def replace_with_copy(node):
        assert node.stop()
        shutil.copytree(node.data_dir.rename(node.directory / f"old-{time.time_ns()}"), node.data_dir)

    def assert_admitted(node):
        owner = next(key for key in s3.objects(cluster.prefix) if key.endswith("/owner"))
        inode = f'"{node.data_dir.stat().st_ino}-'.encode()
        eventually(lambda: inode in s3.get(owner), TIMEOUT_S)

    with TieredCluster(s3, 3) as cluster:
        tiered_stream(cluster)
        replace_with_copy(cluster.nodes[2])
        assert_admitted(cluster.start().nodes[2])

        for node in cluster.nodes:
            replace_with_copy(node)
        cluster.nodes[2].wipe()
        cluster.start()
        eventually(lambda: doctor(cluster.nodes[0]).count(COPY) == 3, TIMEOUT_S)
        levada("tiering", "adopt", endpoint=cluster.endpoints[1])
        for node in cluster.nodes:
            assert_admitted(node)


def test_a_prefix_without_an_owner_goes_to_the_directory_that_was_not_copied(s3):
    """The state after an upgrade from 0.4.0."""
    with TieredCluster(s3) as original:
        [node] = original.nodes
        stream, copy = tiered_stream(original), TieredCluster(s3, prefix=original.prefix)
        assert node.stop()
        s3.delete(next(key for key in s3.objects(original.prefix) if key.endswith("/owner")))
        shutil.copytree(node.data_dir, copy.nodes[0].data_dir)
        with copy:
            eventually(lambda: COPY in doctor(copy.nodes[0]), TIMEOUT_S)
        node.start()
        stream.put(1)
        original.wait_tiered(3)


@contextlib.contextmanager
def mounted(image, directory):
    directory.mkdir(exist_ok=True)
    if os.geteuid() != 0 or subprocess.run(["mount", "-o", "loop", image, directory], check=False).returncode != 0:
        pytest.skip("mounting a loop device needs root")
    try:
        yield
    finally:
        subprocess.run(["umount", directory], check=True)


@pytest.mark.slow
def test_a_cloned_volume_yields_to_the_running_original_and_a_reattached_one_takes_over(s3, tmp_path):
    image, cloned_image = tmp_path / "original.img", tmp_path / "clone.img"
    subprocess.run(["mkfs.ext4", "-q", image, "4G"], check=True)
    original = TieredCluster(s3)
    clone = TieredCluster(s3, prefix=original.prefix)
    [node], [cloned] = original.nodes, clone.nodes
    with contextlib.closing(original), contextlib.closing(clone), contextlib.ExitStack() as stack:
        with mounted(image, node.data_dir):
            try:
                stream = tiered_stream(original.start())
            finally:
                node.stop()
        subprocess.run(["cp", "--sparse=always", image, cloned_image], check=True)
        # The clone gets the original's previous loop device, so the original is attached as another one.
        stack.enter_context(mounted(cloned_image, cloned.data_dir))
        stack.enter_context(mounted(image, node.data_dir))
        stack.callback(node.kill)
        stack.callback(cloned.kill)
        node.start()
        stream.put(1)
        original.wait_tiered(3)

        cloned.start()
        stream.count = 2
        assert_never_writes(clone, stream)
        node.kill()
        cloned.upgrade()
        eventually(lambda: COPY in doctor(cloned), TIMEOUT_S)


def test_objects_are_deleted_after_a_grace_period_that_survives_restarts(s3):
    with TieredCluster(s3, LEVADA_TIERING_DELETE_DELAY_SECS="") as cluster:
        [node] = cluster.nodes
        stream, before = tiered_stream(cluster), cluster.objects()
        stream.kinesis.delete_stream(StreamName=stream.name)
        eventually(lambda: metric(node, "objects") == 0, TIMEOUT_S)
        node.kill()
        node.start()
        time.sleep(DELETION_S)
        assert cluster.objects() == before and metric(node, "pending_deletes") == len(before)
        node.environment["LEVADA_TIERING_DELETE_DELAY_SECS"] = "1"
        node.upgrade()
        eventually(lambda: not cluster.objects(), TIMEOUT_S)
