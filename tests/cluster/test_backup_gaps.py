"""A backup that lacks a tiered object is written, but never counts as a complete one."""

import json
import time

import pytest
from support.backups import Dataset, continuous, listed, restored
from support.boto import client
from support.kinesis import iterator, kinesis_client, read
from support.operate import eventually, levada
from support.s3_server import BUCKET, S3Server
from support.tiering import Stream, TieredCluster, numbers


@pytest.fixture(scope="module")
def s3():
    with S3Server() as server:
        yield server


@pytest.fixture
def cluster(s3):
    with TieredCluster(s3) as cluster:
        yield cluster


def add_missing_object(cluster, stream):
    """Tiers one more record and deletes its object. Returns the object's key and contents."""
    stream.put(1)
    cluster.wait_tiered(stream.count)
    key = max(cluster.objects())
    contents = cluster.s3.get(key)
    cluster.s3.delete(key)
    return key, contents


def metrics(node):
    return {name: float(value) for name, value in (line.split() for line in node.text("/metrics").splitlines() if line.startswith("levada_backup_"))}


def problems(node):
    findings = json.loads(levada("doctor", "--json", endpoint=node.endpoint, check=False).stdout)["findings"]
    return [finding["text"] for finding in findings if finding["severity"] == "problem" and "backup, which" in finding["text"]]


@pytest.mark.parametrize(("kind", "is_bucket"), [("full", False), ("full", True), ("incremental", False)])
def test_an_incomplete_backup_fails_and_never_replaces_the_last_complete_one(s3, cluster, tmp_path, kind, is_bucket):
    [node] = cluster.nodes
    location = f"s3://{BUCKET}/backups-{cluster.prefix}" if is_bucket else tmp_path / "backups"
    flags = ["--incremental"] if kind == "incremental" else []

    def back_up():
        if kind == "full":
            time.sleep(1)  # Names have a precision of one second.
        return levada("backup", location, "--keep=1", "--json", *flags, endpoint=node.endpoint, environment=s3.environment, check=False)

    stream, queue = Stream(node), Dataset(node, "queue").add(node, 100)
    assert back_up().returncode == 0
    completed_by = time.time()
    # Only the complete backup needs these messages.
    sqs = client("sqs", node.endpoint)
    sqs.delete_queue(QueueUrl=sqs.get_queue_url(QueueName=queue.name)["QueueUrl"])
    key, contents = add_missing_object(cluster, stream)
    stream.put(1)
    cluster.wait_tiered(2)
    for _ in range(3):
        done = back_up()
        assert (done.returncode, json.loads(done.stdout)["gaps"]) == (1, 1) and key in done.stderr
    age_min = time.time() - completed_by
    assert metrics(node)[f'levada_backup_age_seconds{{kind="{kind}"}}'] >= age_min
    assert metrics(node)[f'levada_backup_gaps{{kind="{kind}"}}'] == 1
    assert "is incomplete" in problems(node)[0]

    complete, incomplete = listed(location, s3.environment)
    assert [(backup["gaps"], backup["error"]) for backup in (complete, incomplete)] == [(0, None), (1, None)]
    with restored(location, "--backup", complete["id"], environment=s3.environment) as copy:
        queue.check(copy)
    with restored(location, environment=s3.environment, has_gaps=True) as copy:
        kinesis = kinesis_client(copy.endpoint)
        assert numbers(read(kinesis, iterator(kinesis, stream.name), 1)[0]) == [1]

    s3.put(key, contents)
    assert back_up().returncode == 0
    assert [backup["gaps"] for backup in listed(location, s3.environment)] == [0]
    assert not problems(node) and metrics(node)[f'levada_backup_gaps{{kind="{kind}"}}'] == 0
    with restored(location, environment=s3.environment) as copy:
        stream.check(copy)


def test_a_continuous_backup_outlives_a_gap_and_then_exits_with_an_error(cluster, tmp_path):
    [node] = cluster.nodes
    add_missing_object(cluster, Stream(node))
    with continuous(node, tmp_path / "set", tmp_path / "log") as program:
        program.says("was written, but is incomplete", times=2)
        assert "is complete" not in program.log()
        program.process.terminate()
        eventually(lambda: program.process.poll() is not None)
        assert program.process.returncode == 1
    assert not [name for name in metrics(node) if name.startswith("levada_backup_age_seconds")]
    assert problems(node)
    levada("backup", "--forget", endpoint=node.endpoint)
    assert not problems(node)
