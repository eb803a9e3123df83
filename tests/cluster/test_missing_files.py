"""A used data directory that lacks files does not start empty, and an interrupted start damages nothing."""

import json
import os
import shutil
import stat
from contextlib import suppress

import pytest
from botocore.exceptions import ClientError
from support import log_files
from support.aws import sqs_client
from support.nodes import Cluster, NotReady
from support.operate import eventually, levada, name

BODIES = [f"{number:03}" + os.urandom(10_000).hex() for number in range(60)]


def send(node, bodies):
    sqs = sqs_client(node.endpoint)
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    for body in bodies:
        sqs.send_message(QueueUrl=url, MessageBody=body)


def stored(node):
    sqs, bodies = sqs_client(node.endpoint), []
    url = sqs.get_queue_url(QueueName="orders")["QueueUrl"]
    while messages := sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10).get("Messages"):
        bodies += [message["Body"] for message in messages]
    return sorted(bodies)


@pytest.fixture(scope="module")
def used(tmp_path_factory):
    """The directory of a killed node. Its first 50 messages are only in checkpoints and blocks, the others only in the log."""
    directory = tmp_path_factory.mktemp("used")
    with Cluster(1, directory / "first", partitions=1) as first:
        send(first.nodes[0], BODIES[:50])
    second = Cluster(1, directory / "second")
    levada("recover", first.nodes[0].data_dir, "--data", second.nodes[0].data_dir)
    with second:
        send(second.nodes[0], BODIES[50:])
    for spare in second.nodes[0].data_dir.glob("log/*.reserved"):
        spare.unlink()
    return second.nodes[0].data_dir


@pytest.fixture
def node(used):
    cluster = Cluster(1)
    shutil.copytree(used, cluster.nodes[0].data_dir)
    yield cluster.nodes[0]
    cluster.close()


def damage(node, store, fault):
    path = node.data_dir / store
    if fault == "newest file deleted":
        log_files.newest(node)[0].unlink()
    elif fault == "truncated":
        newest, end = log_files.newest(node)
        os.truncate(newest, end - 50_000)
    else:
        shutil.rmtree(path)
        if fault == "empty":
            (path / "lost+found").mkdir(parents=True)


def contents(directory):
    return {path: path.is_file() and path.read_bytes() for path in directory.rglob("*")}


@pytest.mark.parametrize(
    ("store", "fault"),
    [
        *[(store, fault) for store in ("log", "checkpoints", "blocks") for fault in ("missing", "empty")],
        ("log", "newest file deleted"),
        ("log", "truncated"),
    ],
)
def test_a_single_node_refuses_to_start_until_the_files_are_back(used, node, store, fault, tmp_path):
    damage(node, store, fault)
    # Opening an intact log or checkpoint store can change its files.
    watched = node.data_dir if store == "log" else node.data_dir / store
    before = watched.exists(), contents(watched)
    # A new master key must not encrypt what remains.
    key = tmp_path / "master.key"
    key.write_text("ab" * 32)
    node.environment["LEVADA_ENCRYPTION_KEY_FILE"] = str(key)
    for _ in ("with the key", "without it"):
        with pytest.raises(NotReady, match="ended with 1"):
            node.start()
        message = node.log_text().splitlines()[-1]
        assert all(text in message for text in (f"data/{store}", "put them back", "levada recover", "backup")), message
        node.environment.pop("LEVADA_ENCRYPTION_KEY_FILE", None)
    doctor = levada("doctor", "--data", node.data_dir, check=False)
    assert doctor.returncode == 1 and f"data/{store}" in doctor.stdout, doctor.stdout
    assert (watched.exists(), contents(watched)) == before

    shutil.copytree(used / store, node.data_dir / store, dirs_exist_ok=True)
    assert stored(node.start()) == BODIES


@pytest.mark.parametrize(("fault", "remaining"), [("missing", 50), ("truncated", 57)])
def test_recover_accepts_the_loss(node, fault, remaining, tmp_path):
    damage(node, "log", fault)
    old = node.data_dir.rename(tmp_path / "old")
    report = json.loads(levada("recover", old, "--data", node.data_dir, "--json").stdout)
    assert "may lack acknowledged writes" in report["partitions"][0]["warnings"][0]
    assert stored(node.start()) == BODIES[:remaining]


def test_stores_that_the_log_can_rebuild_may_be_missing():
    with Cluster(1, partitions=1) as cluster:
        [node] = cluster.nodes
        send(node, BODIES)
        node.kill()
        for store in ("checkpoints", "blocks"):
            damage(node, store, "missing")
        assert stored(node.start()) == BODIES


def test_blocks_may_be_missing_once_their_messages_are_deleted(node):
    sqs = sqs_client(node.start().endpoint)
    sqs.delete_queue(QueueUrl=sqs.get_queue_url(QueueName="orders")["QueueUrl"])
    send(node, ["after the deletion"])
    node.kill()
    damage(node, "blocks", "empty")
    assert stored(node.start()) == ["after the deletion"]


def test_a_member_without_its_log_resyncs():
    with Cluster(3, partitions=1) as cluster:
        node = cluster.nodes[2]
        send(node, BODIES[:5])
        was = name(node)
        node.kill()
        damage(node, "log", "missing")
        node.start()
        assert name(node) != was and "contains no log files" in node.log_text()
        assert stored(node) == BODIES[:5]


@pytest.mark.parametrize("file", ["pages/manifest.tmp", "pages/1-9999999999.pages", "index/db"])
def test_the_files_of_an_interrupted_checkpoint_are_not_corruption(node, tmp_path, file):
    path = node.data_dir / "checkpoints" / file
    path.parent.mkdir(exist_ok=True)
    path.write_text("torn")
    assert "PROBLEM" not in levada("doctor", "--data", node.data_dir, check=False).stdout.replace("PROBLEM  fsync", "")
    assert "warning" not in levada("recover", node.data_dir, "--data", tmp_path / "new").stdout
    assert stored(node.start()) == BODIES


def test_files_are_private(used, node):
    for path in node.data_dir.glob("[lc]*/*"):
        path.chmod(0o775 if path.is_dir() else 0o664)
    for directory in (used, node.start().data_dir):
        paths = [path for store in ("log", "checkpoints", "blocks") for path in (directory / store).rglob("*")]
        assert not [path for path in paths if stat.S_IMODE(path.stat().st_mode) & 0o077]


def test_doctor_reports_a_missing_block_once_a_read_has_failed(node):
    sqs = sqs_client(node.start().endpoint)
    for path in (node.data_dir / "blocks").glob("*.blocks"):
        os.truncate(path, 0)
    with suppress(ClientError):
        sqs.receive_message(QueueUrl=sqs.get_queue_url(QueueName="orders")["QueueUrl"], MaxNumberOfMessages=10)
    eventually(lambda: "orders has lost data" in levada("doctor", endpoint=node.endpoint, check=False).stdout, said=node.log_tail)


@pytest.mark.parametrize("fault", ["truncated", "replaced"])
def test_doctor_reports_a_missing_block_file_before_any_read(node, fault):
    for path in (node.data_dir / "blocks").glob("*.blocks"):
        os.truncate(path, 0)
        if fault == "replaced":
            path.rename(path.with_name("9" + path.name[1:]))
    assert "orders has lost data" in levada("doctor", endpoint=node.start().endpoint, check=False).stdout
