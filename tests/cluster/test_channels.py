"""Channels of Kinesis: a stream's records in a bucket, by boto3 alone; and the commands that hurry, foresee and repeat deliveries."""

import gzip
import json
import re

import pytest
from support.aws import client, refused
from support.firehose import ARN, ROLE, channel, kinesis_stream
from support.nodes import ROOT
from support.operate import eventually, levada
from support.store import BUCKET


@pytest.fixture(scope="module")
def kinesis(node):
    return client("kinesis", node.endpoint)


def test_a_channel_writes_a_stream_into_a_bucket(kinesis, store):
    arn = kinesis_stream(kinesis, "orders")
    kinesis.put_record(StreamName="orders", PartitionKey="0", Data=b'"before"')
    made = kinesis.create_channel(**channel("archive", arn), Tags={"team": "red"})["ChannelDescription"]
    assert (made["ChannelStatus"], made["StreamConfigurationList"][0]["StreamARN"]) == ("CREATING", arn)
    told = kinesis.describe_channel(ChannelARN=made["ChannelARN"])["ChannelDescription"]
    assert told["ChannelStatus"] == "ACTIVE" and told["ChannelId"] == made["ChannelId"]
    assert told["S3DestinationConfiguration"]["DeadLetterQueueS3Configuration"]["BucketARN"] == ARN
    records = [b'{"n": 1}', b"no JSON", b'{"n": 2}']
    kinesis.put_records(StreamName="orders", Records=[{"PartitionKey": "a", "Data": data} for data in records])
    ((key, body),) = eventually(lambda: store.bodies("kinesis-channel/archive/")).items()
    name = f"archive-{made['ChannelId']}"
    assert re.fullmatch(rf"kinesis-channel/archive/{made['ChannelId']}(/\d+){{4}}/{name}(-\d+){{5}}-[0-9a-f-]{{36}}\.gz", key), key
    assert gzip.decompress(body) == b'{"n": 1}\n{"n": 2}'
    ((_, failed),) = store.bodies("kinesis-channel-errors/record-format-failed/").items()
    assert json.loads(failed)["rawData"] == "bm8gSlNPTg=="

    summary = kinesis.describe_stream_summary(StreamName="orders")["StreamDescriptionSummary"]
    assert summary["ChannelCount"] == 1
    (listed,) = kinesis.list_channels(StreamFilter=[{"StreamARN": arn}])["ChannelSummaries"]
    assert (listed["ChannelName"], listed["ChannelDestinationType"]) == ("archive", "S3")
    changed = kinesis.update_channel(ChannelARN=made["ChannelARN"], S3DestinationConfiguration={"DataFreshnessInSeconds": 600})
    assert changed["ChannelDescription"]["S3DestinationConfiguration"]["DataFreshnessInSeconds"] == 600
    assert kinesis.list_tags_for_resource(ResourceARN=made["ChannelARN"])["Tags"] == [{"Key": "team", "Value": "red"}]
    with refused("ResourceInUseException", "has channels"):
        kinesis.delete_stream(StreamName="orders")
    kinesis.delete_channel(ChannelARN=made["ChannelARN"])
    with refused("ResourceNotFoundException"):
        kinesis.describe_channel(ChannelARN=made["ChannelARN"])
    kinesis.delete_stream(StreamName="orders")
    kinesis.get_waiter("stream_not_exists").wait(StreamName="orders", WaiterConfig={"Delay": 1})
    for key in store.bodies("kinesis-channel/"):
        store.client().delete_object(Bucket=BUCKET, Key=key)


def test_the_example_of_the_page(store, kinesis):
    page = (ROOT / "docs/services/kinesis.md").read_text()
    (example,) = [block for block in re.findall(r"^```python\n(.*?)^```$", page, re.MULTILINE | re.DOTALL) if "create_channel" in block]
    example = example.replace("my-bucket", BUCKET).replace('"DataFreshnessInSeconds": 60', '"DataFreshnessInSeconds": 1')
    exec(example, {"kinesis": kinesis, "stream_arn": kinesis_stream(kinesis, "orders")})
    kinesis.put_record(StreamName="orders", PartitionKey="0", Data=b'"it works"')
    (body,) = eventually(lambda: store.bodies("kinesis-channel/archive/")).values()
    assert gzip.decompress(body) == b'"it works"'


def test_what_no_channel_does_is_refused(kinesis):
    arn, other = kinesis_stream(kinesis, "plain"), kinesis_stream(kinesis, "provisioned", "PROVISIONED")
    kinesis.create_channel(**channel("taken", arn, "BYTE_ARRAY", CompressionType="ZSTD"))
    wrong = [
        (channel("taken", arn), "LimitExceededException", "one S3 channel"),
        (channel("new", other), "ValidationException", "on-demand"),
        (channel("new", arn, "GSR_JSON"), "ValidationException", "schema registry"),
        (channel("new", arn, OutputKeyTemplate="a/!{year}"), "InvalidArgumentException", "year"),
        (channel("new", arn) | {"S3DestinationConfiguration": {}}, "ValidationException", "storageConfiguration"),
    ]
    for request, code, why in wrong:
        if "StorageConfiguration" not in request["S3DestinationConfiguration"]:
            continue  # boto3 does not send it.
        with refused(code, why):
            kinesis.create_channel(**request)


def test_deliveries_are_hurried_foreseen_and_repeated(node, store):
    """What a function fails at first is put again when the function is right."""
    firehose = client("firehose", node.endpoint)
    query = {"ParameterName": "MetadataExtractionQuery", "ParameterValue": "{c: .customer}"}
    engine = {"ParameterName": "JsonParsingEngine", "ParameterValue": "JQ-1.6"}
    processors = [{"Type": "MetadataExtraction", "Parameters": [query, engine]}]
    destination = {
        "RoleARN": ROLE, "BucketARN": ARN, "Prefix": "by/!{partitionKeyFromQuery:c}/", "ErrorOutputPrefix": "wrong/",
        "DynamicPartitioningConfiguration": {"Enabled": True}, "BufferingHints": {"SizeInMBs": 64, "IntervalInSeconds": 900},
        "ProcessingConfiguration": {"Enabled": True, "Processors": processors},
    }
    firehose.create_delivery_stream(DeliveryStreamName="slow", ExtendedS3DestinationConfiguration=destination)

    def command(*words, **more):
        return levada("firehose", *words, endpoint=node.endpoint, **more).stdout

    seen = command("preview", "slow", '{"customer": 7}')
    assert re.match(rf's3://{BUCKET}/by/7/slow-1-\S+\n  {{"customer": 7}}\n', seen), seen
    assert "metadata-extraction-failed: " in command("preview", "slow", "{}")
    firehose.put_record_batch(DeliveryStreamName="slow", Records=[{"Data": b'{"customer": 7}'}, {"Data": b"{}"}])
    page = command("show", "slow")
    assert "2 records wait" in page and "flushed at 64 MiB or after" in page
    command("flush", "slow")
    assert list(eventually(lambda: store.bodies("by/7/")).values()) == [b'{"customer": 7}']
    eventually(lambda: "0 records wait" in command("show", "slow"))
    assert len(store.bodies("wrong/")) == 1

    # Whoever has no customer is somebody's now.
    (described,) = firehose.describe_delivery_stream(DeliveryStreamName="slow")["DeliveryStreamDescription"]["Destinations"]
    query["ParameterValue"] = '{c: (.customer // "nobody")}'
    firehose.update_destination(
        DeliveryStreamName="slow", CurrentDeliveryStreamVersionId="1", DestinationId=described["DestinationId"],
        ExtendedS3DestinationUpdate={"ProcessingConfiguration": {"Enabled": True, "Processors": processors}},
    )
    assert "1 records from 1 objects" in command("replay", "slow", environment=store.environment)
    assert not store.bodies("wrong/")
    command("flush", "slow")
    assert list(eventually(lambda: store.bodies("by/nobody/")).values()) == [b"{}"]
