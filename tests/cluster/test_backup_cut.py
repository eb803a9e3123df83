"""A backup is the state of all partitions at one instant, however long it takes to copy."""

import time

import pytest
from support import firehose, relay
from support.aws import client
from support.backups import before_each_partition, restored, small_cluster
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

    def deliver_before_the_catalog_is_copied(partition):
        if partition == 0:
            stream.command("flush")
            stream.drain()

    with small_cluster() as cluster:
        [node] = cluster.nodes
        client("s3", node.endpoint).create_bucket(Bucket=BUCKET)
        stream = firehose.Stream(node, store, "records")
        stream.create()
        stream.api.put_record(DeliveryStreamName=stream.name, Record={"Data": b"acknowledged"})
        with before_each_partition(node, deliver_before_the_catalog_is_copied) as endpoint:
            levada("backup", LOCATION, endpoint=endpoint, environment=store.environment)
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
    with small_cluster(count, {"LEVADA_PARTITIONS": "12"}) as cluster, relay.Relay(cluster.endpoints, 0.01, backlog=200) as application:
        acknowledged = set(application.acknowledged)
        with before_each_partition(cluster.nodes[0], lambda _: time.sleep(0.2)) as endpoint:
            levada("backup", LOCATION, *flags, endpoint=endpoint, environment=store.environment)
    with restored(LOCATION, environment=store.environment) as copy:
        assert relay.Clients(copy.endpoint).violations(acknowledged) == []
