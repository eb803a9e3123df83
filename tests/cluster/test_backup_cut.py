"""A backup is the state of all partitions at one instant, however long it takes to copy."""

import time

import pytest
from support import firehose, relay
from support.aws import client
from support.backups import restored, small_cluster
from support.buckets import keys, read
from support.operate import levada
from support.store import BUCKET, Store

LOCATION = f"s3://{BUCKET}/cut"
KINDS = pytest.mark.parametrize("flags", [[], ["--incremental"]], ids=["full", "incremental"])


@pytest.fixture
def store():
    with Store() as store:
        yield store


def test_records_that_firehose_delivers_during_a_backup_are_restored(store):
    def delivered(node):
        s3 = client("s3", node.endpoint)
        return [read(s3, BUCKET, key) for key in keys(s3, BUCKET)]

    def deliver_before_the_catalog_is_copied(request):
        if request["REQUEST_METHOD"] == "PUT" and "partition-4" in request["PATH_INFO"]:
            stream.command("flush")
            stream.drain()

    with small_cluster() as cluster:
        [node] = cluster.nodes
        client("s3", node.endpoint).create_bucket(Bucket=BUCKET)
        stream = firehose.Stream(node, store, "records")
        stream.create()
        stream.api.put_record(DeliveryStreamName=stream.name, Record={"Data": b"acknowledged"})
        store.door = deliver_before_the_catalog_is_copied
        levada("backup", LOCATION, endpoint=node.endpoint, environment=store.environment)
        assert delivered(node) == [b"acknowledged"]
    with restored(LOCATION, environment=store.environment | {"LEVADA_S3_BUILT_IN": "true"}) as copy:
        stream = firehose.Stream(copy, store, "records")
        stream.command("flush")
        stream.drain()
        assert delivered(copy) == [b"acknowledged"]
        assert 'reason="expired"' not in copy.text("/metrics")


@KINDS
@pytest.mark.parametrize("count", [3, pytest.param(5, marks=pytest.mark.slow)])
def test_messages_that_an_application_moves_during_a_backup_are_restored(store, flags, count):
    store.door = lambda request: time.sleep(0.2) if "partition" in request["PATH_INFO"] else None
    with small_cluster(count, {"LEVADA_PARTITIONS": "12"}) as cluster, relay.Relay(cluster.endpoints, 0.01, backlog=200) as application:
        acknowledged = set(application.acknowledged)
        levada("backup", LOCATION, *flags, endpoint=cluster.endpoints[0], environment=store.environment)
    store.door = lambda _: None
    with restored(LOCATION, environment=store.environment) as copy:
        assert relay.Clients(copy.endpoint).violations(acknowledged) == []
