"""Delivery streams, channels and Glue tables of the last release keep working after an upgrade and a rollback."""

import json

import requests
from support.aws import client
from support.operate import eventually
from support.store import BUCKET, Store

ROLE = "arn:aws:iam::000000000000:role/any"
S3 = {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{BUCKET}"}
URL = "https://127.0.0.1:1/"
INDEX = {"RoleARN": ROLE, "ClusterEndpoint": URL, "IndexName": "i", "S3Configuration": S3}
DESTINATIONS = {
    "S3": S3,
    "ExtendedS3": S3 | {"S3BackupMode": "Enabled", "S3BackupConfiguration": S3, "CustomTimeZone": "Etc/GMT+5"},
    "HttpEndpoint": {"EndpointConfiguration": {"Url": URL, "Name": "n", "AccessKey": "k"}, "S3Configuration": S3},
    "Amazonopensearchservice": INDEX,
    "Elasticsearch": INDEX | {"S3BackupMode": "AllDocuments"},
    "Splunk": {"HECEndpoint": URL, "HECEndpointType": "Event", "HECToken": "t", "S3Configuration": S3},
    "Redshift": {
        "RoleARN": ROLE,
        "ClusterJDBCURL": "jdbc:redshift://127.0.0.1:1/db",
        "CopyCommand": {"DataTableName": "t"},
        "S3Configuration": S3,
    },
}


def post(node, target, **members):
    """Sends a request that boto3 would refuse to serialize."""
    headers = {"X-Amz-Target": target, "Content-Type": "application/x-amz-json-1.1"}
    response = requests.post(node.endpoint, json.dumps(members), headers=headers, timeout=60)
    assert response.ok, response.text


def test_both_versions_describe_the_same_rows(released_node, last_binary):
    firehose, kinesis = (client(service, released_node.endpoint) for service in ("firehose", "kinesis"))

    def create(age):
        for kind, settings in DESTINATIONS.items():
            destination = {f"{kind}DestinationConfiguration": settings}
            firehose.create_delivery_stream(DeliveryStreamName=age + kind, **destination)
        kinesis.create_stream(StreamName=age, StreamModeDetails={"StreamMode": "ON_DEMAND"})
        kinesis.get_waiter("stream_exists").wait(StreamName=age, WaiterConfig={"Delay": 1})
        arn = f"arn:aws:kinesis:us-east-1:000000000000:stream/{age}"
        storage = {"BucketARN": S3["BucketARN"], "ExpectedBucketOwner": "000000000000", "CompressionType": "ZSTD"}
        kinesis.create_channel(
            ChannelName=age,
            ServiceExecutionRoleARN=ROLE,
            StreamConfigurationList=[{"StreamARN": arn, "RecordConfiguration": {"RecordFormatType": "JSON"}}],
            S3DestinationConfiguration={"StorageConfiguration": storage},
        )
        return describe(age)

    def describe(age):
        streams = [firehose.describe_delivery_stream(DeliveryStreamName=age + kind) for kind in DESTINATIONS]
        channel = kinesis.describe_channel(ChannelARN=f"arn:aws:kinesis:us-east-1:000000000000:channel/{age}")
        return [stream["DeliveryStreamDescription"] for stream in streams], channel["ChannelDescription"]

    old = create("old")
    released_node.upgrade()
    assert describe("old") == old
    new = create("new")
    assert [stream["Destinations"] for stream in new[0]] == [stream["Destinations"] for stream in old[0]]
    released_node.upgrade(last_binary)
    assert describe("new") == new


def test_malformed_settings_stay_without_effect(released_node):
    destination = S3 | {
        "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 0},
        "Prefix": 7,
        "CloudWatchLoggingOptions": "on",
        "EncryptionConfiguration": [1],
        "S3BackupMode": "Sometimes",
        "DynamicPartitioningConfiguration": {"Enabled": "true"},
        "ProcessingConfiguration": {"Enabled": "true", "Processors": [{"Type": "Decompression"}, {"Type": "?"}]},
    }
    name, firehose = {"DeliveryStreamName": "odd"}, client("firehose", released_node.endpoint)
    post(released_node, "Firehose_20150804.CreateDeliveryStream", **name, ExtendedS3DestinationConfiguration=destination)
    with Store() as store:
        store.door = lambda _: "503 Unavailable"
        released_node.environment |= store.environment
        released_node.upgrade(released_node.binary)
        firehose.put_record(**name, Record={"Data": b"before"})
        released_node.upgrade()
        store.door = lambda _: None
        firehose.put_record(**name, Record={"Data": b"after"})
        eventually(lambda: b"".join(sorted(store.bodies("20").values(), reverse=True)) == b"beforeafter")
    [described] = firehose.describe_delivery_stream(**name)["DeliveryStreamDescription"]["Destinations"]
    assert "Prefix" not in described["ExtendedS3DestinationDescription"]


def test_malformed_glue_rows_are_readable(released_node, last_binary):
    columns = [{"Name": "a", "Type": "int"}]
    table = {"Name": "T", "PartitionKeys": 1, "StorageDescriptor": {"Columns": columns, "SerdeInfo": "x"}}
    post(released_node, "AWSGlue.CreateDatabase", DatabaseInput={"Name": "D", "Parameters": "x", "Description": "d"})
    post(released_node, "AWSGlue.CreateTable", DatabaseName="d", TableInput=table)
    released_node.upgrade()
    glue = client("glue", released_node.endpoint)
    assert [(row["Name"], row["Description"]) for row in glue.get_databases()["DatabaseList"]] == [("d", "d")]
    tables = glue.get_tables(DatabaseName="d")["TableList"]
    assert [(row["Name"], row["StorageDescriptor"]) for row in tables] == [("t", {"Columns": columns})]
    glue.tag_resource(ResourceArn="arn:aws:glue:us-east-1:000000000000:table/d/t", TagsToAdd={"k": "v"})
    released_node.upgrade(last_binary)
    assert glue.get_tables(DatabaseName="d")["TableList"] == tables
