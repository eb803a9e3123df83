"""The AWS CLI, the extended clients and pyarrow with built-in buckets, on three nodes under `enforce`."""

import json
import os
import subprocess
import sys

import pyarrow.fs
import pyarrow.parquet
import pytest
from support.backups import small_cluster
from support.buckets import MIB, keys, new_bucket
from support.guarded import KEYS, ROLE, may, policy, queue
from support.hosted import PATH
from support.keys import ROOT, client
from support.programs import eventually

pytestmark = pytest.mark.slow

# Runs in its own process, because importing the extended clients modifies boto3.
EXTENDED_CLIENTS = """
import sys, boto3
from sns_extended_client import SNSExtendedClientSession
from sqs_extended_client import SQSExtendedClientSession
first, second, third, bucket, topic, url = sys.argv[1:]
sqs = SQSExtendedClientSession().client("sqs", endpoint_url=first)
sns = SNSExtendedClientSession().client("sns", endpoint_url=second)
for extended in (sqs, sns):
    extended.s3_client, extended.large_payload_support = boto3.client("s3", endpoint_url=third), bucket
sqs.send_message(QueueUrl=url, MessageBody="q" * 2_000_000)
sns.publish(TopicArn=topic, Message="t" * 2_000_000)
bodies = set()
while len(bodies) < 2:
    bodies |= {message["Body"] for message in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=5).get("Messages", [])}
assert bodies == {"q" * 2_000_000, "t" * 2_000_000}
"""


@pytest.fixture(scope="module")
def nodes():
    with small_cluster(3, {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}) as cluster:
        yield cluster.nodes


@pytest.fixture
def bucket(nodes):
    return new_bucket(client(nodes[0], "s3"))


@pytest.fixture
def run(nodes, tmp_path):
    environment = KEYS | {"PATH": PATH, "HOME": str(tmp_path), "AWS_DEFAULT_REGION": "us-east-1"}
    environment |= {"AWS_ENDPOINT_URL": nodes[0].endpoint, "AWS_EC2_METADATA_DISABLED": "true"}
    return lambda *command: subprocess.run(command, cwd=tmp_path, env=environment, check=True, timeout=300)


def test_sync_uploads_and_downloads_a_directory(nodes, bucket, run, tmp_path):
    files = {"empty": b"", "a b+c.txt": b"text", "multipart": os.urandom(9 * MIB)}
    (tmp_path / "source").mkdir()
    for name, data in files.items():
        (tmp_path / "source" / name).write_bytes(data)
    client(nodes[0], "s3").put_object(Bucket=bucket, Key="obsolete")
    run("aws", "--endpoint-url", nodes[1].endpoint, "s3", "sync", "--delete", "source", f"s3://{bucket}")
    run("aws", "--endpoint-url", nodes[2].endpoint, "s3", "sync", f"s3://{bucket}", "copy")
    assert {path.name: path.read_bytes() for path in (tmp_path / "copy").iterdir()} == files


def test_extended_clients_store_payloads_in_a_bucket(nodes, bucket, run):
    sns = client(nodes[0], "sns")
    url, arn = queue(nodes[0], Policy=policy(may("sqs:SendMessage", Principal={"Service": "sns.amazonaws.com"})))
    topic = sns.create_topic(Name="reports")["TopicArn"]
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn, Attributes={"RawMessageDelivery": "true"})
    run(sys.executable, "-c", EXTENDED_CLIENTS, *(node.endpoint for node in nodes), bucket, topic, url)
    assert len(keys(client(nodes[0], "s3"), bucket)) == 2


def test_pyarrow_reads_the_parquet_files_of_firehose(nodes, bucket):
    firehose, glue, s3 = (client(nodes[1], service) for service in ("firehose", "glue", "s3"))
    glue.create_database(DatabaseInput={"Name": "web"})
    glue.create_table(DatabaseName="web", TableInput={"Name": "clicks", "StorageDescriptor": {"Columns": [{"Name": "ms", "Type": "int"}]}})
    destination = {
        "RoleARN": ROLE,
        "BucketARN": f"arn:aws:s3:::{bucket}",
        "BufferingHints": {"SizeInMBs": 64, "IntervalInSeconds": 0},
        "DataFormatConversionConfiguration": {
            "SchemaConfiguration": {"RoleARN": ROLE, "DatabaseName": "web", "TableName": "clicks"},
            "InputFormatConfiguration": {"Deserializer": {"OpenXJsonSerDe": {}}},
            "OutputFormatConfiguration": {"Serializer": {"ParquetSerDe": {}}},
        },
    }
    firehose.create_delivery_stream(DeliveryStreamName="clicks", ExtendedS3DestinationConfiguration=destination)
    firehose.put_record(DeliveryStreamName="clicks", Record={"Data": json.dumps({"ms": 7})})
    eventually(lambda: keys(s3, bucket), 120)
    files = pyarrow.fs.S3FileSystem(endpoint_override=nodes[2].endpoint, access_key=ROOT[0], secret_key=ROOT[1], region="us-east-1")
    assert pyarrow.parquet.read_table(bucket, filesystem=files).to_pylist() == [{"ms": 7}]
