"""A cluster of the last release is upgraded node by node, and works while it runs both versions."""

import functools
import json
import subprocess
import time
from contextlib import ExitStack

import pytest
from botocore.exceptions import ClientError
from chaos import functions
from support import released, resources, writers
from support.aws import client
from support.backups import ALLOW_PLAINTEXT, Dataset
from support.incidents import KEY
from support.keys import allow
from support.nodes import Cluster, Patience, binary
from support.operate import address, check, eventually, levada, name, refused, spare_node, wait_for_sends
from support.scrub import CHECKPOINT_BYTES
from support.sqs import ACCESS_KEY, ENFORCED, SECRET_KEY
from support.store import Store
from support.workload import Load

TIMEOUT_S = 120
MODES = ["open", "enforce"]


def cluster_of(binaries, store, mode="open"):
    cluster = Cluster(len(binaries))
    for node, path in zip(cluster.nodes, binaries, strict=True):
        node.binary = path
        node.environment |= store.environment | (ENFORCED if mode == "enforce" else {})
    return cluster


def connector(node, access_key=ACCESS_KEY, secret_key=SECRET_KEY):
    """Clients by service. They retry, as applications do."""
    return functools.cache(lambda service: client(service, node.endpoint, access_key, secret_key, retries={"total_max_attempts": 5}))


def assert_reads(resource, connectors, value):
    """Polls, because a node's copy of the catalog may lag."""
    patience = Patience(30)
    while True:
        try:
            assert [resource.read(connect) for connect in connectors] == [value] * len(connectors), type(resource).__name__
            return
        except (AssertionError, ClientError):
            if patience.is_over():
                raise
            time.sleep(0.2)


def wait_for_progress(load, sources):
    """Waits until every workload has had more writes acknowledged."""

    def counts():
        core = {"standard": load.standard.sent, "fifo": load.fifo.sent, "stream": load.judge.stream.put}
        return core | {"topics": load.judge.topics.counts()[0]} | {type(each).__name__: len(each.acknowledged) for each in sources}

    before = counts()
    eventually(lambda: all(count >= before[kind] + 6 for kind, count in counts().items()), TIMEOUT_S, lambda: (before, counts()))


def create_reader(connect):
    """Returns the access key of a user who may only list queues."""
    connect("iam").create_user(UserName="reader")
    connect("iam").put_user_policy(UserName="reader", PolicyName="list", PolicyDocument=allow("sqs:ListQueues"))
    key = connect("iam").create_access_key(UserName="reader")["AccessKey"]
    return key["AccessKeyId"], key["SecretAccessKey"]


def assert_enforces(node, reader_key):
    reader, impostor = connector(node, *reader_key)("sqs"), connector(node, reader_key[0], "wrong")("sqs")
    assert reader.list_queues()["QueueUrls"]
    with pytest.raises(ClientError, match="AccessDenied"):
        reader.create_queue(QueueName="forbidden")
    with pytest.raises(ClientError, match="Signature"):
        impostor.list_queues()


def assert_nothing_missing(writer):
    eventually(lambda: not writer.missing(), TIMEOUT_S, lambda: f"{type(writer).__name__} lost {sorted(writer.missing())}")


@pytest.mark.parametrize("mode", MODES)
def test_a_rolling_upgrade_under_load_loses_nothing(last_binary, mode, tmp_path):
    with Store() as store, cluster_of([last_binary] * 3, store, mode) as cluster, ExitStack() as stack:
        endpoints, connectors = cluster.endpoints, [connector(node) for node in cluster.nodes]
        stored = [kind(connectors[0], kind.__name__) for kind in resources.KINDS]
        reader_key = create_reader(connectors[0])
        numbered = [kind(endpoints) for kind in (writers.Items, writers.Ciphertexts, writers.Users, writers.Datapoints)]
        numbered.append(writers.DeliveredRecords(endpoints, store))
        with ExitStack() as writing:
            for writer in numbered:
                writing.enter_context(writer)
            function = stack.enter_context(functions.Functions(endpoints, tmp_path))
            load = stack.enter_context(Load(endpoints, "upgrade", think_s=0.2, workers=2, stream=True, topics=True))
            wait_for_progress(load, [function, *numbered])
            first, second, third = cluster.nodes
            # The first node is also rolled back once.
            for node, path in ((first, binary()), (first, last_binary), (first, binary()), (second, binary()), (third, binary())):
                node.upgrade(path)
                cluster.wait_whole()
                wait_for_progress(load, [function, *numbered])
                if mode == "enforce":
                    for member in cluster.nodes:
                        assert_enforces(member, reader_key)

        check(load, cluster)
        violations, _ = function.count()
        assert not violations + function.crashed
        for resource in stored:
            assert_reads(resource, connectors, resources.INITIAL)
        for writer in numbered:
            assert_nothing_missing(writer)


@pytest.mark.parametrize("environment", [{}, KEY], ids=["plain", "encrypted"])
def test_a_held_upgrade_is_rolled_back_and_then_finalized_under_load(last_binary, environment, tmp_path):
    def checkpoint(nodes):
        """Changes the table, and writes enough for a checkpoint of each node, which purges the log."""
        table.add(nodes[0], 20)
        counts = [node.log_text().count("wrote a checkpoint") for node in nodes]
        client("s3", nodes[0].endpoint, retries={"total_max_attempts": 5}).put_object(Bucket="filler", Key="filler", Body=bytes(CHECKPOINT_BYTES))
        for node, count in zip(nodes, counts, strict=True):
            eventually(lambda node=node, count=count: node.log_text().count("wrote a checkpoint") > count, said=node.log_tail)

    def roll_to(path):
        """The first node misses two checkpoints, so it returns through a snapshot from the other version."""
        assert first.stop()
        for _ in range(2):
            checkpoint(cluster.nodes[1:])
        for node in cluster.nodes:
            node.upgrade(path)
            cluster.wait_whole()
            wait_for_sends(load)

    cluster = Cluster(3, partitions=1)
    for node in cluster.nodes:
        node.binary = last_binary
        node.environment |= environment | {"LEVADA_UPGRADE_HOLD": "true", "LEVADA_LOG": "info,levada_replica::machine=debug"}
    with cluster, Load(cluster.endpoints, "held", think_s=0.1, workers=2, stream=True, topics=True) as load:
        first, ids = cluster.nodes[0], [name(node) for node in cluster.nodes]
        client("s3", first.endpoint).create_bucket(Bucket="filler")
        table = Dataset(first, "table").add(first, 200)
        roll_to(binary())
        levada("backup", tmp_path / "held", ALLOW_PLAINTEXT, endpoint=first.endpoint)
        restore = [last_binary, "restore", tmp_path / "held", "--data", tmp_path / "restored"]
        subprocess.run(restore, check=True, env=environment)
        roll_to(last_binary)
        table.check(first)
        roll_to(binary())
        levada("upgrade", "finalize", endpoint=first.endpoint)
        eventually(lambda: not any((node.data_dir / "checkpoints/db").exists() for node in cluster.nodes))
        check(load, cluster)
        assert first.stop()
        first.binary = last_binary
        assert first.launch().process.wait(TIMEOUT_S) == 1 and "but this release supports up to 1" in first.log_text()
        table.check(first.upgrade())
        assert [name(node) for node in cluster.nodes] == ids, "a node has resynced"


class TestMixedVersions:
    @pytest.fixture(scope="class")
    @staticmethod
    def versions(last_binary, store):
        with cluster_of([last_binary, binary(), last_binary], store, "enforce") as cluster:
            yield {"old": connector(cluster.nodes[0]), "new": connector(cluster.nodes[1])}

    @pytest.mark.parametrize(("creator", "other"), [("old", "new"), ("new", "old")])
    @pytest.mark.parametrize("kind", resources.KINDS)
    def test_each_version_reads_and_updates_what_the_other_wrote(self, versions, kind, creator, other):
        resource = kind(versions[creator], f"{kind.__name__}-{creator}")
        assert_reads(resource, versions.values(), resources.INITIAL)
        for value, version in enumerate((other, creator), resources.INITIAL + 1):
            resource.update(versions[version], value)
            assert_reads(resource, versions.values(), value)


@pytest.mark.parametrize("released_binary", [released.FORMAT_6], indirect=True)
def test_a_version_cannot_be_skipped_but_an_unfinalized_upgrade_is_migrated(released_binary, last_binary, store):
    def data_format(node):
        return json.loads(levada("upgrade", "status", "--json", endpoint=node.endpoint).stdout)["format"]

    with cluster_of([released_binary] * 3, store) as cluster, Load(cluster.endpoints, "skip", think_s=0.2, workers=2) as load:
        first, second, _ = cluster.nodes
        first.stop()
        first.binary = None
        first.launch()
        advice = "run 0.4.0 on every node first"
        eventually(lambda: advice in (first.text("/health/ready") or ""))
        eventually(lambda: advice in first.log_text() and advice in second.log_text())
        assert first.status("/health/serving") == 503

        for node in cluster.nodes:
            node.upgrade(last_binary)
            cluster.wait_whole()
        assert data_format(second) == 6
        first.upgrade()
        eventually(lambda: data_format(second) == 8)
        first.upgrade(last_binary)
        cluster.wait_whole()
        check(load, cluster)


@pytest.mark.parametrize("released_binary", [released.FORMAT_6], indirect=True)
def test_a_majority_continues_to_serve_beside_a_rejected_member(released_binary):
    with Cluster(3) as cluster:
        first, _, third = cluster.nodes
        third.kill()
        third.wipe()
        third.binary = released_binary
        third.launch()
        eventually(lambda: "rejecting a peer" in first.log_text())
        first.wait_for("/health/serving", 10)


def test_membership_changes_are_rejected_while_version_numbers_differ(store, tmp_path):
    # Only the number matters here, so the test needs no build of a release.
    current = subprocess.run([binary(), "version"], check=True, capture_output=True, text=True).stdout.split()[1]
    major, minor, _ = current.split(".")
    previous = f"{major}.{int(minor) - 1}.0"
    assert len(previous) == len(current), "the number is replaced in place"
    relabelled = tmp_path / "levada"
    relabelled.write_bytes(binary().read_bytes().replace(current.encode(), previous.encode()))
    relabelled.chmod(0o755)
    with cluster_of([binary(), binary(), relabelled], store) as cluster:
        endpoint = cluster.endpoints[0]

        def doctor_warns():
            return "finish the upgrade" in levada("doctor", endpoint=endpoint, check=False).stdout

        eventually(doctor_warns)
        for command, node in (("add", spare_node(cluster)), ("remove", cluster.nodes[1])):
            assert "finish the upgrade first" in refused("cluster", command, address(node), endpoint=endpoint)
        cluster.nodes[2].upgrade()
        eventually(lambda: not doctor_warns())
