"""Services that write to built-in buckets."""

import base64
import gzip
import json
import os
import re
import subprocess
import sys

import pyarrow.fs
import pyarrow.parquet
import pytest
from support import keys
from support.aws import client, refused
from support.backups import back_up, restored, small_cluster
from support.firehose import ROLE, channel, kinesis_stream
from support.functions import Running, wanted
from support.guarded import ACCOUNT, KEYS, User, denied, fresh, may, policy
from support.nodes import ROOT
from support.operate import eventually, levada

ENFORCE = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": keys.ROOT[0], "LEVADA_ROOT_SECRET_KEY": keys.ROOT[1]}
OTHER = "444455556666"
WAIT_S = 120


@pytest.fixture(scope="module")
def endpoint():
    with small_cluster() as cluster:
        yield cluster.endpoints[0]


@pytest.fixture
def s3(endpoint):
    return client("s3", endpoint)


@pytest.fixture
def bucket(s3):
    name = fresh()
    s3.create_bucket(Bucket=name)
    return name


def objects(s3, bucket, prefix=""):
    items = s3.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", [])
    return {item["Key"]: s3.get_object(Bucket=bucket, Key=item["Key"])["Body"].read() for item in items}


def create(firehose, name, **settings):
    destination = {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{name}", "BufferingHints": {"SizeInMBs": 64, "IntervalInSeconds": 0}}
    firehose.create_delivery_stream(DeliveryStreamName=name, ExtendedS3DestinationConfiguration=destination | settings)


def put(firehose, name, *records):
    assert firehose.put_record_batch(DeliveryStreamName=name, Records=[{"Data": data} for data in records])["FailedPutCount"] == 0


def update(firehose, name, **settings):
    firehose.update_destination(
        DeliveryStreamName=name, CurrentDeliveryStreamVersionId="1", DestinationId="destinationId-000000000001", ExtendedS3DestinationUpdate=settings
    )


def last_error(endpoint, name):
    return eventually(lambda: json.loads(levada("firehose", "show", name, "--json", endpoint=endpoint).stdout)["refusal"], WAIT_S)["why"]


def test_the_commands_of_the_firehose_page(endpoint, s3, tmp_path):
    script = "".join(re.findall(r"^```sh\n(.*?)^```$", (ROOT / "docs/services/firehose.md").read_text(), re.MULTILINE | re.DOTALL))
    script = script.replace("http://127.0.0.1:4566", endpoint).replace(": 10}", ": 1}")
    path = os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"]])
    environment = KEYS | {"PATH": path, "HOME": str(tmp_path), "AWS_DEFAULT_REGION": "us-east-1"}
    subprocess.run(["bash", "-euc", script], env=environment, check=True, timeout=WAIT_S)
    ((key, body),) = eventually(lambda: objects(s3, "my-bucket", "clicks/20"), WAIT_S).items()
    assert key.endswith(".gz") and len(gzip.decompress(body).splitlines()) == 2


def test_pyarrow_reads_parquet_and_failed_records_can_be_replayed(endpoint, s3, bucket):
    firehose, glue = client("firehose", endpoint), client("glue", endpoint)
    glue.create_database(DatabaseInput={"Name": "web"})
    columns = [{"Name": "page", "Type": "string"}, {"Name": "ms", "Type": "int"}]
    glue.create_table(DatabaseName="web", TableInput={"Name": "clicks", "StorageDescriptor": {"Columns": columns}})
    conversion = {
        "SchemaConfiguration": {"RoleARN": ROLE, "DatabaseName": "web", "TableName": "clicks"},
        "InputFormatConfiguration": {"Deserializer": {"OpenXJsonSerDe": {}}},
        "OutputFormatConfiguration": {"Serializer": {"ParquetSerDe": {}}},
    }
    create(firehose, bucket, Prefix="rows/", ErrorOutputPrefix="errors/", DataFormatConversionConfiguration=conversion)
    rows = [{"page": f"/café/{n}", "ms": n} for n in range(100)]
    put(firehose, bucket, *map(json.dumps, rows), "not JSON")
    eventually(lambda: objects(s3, bucket, "rows/"), WAIT_S)
    files = pyarrow.fs.S3FileSystem(endpoint_override=endpoint, access_key="any", secret_key="any", region="us-east-1")
    assert pyarrow.parquet.read_table(f"{bucket}/rows", filesystem=files).to_pylist() == rows

    update(firehose, bucket, Prefix="raw/", DataFormatConversionConfiguration={"Enabled": False})
    assert "resubmitted 1 records" in levada("firehose", "replay", bucket, endpoint=endpoint).stdout
    assert list(eventually(lambda: objects(s3, bucket, "raw/"), WAIT_S).values()) == [b"not JSON"]
    assert not objects(s3, bucket, "errors/")


def test_another_account_must_allow_the_delivery(endpoint):
    firehose, theirs, name = client("firehose", endpoint), client("s3", endpoint, OTHER), fresh()
    create(firehose, name)
    theirs.create_bucket(Bucket=name)
    with denied("s3:PutObject"):
        create(firehose, fresh(), BucketARN=f"arn:aws:s3:::{name}")
    put(firehose, name, "secret")
    assert "AccessDenied" in last_error(endpoint, name) and not objects(theirs, name)
    theirs.put_bucket_policy(Bucket=name, Policy=policy(may("s3:PutObject", on=f"arn:aws:s3:::{name}/*", Principal={"AWS": ROLE})))
    assert list(eventually(lambda: objects(theirs, name), WAIT_S).values()) == [b"secret"]


def test_a_backlog_follows_a_corrected_bucket(endpoint, s3, bucket):
    firehose, name = client("firehose", endpoint), fresh()
    create(firehose, name)
    put(firehose, name, "a", "", "b" * 1_000_000)
    assert "NoSuchBucket" in last_error(endpoint, name)
    update(firehose, name, BucketARN=f"arn:aws:s3:::{bucket}")
    assert list(eventually(lambda: objects(s3, bucket), WAIT_S).values()) == [b"a" + b"b" * 1_000_000]


def test_channel(endpoint, s3, bucket):
    kinesis, other = client("kinesis", endpoint), client("kinesis", endpoint, OTHER)
    storage = {"BucketARN": f"arn:aws:s3:::{bucket}", "CompressionType": "NONE"}
    with denied("s3:PutObject"):
        other.create_channel(**channel(bucket, kinesis_stream(other, bucket), **storage))
    kinesis.create_channel(**channel(bucket, kinesis_stream(kinesis, bucket), **storage))
    kinesis.put_record(StreamName=bucket, Data=b'{"a": 1}', PartitionKey="k")
    (body,) = eventually(lambda: objects(s3, bucket), WAIT_S).values()
    assert json.loads(body) == {"a": 1}


def test_lambda_failure_destination(endpoint, s3, bucket, tmp_path):
    functions, other, kinesis = client("lambda", endpoint), client("lambda", endpoint, OTHER), client("kinesis", endpoint)
    destination = {"Destination": f"arn:aws:s3:::{bucket}"}
    settings = {"FunctionName": "app", "MaximumRetryAttempts": 0, "DestinationConfig": {"OnFailure": destination}}
    functions.create_function(**wanted("app", Timeout=30))
    other.create_function(**wanted("app"))
    with denied("s3:PutObject"):
        other.put_function_event_invoke_config(**settings)
    with refused("InvalidParameterValueException", "only as OnFailure"):
        functions.put_function_event_invoke_config(FunctionName="app", DestinationConfig={"OnSuccess": destination})
    functions.put_function_event_invoke_config(**settings)
    source = kinesis_stream(kinesis, bucket, "PROVISIONED")
    mapping = functions.create_event_source_mapping(EventSourceArn=source, StartingPosition="TRIM_HORIZON", **settings)["UUID"]
    with Running(tmp_path / "app", endpoint, "app") as app:
        app.do({"error": "failed"})
        functions.invoke(FunctionName="app", InvocationType="Event", Payload=b'{"order": 7}')
        kinesis.put_record(StreamName=bucket, Data=b"poison", PartitionKey="k")
        eventually(lambda: len(objects(s3, bucket)) == 2, WAIT_S)
    ((key, event),) = objects(s3, bucket, "aws/lambda/async/").items()
    assert re.fullmatch(r"aws/lambda/async/app/(\d+)/(\d+)/(\d+)/\1-\2-\3T\d\d\.\d\d\.\d\d-[-0-9a-f]{36}", key)
    assert json.loads(event)["requestPayload"] == {"order": 7}
    (batch,) = objects(s3, bucket, f"aws/lambda/{mapping}/shardId-000000000000/").values()
    (record,) = json.loads(json.loads(batch)["payload"])["Records"]
    assert base64.b64decode(record["kinesis"]["data"]) == b"poison"


def test_a_placeholder_backup_bucket_needs_no_permission_and_is_never_written():
    with small_cluster(1, ENFORCE) as cluster:
        [node] = cluster.nodes
        firehose, s3 = User(node, may("firehose:*", "iam:PassRole"))("firehose"), keys.client(node, "s3")
        settings = {
            "EndpointConfiguration": {"Url": node.endpoint},
            "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 0},
            "S3Configuration": {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::unused"},
        }
        firehose.create_delivery_stream(DeliveryStreamName="web", HttpEndpointDestinationConfiguration=settings)
        s3.create_bucket(Bucket="unused")
        with denied("s3:PutObject"):
            firehose.create_delivery_stream(DeliveryStreamName="late", HttpEndpointDestinationConfiguration=settings)
        stream = {"DeliveryStreamName": "web", "CurrentDeliveryStreamVersionId": "1", "DestinationId": "destinationId-000000000001"}
        with denied("s3:PutObject"):
            firehose.update_destination(**stream, HttpEndpointDestinationUpdate={"S3Update": {"BucketARN": "arn:aws:s3:::other"}})
        firehose.update_destination(**stream, HttpEndpointDestinationUpdate={"S3BackupMode": "AllData"})
        put(firehose, "web", "a")
        eventually(lambda: "without s3:PutObject" in levada("firehose", "show", "web", "--json", endpoint=node.endpoint, environment=KEYS).stdout, WAIT_S)
        assert not objects(s3, "unused")


def test_delivery_under_enforce_survives_a_crash_and_a_restore(tmp_path):
    def is_delivered(node, count):
        lines = b"".join(objects(keys.client(node, "s3"), "logs").values()).split()
        return sorted(map(int, lines)) == list(range(count))

    with small_cluster(3, ENFORCE) as cluster:
        first, node, _ = cluster.nodes
        keys.client(node, "s3").create_bucket(Bucket="logs")
        firehose, iam = User(node, may("firehose:*", "iam:PassRole"))("firehose"), keys.client(node, "iam")
        with denied("s3:PutObject"):
            create(firehose, "logs", Prefix="app/")
        trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "firehose.amazonaws.com"}}
        iam.create_role(RoleName="writer", AssumeRolePolicyDocument=policy(trust))
        iam.put_role_policy(RoleName="writer", PolicyName="put", PolicyDocument=policy(may("s3:PutObject", on="arn:aws:s3:::logs/app/*")))
        create(firehose, "logs", Prefix="app/", RoleARN=f"arn:aws:iam::{ACCOUNT}:role/writer")
        for member in ("Prefix", "ErrorOutputPrefix"):
            with denied("s3:PutObject"):
                update(firehose, "logs", **{member: "other/"})
        for number in range(20):
            put(firehose, "logs", f"{number}\n")
            if number == 10:
                first.kill()
        eventually(lambda: is_delivered(node, 20), WAIT_S)
        back_up(node, tmp_path / "backup", environment=KEYS)
    with restored(tmp_path / "backup", environment=ENFORCE) as node:
        put(keys.client(node, "firehose"), "logs", "20\n")
        eventually(lambda: is_delivered(node, 21), WAIT_S)
