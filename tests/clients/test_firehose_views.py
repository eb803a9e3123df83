"""Reading a delivery stream through the Kinesis API, as `levada sql` and Flink applications do."""

import pytest
from botocore.exceptions import ClientError
from chaos import shim
from support.aws import client, eventually, refused
from support.guarded import ACCOUNT, ROLE, User, denied, fresh, guarded_cluster, may
from support.keys import client as root_client
from support.nodes import Cluster
from support.operate import levada


def create(firehose, name, *records, **settings):
    destination = {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{name}", "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 0}}
    firehose.create_delivery_stream(DeliveryStreamName=name, ExtendedS3DestinationConfiguration=destination, **settings)
    if records:
        firehose.put_record_batch(DeliveryStreamName=name, Records=[{"Data": record} for record in records])


def iterator(kinesis, name, after=None):
    start = {"ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "StartingSequenceNumber": after} if after else {"ShardIteratorType": "TRIM_HORIZON"}
    arn = kinesis.describe_stream_summary(StreamName=f"levada.firehose.{name}")["StreamDescriptionSummary"]["StreamARN"]
    assert kinesis.describe_stream(StreamARN=arn)["StreamDescription"]["StreamARN"] == arn
    (shard,) = kinesis.list_shards(StreamName=f"levada.firehose.{name}")["Shards"]
    return kinesis.get_shard_iterator(StreamARN=arn, ShardId=shard["ShardId"], **start)["ShardIterator"]


def read(kinesis, name, after=None):
    return kinesis.get_records(ShardIterator=iterator(kinesis, name, after))["Records"]


@pytest.fixture
def firehose(endpoint):
    return client("firehose", endpoint)


@pytest.fixture
def name(firehose):
    name = fresh()
    yield name
    firehose.delete_delivery_stream(DeliveryStreamName=name)


def test_reading_and_delivery_are_independent(endpoint, firehose, kinesis, name):
    create(firehose, name, b"a", b"b")
    records = eventually(lambda: read(kinesis, name))
    assert [record["Data"] for record in records] == [b"a", b"b"]
    s3 = client("s3", endpoint)
    s3.create_bucket(Bucket=name)
    (item,) = eventually(lambda: s3.list_objects_v2(Bucket=name).get("Contents"), 90)
    assert s3.get_object(Bucket=name, Key=item["Key"])["Body"].read() == b"ab"
    assert read(kinesis, name) == records


def test_a_view_is_read_only_and_private(endpoint, firehose, kinesis, name):
    create(firehose, name)
    view, position = f"levada.firehose.{name}", iterator(kinesis, name)
    with refused("ResourceNotFoundException"):
        kinesis.put_record(StreamName=view, Data=b"x", PartitionKey="k")
    with refused("ResourceNotFoundException"):
        kinesis.delete_stream(StreamName=view)
    with refused("InvalidArgumentException", "reserved"):
        kinesis.create_stream(StreamName=view, ShardCount=1)
    with denied("GetRecords"):
        client("kinesis", endpoint, "444455556666").get_records(ShardIterator=position)
    firehose.delete_delivery_stream(DeliveryStreamName=name)
    create(firehose, name, b"new")
    with pytest.raises(ClientError, match="InvalidArgument|ResourceNotFound"):
        kinesis.get_records(ShardIterator=position)


def test_a_reader_needs_permission_on_the_delivery_stream():
    with guarded_cluster() as cluster:
        (node,) = cluster.nodes
        create(root_client(node, "firehose"), "clicks", b'{"a": 1}\n{"b": true}\n')
        with denied("firehose:GetRecords"):
            read(User(node, may("kinesis:*"))("kinesis"), "clicks")
        arn = f"arn:aws:firehose:us-east-1:{ACCOUNT}:deliverystream/clicks"
        user = User(node, may("firehose:GetRecords", "firehose:DescribeDeliveryStream", on=arn))
        keys = {"AWS_ACCESS_KEY_ID": user.key[0], "AWS_SECRET_ACCESS_KEY": user.key[1]}
        table = levada("sql", "--declare", "-e", "SELECT * FROM clicks", endpoint=node.endpoint, environment=keys).stdout
        assert "TABLE `clicks` (\n  `a` BIGINT,\n  `b` BOOLEAN" in table and "'levada.firehose.clicks'" in table


def test_sql_reads_the_source_of_a_delivery_stream(endpoint, firehose, kinesis, stream, name):
    source = {"KinesisStreamARN": f"arn:aws:kinesis:us-east-1:{ACCOUNT}:stream/{stream}", "RoleARN": ROLE}
    create(firehose, name, DeliveryStreamType="KinesisStreamAsSource", KinesisStreamSourceConfiguration=source)
    kinesis.put_record(StreamName=stream, Data=b'{"a": 1}{"a": 2}', PartitionKey="k")
    done = levada("sql", "--declare", "-e", f"SELECT * FROM {name}", endpoint=endpoint)
    assert f"'stream' = '{stream}'" in done.stdout
    assert "ignores data after the first JSON object" in done.stderr
    with refused("InvalidArgumentException", stream):
        read(kinesis, name)


def test_records_that_expired_unread_are_an_error(tmp_path):
    cluster, clock = Cluster(1), shim.Shim(shim.build(tmp_path), tmp_path / "clock")
    (node,) = cluster.nodes
    node.environment |= clock.environment()
    with cluster:
        firehose, kinesis = client("firehose", node.endpoint), client("kinesis", node.endpoint)
        create(firehose, "clicks", b"a", b"b", b"c")
        first, _, last = (record["SequenceNumber"] for record in read(kinesis, "clicks"))
        node.stop()
        clock.set(clock_offset_s=25 * 3600)
        node.start()
        firehose.put_record(DeliveryStreamName="clicks", Record={"Data": b"d"})
        eventually(lambda: len(read(kinesis, "clicks")) == 1, 90)
        assert [record["Data"] for record in read(kinesis, "clicks", last)] == [b"d"]
        with refused("InvalidArgumentException", "2 records of levada.firehose.clicks expired"):
            read(kinesis, "clicks", first)
