"""`levada recover`, and the commands of docs/operations/lost-majority.md."""

import hashlib
import json
import shutil
import subprocess

import pytest
from support import walk
from support.aws import arn_of, client, receive_all, sqs_client
from support.backups import back_up, restored
from support.firehose import kinesis_stream
from support.nodes import Cluster, binary
from support.operate import address, eventually, levada, refused
from support.s3_server import S3Server
from support.tiering import Stream, TieredCluster

KEY = {"LEVADA_ENCRYPTION_KEY": "5a" * 32}
RETRIES = {"total_max_attempts": 5}
PORT_OFFSET = 11_300


def cluster_of(count, environment=None, program=None):
    cluster = Cluster(count)
    for node in cluster.nodes:
        node.environment |= {"LEVADA_PARTITIONS": "6"} | (environment or {})
        node.binary = program
    return cluster


def fingerprint(directory):
    return {
        path: (path.stat().st_mode, path.stat().st_mtime_ns, path.is_file() and hashlib.sha256(path.read_bytes()).digest())
        for path in [directory, *directory.rglob("*")]
    }


def recovered(*directories, environment=None):
    """A one-node cluster that has not been started, and the report."""
    new = cluster_of(1, environment)
    before = list(map(fingerprint, directories))
    done = levada("recover", *directories, "--data", new.nodes[0].data_dir, "--json", environment=environment)
    assert list(map(fingerprint, directories)) == before
    return new, json.loads(done.stdout)


def send(node, queue, bodies):
    sqs = sqs_client(node.endpoint, retries=RETRIES)
    fifo = queue.endswith(".fifo")
    attributes = {"FifoQueue": "true", "ContentBasedDeduplication": "true"} if fifo else {}
    url = sqs.create_queue(QueueName=queue, Attributes=attributes)["QueueUrl"]
    for body in bodies:
        sqs.send_message(QueueUrl=url, MessageBody=body, **({"MessageGroupId": "g"} if fifo else {}))
    return url


def receive(node, queue, count):
    sqs = sqs_client(node.endpoint, retries=RETRIES)
    return [m["Body"] for m in receive_all(sqs, sqs.get_queue_url(QueueName=queue)["QueueUrl"], count)]


@pytest.mark.parametrize("version", ["current", pytest.param("released", marks=pytest.mark.slow)])
def test_a_killed_encrypted_survivor_has_every_write_that_it_acknowledged(version, request, tmp_path):
    program = request.getfixturevalue("released_binary") if version == "released" else None
    bodies = [f"secret-{n}-" * 4_000 for n in range(10)]
    with cluster_of(3, KEY, program) as old:
        survivor, second, third = old.nodes
        third.kill()
        send(second, "orders.fifo", bodies)
        second.kill()
        words = ("recover", survivor.data_dir, "--data", tmp_path / "new")
        assert "stop the node first" in refused(*words, environment=KEY)
        survivor.kill()
        assert "key" in refused(*words)
        assert "key" in refused(*words, environment={"LEVADA_ENCRYPTION_KEY": "11" * 32})
        assert not (tmp_path / "new").exists()
        # The third node is stale, so its replicas must not be chosen.
        new, report = recovered(survivor.data_dir, third.data_dir, environment=KEY)
    [partition] = [p for p in report["partitions"] if "queue 000000000000/us-east-1/orders.fifo" in p["resources"]]
    assert partition["source"] == str(survivor.data_dir) and partition["last_write_ms"]
    assert not any(b"secret-" in path.read_bytes() for path in new.directory.rglob("*") if path.is_file())
    with new:
        assert receive(new.nodes[0], "orders.fifo", len(bodies)) == bodies


@pytest.mark.slow
def test_a_survivor_of_five_reports_missing_partitions_and_all_resources_work():
    queues = [f"q{n}.fifo" for n in range(6)]
    with cluster_of(5) as old:
        first = old.nodes[0]
        sns, kinesis = (client(service, first.endpoint, retries=RETRIES) for service in ("sns", "kinesis"))
        sink = arn_of(sqs_client(first.endpoint), send(first, "sink.fifo", []))
        attributes = {"FifoTopic": "true", "ContentBasedDeduplication": "true"}
        topics = [sns.create_topic(Name=queue, Attributes=attributes)["TopicArn"] for queue in queues]
        checkpoints = {}
        for queue, topic in zip(queues, topics, strict=True):
            send(first, queue, ["old"])
            sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=sink, Attributes={"RawMessageDelivery": "true"})
            sns.publish(TopicArn=topic, Message="old", MessageGroupId="g")
        for queue in queues:
            kinesis_stream(kinesis, queue, "PROVISIONED")
            checkpoints[queue] = kinesis.put_record(StreamName=queue, Data=b"old", PartitionKey="k")["SequenceNumber"]
        receive(first, "sink.fifo", len(topics))

        def lag():
            statuses = (node.document("/_levada/status", 60) for node in old.nodes)
            return sum(sum(p["lag"].values()) for status in statuses for p in status["partitions"])

        eventually(lambda: lag() == 0)
        for node in old.nodes:
            node.kill()
        whole, report = recovered(*(node.data_dir for node in old.nodes[:3]))
        whole.close()
        assert all(p["replica"] != "missing" for p in report["partitions"])
        new, report = recovered(first.data_dir)
    lost = {name for p in report["partitions"] if p["replica"] == "missing" for name in p["resources"]}
    assert lost
    with new:
        [node] = new.nodes
        sns, kinesis = client("sns", node.endpoint), client("kinesis", node.endpoint)
        for queue, topic in zip(queues, topics, strict=True):
            expected = ["new"] if f"queue 000000000000/us-east-1/{queue}" in lost else ["old", "new"]
            send(node, queue, ["new"])
            assert receive(node, queue, len(expected)) == expected
            sns.publish(TopicArn=topic, Message=queue, MessageGroupId="g")
            shard = kinesis.put_record(StreamName=queue, Data=b"new", PartitionKey="k")["ShardId"]
            start = {"ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "StartingSequenceNumber": checkpoints[queue]}
            at = kinesis.get_shard_iterator(StreamName=queue, ShardId=shard, **start)["ShardIterator"]
            assert [record["Data"] for record in kinesis.get_records(ShardIterator=at)["Records"]] == [b"new"]
        assert sorted(receive(node, "sink.fifo", len(queues))) == queues


@pytest.mark.slow
def test_tiered_records_are_read_in_place():
    with S3Server() as s3, TieredCluster(s3, **KEY) as old:
        stream = Stream(old.nodes[0])
        stream.put(3)
        old.wait_tiered(3)
        old.nodes[0].kill()
        new, report = recovered(old.nodes[0].data_dir, environment=old.nodes[0].environment)
        with new:
            assert sum(p["tiered_objects"] for p in report["partitions"]) == len(old.objects())
            stream.check(new.nodes[0])


@pytest.mark.slow
def test_service_metadata_and_keys_survive_a_recovery_and_a_restore(tmp_path):
    alarm = {"AlarmName": "a", "Namespace": "n", "MetricName": "m", "Statistic": "Sum", "Period": 60, "Threshold": 1}
    alarm |= {"EvaluationPeriods": 1, "ComparisonOperator": "GreaterThanThreshold"}
    resources = [
        ("iam", "create_user", {"UserName": "u"}, "list_users", "Users"),
        ("sns", "create_topic", {"Name": "t"}, "list_topics", "Topics"),
        ("glue", "create_database", {"DatabaseInput": {"Name": "d"}}, "get_databases", "DatabaseList"),
        ("kinesisvideo", "create_stream", {"StreamName": "v"}, "list_streams", "StreamInfoList"),
        ("cloudwatch", "put_metric_alarm", alarm, "describe_alarms", "MetricAlarms"),
    ]

    def names(node):
        lists = (getattr(client(service, node.endpoint), action)()[key] for service, _, _, action, key in resources)
        return [[value for item in items for key, value in item.items() if key.endswith(("Name", "Arn"))] for items in lists]

    with cluster_of(1, KEY) as old:
        [node] = old.nodes
        for service, action, parameters, *_ in resources:
            getattr(client(service, node.endpoint), action)(**parameters)
        kms = client("kms", node.endpoint)
        ciphertext = kms.encrypt(KeyId=kms.create_key()["KeyMetadata"]["KeyId"], Plaintext=b"secret")["CiphertextBlob"]
        expected = names(node)
        assert all(expected)
        back_up(node, tmp_path / "set")
        node.kill()
        new, _ = recovered(node.data_dir, environment=KEY)
    with new, restored(tmp_path / "set", environment=KEY) as from_backup:
        for node in (new.nodes[0], from_backup):
            assert names(node) == expected
            assert client("kms", node.endpoint).decrypt(CiphertextBlob=ciphertext)["Plaintext"] == b"secret"


def test_old_members_cannot_join_or_change_the_new_cluster(tmp_path):
    with cluster_of(3) as cluster:
        survivor, second, third = cluster.nodes
        third.kill()
        send(second, "orders.fifo", ["before"])
        second.kill()
        survivor.kill()
        shutil.move(survivor.data_dir, tmp_path / "old")
        levada("recover", tmp_path / "old", "--data", survivor.data_dir, "--peers-address", address(survivor))
        survivor.start()
        second.launch()
        third.start()
        send(third, "orders.fifo", ["old cluster"])
        send(survivor, "orders.fifo", ["new cluster"])
        assert receive(survivor, "orders.fifo", 2) == ["before", "new cluster"]
        assert len(survivor.document("/_levada/status", 60)["members"]) == 1


@pytest.fixture(scope="module")
def stopped():
    """A directory whose messages are in blocks and no longer in the log, and their bodies by queue."""
    bodies = {queue: [f"<{queue} {n:02}>" + "x" * 100_000 for n in range(10)] for queue in ("plain", "ordered.fifo")}
    with cluster_of(1) as old:
        for queue, each in bodies.items():
            send(old.nodes[0], queue, each)
        old.nodes[0].kill()
        new, _ = recovered(old.nodes[0].data_dir)
    yield new.nodes[0].data_dir, bodies
    new.close()


def test_only_the_records_of_a_corrupt_block_are_discarded(stopped, tmp_path):
    intact, bodies = stopped
    corrupt = shutil.copytree(intact, tmp_path / "corrupt")
    for path in corrupt.glob("blocks/*"):
        path.write_bytes(path.read_bytes().replace(b" 04>x", b" 04>y"))
    whole, report = recovered(corrupt, intact)
    whole.close()
    assert not any(p["warnings"] for p in report["partitions"])
    new, report = recovered(corrupt)
    with new:
        levada("backup", tmp_path / "backup", endpoint=new.endpoints[0])
        for queue, sent in bodies.items():
            assert f"discarded 3 unreadable records of queue 000000000000/us-east-1/{queue}" in json.dumps(report)
            assert sorted(receive(new.nodes[0], queue, 7)) == sent[:3] + sent[6:]


def test_invalid_directories_are_rejected(stopped, tmp_path):
    old, _ = stopped
    before = fingerprint(old)
    new, other = tmp_path / "new", tmp_path / "other"
    (tmp_path / "link").symlink_to(old)
    for target in (old, old / "a/b", tmp_path / "link/new"):
        assert "overlap" in refused("recover", old, "--data", target)
    assert "No such file" in refused("recover", other, "--data", new)
    assert "node.json does not exist" in refused("recover", old / "log", "--data", new)
    levada("recover", old, "--data", other)
    assert "not empty" in refused("recover", old, "--data", other)
    assert "different clusters" in refused("recover", old, other, "--data", new)
    with max(other.glob("log/*.raftlog")).open("r+b") as log:
        log.write(b"?")
    assert "log is corrupt" in refused("recover", other, "--data", new)
    assert not new.exists() and fingerprint(old) == before


def test_an_interrupted_recovery_can_be_repeated(stopped, tmp_path):
    old, _ = stopped
    new = tmp_path / "new"
    with subprocess.Popen([binary(), "recover", old, "--data", new], stderr=subprocess.PIPE) as process:
        process.stderr.readline()
        process.kill()
    assert not (new / "node.json").exists()
    levada("recover", old, "--data", new)
    # The state just before the last rename.
    (new / "restoring").mkdir()
    (new / "node.json").rename(new / "restoring/node.json")
    assert "2 queues" in levada("recover", old, "--data", new).stdout


def test_the_runbook(tmp_path):
    steps = [
        "scripts/cluster up",
        "scripts/cluster kill 3",
        walk.sqs(4567, "CreateQueue&QueueName=orders"),
        walk.sqs(4567, "SendMessage&MessageBody=survived"),
        "scripts/cluster kill 2",
        *walk.blocks("docs/operations/lost-majority.md"),
        "kill -9 %1",
        walk.sqs(4568, "ReceiveMessage&WaitTimeSeconds=20"),
    ]
    assert "<Body>survived</Body>" in walk.walk(steps, tmp_path, PORT_OFFSET)
