"""Incremental and continuous backups to a directory."""

import json
import random
import shutil
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import released
from support.aws import arn_of, receive_all
from support.backups import PLAINTEXT, Dataset, back_up, continuous, listed, restored, small_cluster, wait_for_backup
from support.boto import client
from support.guarded import guarded_cluster
from support.nodes import Cluster
from support.operate import eventually, levada, refused

KEY = {"LEVADA_ENCRYPTION_KEY": "5a" * 32}


@pytest.fixture
def node():
    with small_cluster() as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def location(tmp_path):
    return tmp_path / "set"


def files(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def size(directory):
    return sum(map(len, files(directory).values()))


@pytest.mark.parametrize(
    ("kind", "count", "value_bytes"),
    [
        ("table", 3_000, 100),
        pytest.param("fifo", 800, 8_000, marks=pytest.mark.slow),
        pytest.param("queue", 3_000, 8_000, marks=pytest.mark.slow),
        pytest.param("stream", 2_000, 4_000, marks=pytest.mark.slow),
    ],
)
def test_one_percent_new_data_uploads_under_five_percent(tmp_path, location, kind, count, value_bytes):
    with small_cluster(3, KEY) as cluster:
        first, second, _ = cluster.nodes
        data = Dataset(first, kind, value_bytes).add(first, count)
        levada("backup", tmp_path / "full", endpoint=first.endpoint)
        back_up(first, location)
        before = size(location)
        data.add(first, count // 100)
        uploaded = back_up(second, location)["uploaded_bytes"]
    print(f"{kind}: {uploaded / size(tmp_path / 'full'):.2%}")
    assert size(location) - before == uploaded < size(tmp_path / "full") * 0.05
    assert not any(PLAINTEXT.encode() in content for content in files(location).values())
    assert "master key" in refused("restore", location, "--data", tmp_path / "no-key")
    with restored(location, environment=KEY) as new:
        data.check(new)


def test_retention_and_choosing_a_backup(node, location, tmp_path):
    queue, table = Dataset(node, "fifo", 50_000).add(node, 120), Dataset(node, "table", 100)
    back_up(node, location, "--keep", 2)
    full_size = size(location)
    queue.check(node)
    for _ in range(4):
        table.add(node, 5)
        back_up(node, location)
    assert [backup["id"] for backup in listed(location)] == ["4", "5"]
    assert size(location) < full_size / 10
    assert not any(path.stat().st_mode & 0o077 for path in location.rglob("*"))
    for unknown in ("3", "6", "", "../4"):
        assert f'has no backup "{unknown}"' in refused("restore", location, "--backup", unknown, "--data", tmp_path / "no")
    with restored(location, "--backup", 4) as new:
        table.check(new, 15)


def test_other_clusters_and_other_files_are_left_alone(node, location, tmp_path):
    back_up(node, location)
    with restored(location) as new:
        assert "levada_backup_age_seconds{" not in new.text("/metrics")
        for mode in ("--incremental", "--continuous"):
            before = files(location)
            assert "holds the backups of cluster" in refused("backup", location, mode, "--keep", 1, endpoint=new.endpoint)
            assert files(location) == before
            (location / "backup-set.json").unlink(missing_ok=True)
    assert back_up(node, location)["id"] == "2"
    assert "is not empty" in refused("backup", location, endpoint=node.endpoint)
    assert "not an incremental backup set" in refused("backup", tmp_path, "--continuous", endpoint=node.endpoint)


def test_missing_manifests_are_named(node, location, tmp_path):
    data = Dataset(node, "stream")
    for _ in range(3):
        data.add(node, 1)
        back_up(node, location)
    first, _, third = sorted((location / "manifests").iterdir())
    first.unlink()
    assert str(first) in listed(location)[0]["error"]
    assert str(first) in refused("restore", location, "--backup", 1, "--data", tmp_path / "no")
    third.unlink()
    assert f"{third} does not exist" in levada("restore", location, "--data", tmp_path / "new").stderr


def test_a_damaged_manifest_is_named_and_superseded(node, location, tmp_path):
    data = Dataset(node, "stream").add(node, 100)
    back_up(node, location)
    back_up(node, location)
    newest = max((location / "manifests").iterdir())
    newest.write_bytes(newest.read_bytes()[:-1])
    assert str(newest) in refused("restore", location, "--data", tmp_path / "no")
    assert [backup["error"] is None for backup in listed(location)] == [True, False]
    assert str(newest) in back_up(node, location, "--keep", 2)["stderr"]
    back_up(node, location)
    assert not newest.exists()
    with restored(location) as new:
        data.check(new)


@pytest.mark.parametrize("flags", [["--incremental"], pytest.param([], marks=pytest.mark.slow)])
def test_backups_complete_while_partitions_send_to_each_other(node, location, flags):
    sqs, sns = client("sqs", node.endpoint), client("sns", node.endpoint)
    url = sqs.create_queue(QueueName="subscriber")["QueueUrl"]
    topics = [sns.create_topic(Name=f"topic-{number}")["TopicArn"] for number in range(4)]
    for topic in topics:
        raw = {"RawMessageDelivery": "true"}
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, url), Attributes=raw)
    published, stop = [], threading.Event()

    def publish(topic):
        while not stop.is_set():
            entries = [{"Id": str(number), "Message": random.randbytes(8).hex()} for number in range(4)]
            assert not sns.publish_batch(TopicArn=topic, PublishBatchRequestEntries=entries)["Failed"]
            published.extend(entry["Message"] for entry in entries)

    with ThreadPoolExecutor(len(topics)) as pool:
        publishers = pool.map(publish, topics)
        try:
            eventually(lambda: len(published) > 50)
            expected = set(published)
            levada("backup", location, *flags, endpoint=node.endpoint)
        finally:
            stop.set()
        list(publishers)
    assert sorted(message["Body"] for message in receive_all(sqs, url, len(published))) == sorted(published)
    with restored(location) as new:
        sqs, sns = client("sqs", new.endpoint), client("sns", new.endpoint)
        url = sqs.get_queue_url(QueueName="subscriber")["QueueUrl"]
        for number, topic in enumerate(topics * 5):
            sns.publish(TopicArn=topic, Message=f"after-{number}")
            expected.add(f"after-{number}")
        while expected:
            response = sqs.receive_message(
                QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=20, VisibilityTimeout=600
            )
            assert response.get("Messages"), f"lost: {expected}"
            expected -= {message["Body"] for message in response["Messages"]}


def test_the_age_is_exported_and_doctor_warns_when_overdue(node, location, tmp_path):
    def findings():
        document = json.loads(levada("doctor", "--json", endpoint=node.endpoint, check=False).stdout)
        return [finding["severity"] for finding in document["findings"] if "backup started" in finding["text"]]

    levada("backup", tmp_path / "full", endpoint=node.endpoint)
    assert findings() == ["ok"]
    with continuous(node, location, tmp_path / "log") as program:
        program.says("is complete")
        program.process.terminate()
        program.ends()
    node.upgrade()
    eventually(lambda: findings() == ["ok", "warning"])
    metrics = dict(line.split() for line in node.text("/metrics").splitlines() if line.startswith("levada_backup_"))
    ages = [float(metrics[f'levada_backup_age_seconds{{kind="{kind}"}}']) for kind in ("full", "continuous")]
    assert ages[0] > ages[1] > 10
    assert metrics["levada_backup_interval_seconds"] == "1"
    levada("backup", "--forget", endpoint=node.endpoint)
    assert findings() == []


def test_the_backup_token_is_required_and_sufficient(location):
    token = {"LEVADA_ADMIN_BACKUP_TOKEN": "0123456789abcdef" * 2}
    with guarded_cluster(**token) as cluster:
        (node,) = cluster.nodes
        refused("backup", location, "--continuous", endpoint=node.endpoint)
        assert not location.exists()
        assert "levada:" not in back_up(node, location, environment=token)["stderr"]


@pytest.mark.slow
def test_a_new_master_key_gets_a_new_data_key(location, tmp_path):
    new_key = {"LEVADA_ENCRYPTION_KEY": "6b" * 32}
    (tmp_path / "old.key").write_text(KEY["LEVADA_ENCRYPTION_KEY"])
    with small_cluster(1, KEY) as cluster:
        (node,) = cluster.nodes
        data = Dataset(node, "stream").add(node, 100)
        first = back_up(node, location)
        node.environment |= new_key | {"LEVADA_ENCRYPTION_OLD_KEY_FILE": str(tmp_path / "old.key")}
        node.upgrade()
        assert back_up(node, location)["uploaded_bytes"] > first["bytes"] * 0.9
    for number, key in ((1, KEY), (2, new_key)):
        with restored(location, "--backup", number, environment=key) as new:
            data.check(new)


@pytest.mark.slow
def test_a_disk_rollback_does_not_reuse_blocks(node, location, tmp_path):
    data = Dataset(node, "stream")
    node.stop()
    shutil.copytree(node.data_dir, tmp_path / "snapshot")
    data.add(node.start(), 500)
    for _ in range(5):
        back_up(node, location)
    node.stop()
    node.wipe()
    shutil.copytree(tmp_path / "snapshot", node.data_dir)
    data.values.clear()
    data.add(node.start(), 800)
    assert "rollback" in back_up(node, location)["stderr"]
    with restored(location) as new:
        data.check(new)


@pytest.mark.slow
def test_the_object_count_is_bounded_without_a_cache(node, location):
    stream, table = Dataset(node, "stream", 140_000), Dataset(node, "table", 100).add(node, 500)
    for _ in range(100):
        stream.add(node, 2)
        table.add(node, 1)
        back_up(node, location, "--keep", 1, "--cache-mib", 0)
        assert len(list(location.glob("*/*"))) < 72
    with restored(location) as new:
        stream.check(new)
        table.check(new)


@pytest.mark.slow
def test_two_writers_that_are_killed_and_suspended_on_five_nodes(location, tmp_path):
    rng = random.Random(1)
    with small_cluster(5) as cluster:
        first = cluster.nodes[0]
        datasets = [Dataset(first, kind, 20_000) for kind in ("queue", "fifo", "stream", "table")]
        for number in range(8):
            a, b = rng.sample(cluster.nodes, 2)
            with (
                continuous(a, location, tmp_path / f"a{number}", "--keep", "1") as one,
                continuous(b, location, tmp_path / f"b{number}", "--keep", "3") as other,
            ):
                time.sleep(rng.random() / 4)
                other.process.send_signal(signal.SIGSTOP)
                for data in datasets:
                    data.add(first, 10)
                wait_for_backup(one)
                other.process.send_signal(signal.SIGCONT)
                wait_for_backup(one, other)
                time.sleep(rng.random())
                assert (one.process.poll(), other.process.poll()) == (None, None)
            for backup in listed(location):
                levada("restore", location, "--backup", backup["id"], "--data", tmp_path / "check")
                shutil.rmtree(tmp_path / "check")
        levada("cluster", "partitions", 6, endpoint=first.endpoint)
        cluster.wait_whole()
        assert back_up(first, location)["partitions"] == 7
    with restored(location) as new:
        for data in datasets:
            data.check(new)


def test_backups_work_between_this_version_and_the_last_release(last_binary, tmp_path):
    cluster = Cluster(3, partitions=3)
    old, new, _ = cluster.nodes
    old.binary = last_binary
    with cluster:
        data = Dataset(new, "stream").add(new, 200)
        for name, node in (("old", old), ("new", new)):
            for mode in ([], ["--incremental"]):
                directory = tmp_path / f"{name}-node"
                command = [last_binary, "backup", directory / f"old{len(mode)}", *mode, "--endpoint", node.endpoint]
                subprocess.run(command, check=True, capture_output=True)
                levada("backup", directory / f"new{len(mode)}", *mode, "--allow-plaintext-secrets", endpoint=node.endpoint)
    for backup in tmp_path.glob("*-node/*"):
        with restored(backup) as new:
            data.check(new)


@pytest.mark.parametrize("released_binary", [released.FORMAT_3, released.FORMAT_5, released.FORMAT_6], indirect=True)
def test_a_backup_of_an_earlier_release_is_restored_despite_an_upgrade_hold(released_node, released_binary, tmp_path):
    data = Dataset(released_node, "stream").add(released_node, 200)
    subprocess.run([released_binary, "backup", tmp_path / "old", "--endpoint", released_node.endpoint], check=True, capture_output=True)
    with restored(tmp_path / "old", environment={"LEVADA_UPGRADE_HOLD": "true"}) as new:
        data.check(new)
