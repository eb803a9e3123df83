"""Delivery streams: what is put into them is in a bucket, in AWS's form, and there once whatever fails."""

import base64
import gzip
import io
import json
import random
import re
import time
import zipfile
from datetime import UTC, datetime, timedelta
from pathlib import Path

import boto3
import pytest
from botocore.config import Config
from support.aws import refused
from support.endpoints import HttpEndpoint
from support.functions import Running
from support.nodes import Cluster, Patience
from support.operate import eventually, levada
from support.store import BUCKET

ROOT = Path(__file__).resolve().parents[2]
ROLE = "arn:aws:iam::000000000000:role/any"
WAIT_S = 60


def clean(arrived):
    """A function that writes words in capitals, drops `noise`, fails `bad` and forgets `lost`."""
    event = arrived.document
    answers = {b"noise": {"result": "Dropped"}, b"bad": {"result": "ProcessingFailed"}}
    records = []
    for record in event["records"]:
        data = base64.b64decode(record["data"])
        if data != b"lost":
            made = {"result": "Ok", "data": base64.b64encode(data.upper()).decode()}
            records.append({"recordId": record["recordId"], **answers.get(data, made)})
    return 200, json.dumps({"records": records}), {}


@pytest.fixture(scope="module")
def functions():
    """A runtime that answers `Invoke` for each function alike."""
    with HttpEndpoint(clean) as runtime:
        yield runtime


@pytest.fixture(scope="module")
def cluster(store, functions):
    cluster = Cluster(3, partitions=6)
    for node in cluster.nodes:
        node.environment |= {**store.environment, "LEVADA_LAMBDA_ENDPOINT": functions.url}
    with cluster:
        yield cluster


def client(node, service="firehose"):
    return boto3.client(
        service, endpoint_url=node.endpoint, region_name="us-east-1", aws_access_key_id="any", aws_secret_access_key="any",
        config=Config(retries={"total_max_attempts": 1}, read_timeout=15),
    )


@pytest.fixture
def firehose(cluster):
    return client(cluster.nodes[0])


def destination(prefix="", **more):
    """An S3 destination that writes each second."""
    return {
        "RoleARN": ROLE,
        "BucketARN": f"arn:aws:s3:::{BUCKET}",
        "Prefix": prefix,
        "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 1},
        **more,
    }


LINES = {"ProcessingConfiguration": {"Enabled": True, "Processors": [{"Type": "AppendDelimiterToRecord"}]}}


def objects(store, prefix):
    """Keys below a prefix, with their answers."""
    s3 = store.client()
    found = s3.list_objects_v2(Bucket=BUCKET, Prefix=prefix).get("Contents", [])
    return {one["Key"]: s3.get_object(Bucket=BUCKET, Key=one["Key"]) for one in found}


def await_object(store, prefix):
    patience = Patience(WAIT_S)
    while not (found := objects(store, prefix)):
        assert not patience.is_over(), f"nothing arrived below {prefix}"
        time.sleep(0.05)
    return found


def test_a_delivery_stream_is_described_as_at_aws(firehose):
    made = firehose.create_delivery_stream(
        DeliveryStreamName="described", ExtendedS3DestinationConfiguration=destination("logs/"), Tags=[{"Key": "team", "Value": "red"}]
    )
    arn = "arn:aws:firehose:us-east-1:000000000000:deliverystream/described"
    assert made["DeliveryStreamARN"] == arn
    found = firehose.describe_delivery_stream(DeliveryStreamName="described")["DeliveryStreamDescription"]
    assert (found["DeliveryStreamStatus"], found["DeliveryStreamType"], found["VersionId"]) == ("ACTIVE", "DirectPut", "1")
    (only,) = found["Destinations"]
    for form in ("S3DestinationDescription", "ExtendedS3DestinationDescription"):
        assert only[form]["Prefix"] == "logs/" and only[form]["CompressionFormat"] == "UNCOMPRESSED"
    with refused("ResourceInUseException"):
        firehose.create_delivery_stream(DeliveryStreamName="described", S3DestinationConfiguration=destination())
    update = {"DeliveryStreamName": "described", "DestinationId": only["DestinationId"]}
    firehose.update_destination(**update, CurrentDeliveryStreamVersionId="1", ExtendedS3DestinationUpdate={"Prefix": "new/"})
    changed = firehose.describe_delivery_stream(DeliveryStreamName="described")["DeliveryStreamDescription"]
    assert changed["VersionId"] == "2" and changed["LastUpdateTimestamp"] >= changed["CreateTimestamp"]
    assert changed["Destinations"][0]["ExtendedS3DestinationDescription"]["Prefix"] == "new/"
    with refused("ConcurrentModificationException"):
        firehose.update_destination(**update, CurrentDeliveryStreamVersionId="1", ExtendedS3DestinationUpdate={"Prefix": "old/"})
    assert firehose.list_tags_for_delivery_stream(DeliveryStreamName="described")["Tags"] == [{"Key": "team", "Value": "red"}]
    firehose.tag_delivery_stream(DeliveryStreamName="described", Tags=[{"Key": "shift", "Value": "night"}])
    firehose.untag_delivery_stream(DeliveryStreamName="described", TagKeys=["team"])
    tags = firehose.list_tags_for_delivery_stream(DeliveryStreamName="described")
    assert (tags["Tags"], tags["HasMoreTags"]) == ([{"Key": "shift", "Value": "night"}], False)
    assert "described" in firehose.list_delivery_streams()["DeliveryStreamNames"]
    # Its buffer is nobody's stream.
    firehose.delete_delivery_stream(DeliveryStreamName="described")
    with refused("ResourceNotFoundException"):
        firehose.put_record(DeliveryStreamName="described", Record={"Data": b"x"})


@pytest.mark.parametrize(
    "wrong, why",
    [
        ({}, "Exactly one destination"),
        ({"S3DestinationConfiguration": destination("!{timestamp:yyyy}/")}, "ErrorOutputPrefix"),
        ({"S3DestinationConfiguration": destination("!{timestamp:TT}/", ErrorOutputPrefix="e/")}, "letter T"),
        ({"IcebergDestinationConfiguration": {"RoleARN": ROLE, "CatalogConfiguration": {}, "S3Configuration": destination()}}, "IcebergDestinationConfiguration is not supported"),
        ({"S3DestinationConfiguration": destination(), "DeliveryStreamType": "KinesisStreamAsSource"}, "must be specified together"),
    ],
)
def test_what_cannot_be_delivered_is_refused(firehose, wrong, why):
    with refused("InvalidArgumentException", why):
        firehose.create_delivery_stream(DeliveryStreamName="wrong", **wrong)


def test_objects_have_awss_names_and_forms(firehose, store, cluster):
    """One object of three records, which came by any node, in each compression."""
    forms = {"UNCOMPRESSED": ("", None), "GZIP": (".gz", "gzip"), "ZIP": (".zip", "zip"), "Snappy": (".snappy", "snappy-java")}
    for form in forms:
        more = {"CompressionFormat": form, "ErrorOutputPrefix": "errors/", **LINES}
        prefix = f"{form}/!{{timestamp:yyyy'-'MM}}/"
        firehose.create_delivery_stream(DeliveryStreamName=form, ExtendedS3DestinationConfiguration=destination(prefix, **more))
    for form in forms:
        answer = client(cluster.nodes[1]).put_record_batch(DeliveryStreamName=form, Records=[{"Data": b"one"}, {"Data": b""}, {"Data": b"three"}])
        assert answer["FailedPutCount"] == 0 and len({one["RecordId"] for one in answer["RequestResponses"]}) == 3
    for form, (extension, encoding) in forms.items():
        ((key, found),) = await_object(store, f"{form}/").items()
        name = rf"{form}/\d{{4}}-\d\d/{form}-1(-\d\d+){{6}}-[0-9a-f-]{{36}}{re.escape(extension)}"
        assert re.fullmatch(name, key), key
        assert (found["ContentType"], found.get("ContentEncoding")) == ("application/octet-stream", encoding)
        body = found["Body"].read()
        if form == "GZIP":
            body = gzip.decompress(body)
        elif form == "ZIP":
            with zipfile.ZipFile(io.BytesIO(body)) as archive:
                (entry,) = archive.namelist()
                body = archive.read(entry)
        if form == "Snappy":
            assert body.startswith(b"\x82SNAPPY\0")
        else:
            assert body == b"one\n\nthree"


def await_bodies(store, prefix, wanted):
    """All that is below a prefix, as one text, once it has so many lines."""
    patience = Patience(WAIT_S)
    while True:
        text = b"".join(found["Body"].read() for found in objects(store, prefix).values()).decode()
        if text.count("\n") >= wanted:
            return text
        assert not patience.is_over(), text
        time.sleep(0.05)


def test_a_stream_is_delivered_from_now_on_through_its_splits(firehose, store, cluster):
    kinesis = client(cluster.nodes[1], "kinesis")
    kinesis.create_stream(StreamName="views", ShardCount=2)
    kinesis.get_waiter("stream_exists").wait(StreamName="views", WaiterConfig={"Delay": 1})
    kinesis.put_record(StreamName="views", PartitionKey="0", Data=b"before\n")
    arn = kinesis.describe_stream_summary(StreamName="views")["StreamDescriptionSummary"]["StreamARN"]
    firehose.create_delivery_stream(
        DeliveryStreamName="of-views", DeliveryStreamType="KinesisStreamAsSource", S3DestinationConfiguration=destination("views/"),
        KinesisStreamSourceConfiguration={"KinesisStreamARN": arn, "RoleARN": ROLE},
    )
    found = firehose.describe_delivery_stream(DeliveryStreamName="of-views")["DeliveryStreamDescription"]
    assert found["Source"]["KinesisStreamSourceDescription"]["KinesisStreamARN"] == arn
    with refused("InvalidArgumentException"):
        firehose.put_record(DeliveryStreamName="of-views", Record={"Data": b"x"})

    def put(numbers):
        records = [{"PartitionKey": str(n), "Data": f"{n}\n".encode()} for n in numbers]
        assert kinesis.put_records(StreamName="views", Records=records)["FailedRecordCount"] == 0

    put(range(100))
    kinesis.update_shard_count(StreamName="views", TargetShardCount=4, ScalingType="UNIFORM_SCALING")
    kinesis.get_waiter("stream_exists").wait(StreamName="views", WaiterConfig={"Delay": 1})
    put(range(100, 200))
    lines = await_bodies(store, "views/", 200).split()
    assert sorted(map(int, lines)) == list(range(200))


def test_an_endpoint_answers_with_the_requests_id(firehose, store):
    """A bare 200 is no answer: the request comes again under the same id. What is never taken is in the bucket."""
    seen = []

    def answer(arrived):
        document = arrived.document
        seen.append(document["requestId"])
        if arrived.path == "/never":
            return 500, "I cannot", {}
        taken = json.dumps({"requestId": document["requestId"], "timestamp": 1}) if len(seen) > 1 else ""
        return 200, taken, {"Content-Type": "application/json"}

    with HttpEndpoint(answer) as endpoint:
        for name in ("taken", "never"):
            firehose.create_delivery_stream(
                DeliveryStreamName=name,
                HttpEndpointDestinationConfiguration={
                    "EndpointConfiguration": {"Url": f"{endpoint.url}/{name}", "Name": "tests", "AccessKey": "a secret"},
                    "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 1},
                    "RequestConfiguration": {"CommonAttributes": [{"AttributeName": "team", "AttributeValue": "red"}]},
                    "RetryOptions": {"DurationInSeconds": 1},
                    "S3Configuration": destination(f"{name}/"),
                },
            )
            firehose.put_record(DeliveryStreamName=name, Record={"Data": name.encode()})
            first, again = endpoint.next(), endpoint.next()
            assert first.document == again.document and first.document["records"][0]["data"]
            assert first.headers["X-Amz-Firehose-Access-Key"] == "a secret"
            assert first.headers["X-Amz-Firehose-Request-Id"] == first.document["requestId"]
            assert json.loads(first.headers["X-Amz-Firehose-Common-Attributes"]) == {"commonAttributes": {"team": "red"}}
        (failed,) = await_bodies(store, "never/http-endpoint-failed/", 1).splitlines()
        failed = json.loads(failed)
        assert failed["errorCode"] == "HttpEndpoint.DestinationException" and "500: I cannot" in failed["errorMessage"]
        assert failed["rawData"] == "bmV2ZXI="
    assert not objects(store, "taken/")
    shown = firehose.describe_delivery_stream(DeliveryStreamName="taken")
    assert "a secret" not in str(shown)


def test_a_function_changes_drops_and_fails_records(firehose, store, functions):
    """What it is given is in a second bucket's prefix as it came; what fails is where failures are."""
    arn = "arn:aws:lambda:us-east-1:000000000000:function:clean"
    function = {"Type": "Lambda", "Parameters": [{"ParameterName": "LambdaArn", "ParameterValue": arn}]}
    processors = [function, {"Type": "AppendDelimiterToRecord"}]
    firehose.create_delivery_stream(
        DeliveryStreamName="cleaned",
        ExtendedS3DestinationConfiguration=destination(
            "cleaned/",
            ErrorOutputPrefix="uncleaned/",
            ProcessingConfiguration={"Enabled": True, "Processors": processors},
            CustomTimeZone="Asia/Kolkata",
            S3BackupMode="Enabled",
            S3BackupConfiguration=destination("as-it-came/"),
        ),
    )
    words = [b"one", b"noise", b"two", b"bad", b"lost", b""]
    firehose.put_record_batch(DeliveryStreamName="cleaned", Records=[{"Data": word} for word in words])
    ((key, found),) = await_object(store, "cleaned/").items()
    assert found["Body"].read() == b"ONE\nTWO\n"
    there = datetime.now(UTC) + timedelta(hours=5, minutes=30)
    assert key.split("/")[1:4] in [list((there - ago).strftime("%Y %m %d").split()) for ago in (timedelta(), timedelta(minutes=5))]
    ((_, copy),) = objects(store, "as-it-came/").items()
    assert copy["Body"].read() == b"".join(words)
    failed = [json.loads(line) for line in await_bodies(store, "uncleaned/processing-failed/", 2).splitlines()]
    codes = {base64.b64decode(line["rawData"]): line["errorCode"] for line in failed}
    assert codes == {b"bad": "Lambda.ProcessingFailedStatus", b"lost": "Lambda.MissingRecordId"}
    assert {line["lambdaARN"] for line in failed} == {arn}
    invoked = functions.next()
    assert invoked.path == "/2015-03-31/functions/clean/invocations"
    assert invoked.headers["X-Amz-Invocation-Type"] == "RequestResponse"
    assert invoked.document["deliveryStreamArn"].endswith("deliverystream/cleaned")


def test_records_go_by_what_is_in_them(firehose, store):
    """As docs/services/firehose.md has it. One record has two documents, and one has none."""
    page = (ROOT / "docs/services/firehose.md").read_text()
    (text,) = [block for block in re.findall(r"^```json\n(.*?)^```$", page, re.MULTILINE | re.DOTALL) if "BucketARN" in block]
    wanted = json.loads(text.replace("my-bucket", BUCKET))
    split = {"Type": "RecordDeAggregation", "Parameters": [{"ParameterName": "SubRecordType", "ParameterValue": "JSON"}]}
    wanted["ProcessingConfiguration"]["Processors"].append(split)
    wanted["BufferingHints"] = {"SizeInMBs": 1, "IntervalInSeconds": 1}
    wanted["ErrorOutputPrefix"] = "nobodys/"
    firehose.create_delivery_stream(DeliveryStreamName="by-customer", ExtendedS3DestinationConfiguration=wanted)
    records = [b'{"customer": "ada"}{"customer": "bob"}', b'{"customer": "ada", "n": 2}', b"no json"]
    firehose.put_record_batch(DeliveryStreamName="by-customer", Records=[{"Data": record} for record in records])
    ((key, found),) = await_object(store, "customer=ada/").items()
    assert found["Body"].read() == b'{"customer": "ada"}\n{"customer": "ada", "n": 2}'
    assert re.fullmatch(r"customer=ada/by-customer-1(-\d+){6}-[0-9a-f-]{36}", key)
    ((_, found),) = await_object(store, "customer=bob/").items()
    assert found["Body"].read() == b'{"customer": "bob"}'
    (failed,) = await_bodies(store, "nobodys/metadata-extraction-failed/", 1).splitlines()
    assert json.loads(failed)["errorMessage"] == "Non JSON record provided"


def test_what_waits_is_shown_with_the_reason(firehose, cluster):
    """A bucket that is not there keeps its records waiting."""
    gone = destination() | {"BucketARN": "arn:aws:s3:::nobody-made-this"}
    firehose.create_delivery_stream(DeliveryStreamName="stuck", S3DestinationConfiguration=gone)
    firehose.put_record_batch(DeliveryStreamName="stuck", Records=[{"Data": b"x"}] * 3)

    def stuck(node):
        streams = json.loads(levada("firehose", "list", "--json", endpoint=node.endpoint).stdout)["streams"]
        return next(one for one in streams if one["name"] == "stuck")

    for node in cluster.nodes:
        eventually(lambda node=node: stuck(node)["refusal"])
        found = stuck(node)
        assert (found["waiting"], found["destination"]) == (3, "s3://nobody-made-this")
        assert "NoSuchBucket" in found["refusal"]["why"], found
    assert "stuck" in levada("firehose", "list", endpoint=cluster.nodes[0].endpoint).stdout
    firehose.delete_delivery_stream(DeliveryStreamName="stuck")


def test_what_has_waited_fills_objects(firehose, store, cluster):
    """A store that was away gets objects of the wanted size, and not one for each read of what waits."""
    wanted = destination("late/") | {"BufferingHints": {"SizeInMBs": 20, "IntervalInSeconds": 1}}
    store.door = lambda environ: "503 Away" if environ["REQUEST_METHOD"] == "PUT" else None
    try:
        firehose.create_delivery_stream(DeliveryStreamName="late", S3DestinationConfiguration=wanted)
        for _ in range(10):
            firehose.put_record_batch(DeliveryStreamName="late", Records=[{"Data": b"x" * 1_000_000}] * 4)
        # Each has waited for longer than it should.
        time.sleep(1.5)
    finally:
        store.door = lambda _: None
    levada("firehose", "flush", "late", endpoint=cluster.nodes[0].endpoint)

    def sizes():
        return [found["ContentLength"] for found in objects(store, "late/").values()]

    eventually(lambda: sum(sizes()) == 40_000_000)
    assert 16 << 20 < max(sizes()) <= 20 << 20


def test_a_topic_publishes_into_a_bucket(firehose, store, cluster):
    arn = firehose.create_delivery_stream(DeliveryStreamName="news", S3DestinationConfiguration=destination("news/"))["DeliveryStreamARN"]
    sns = client(cluster.nodes[2], "sns")
    topic = sns.create_topic(Name="news")["TopicArn"]
    role = {"SubscriptionRoleArn": ROLE}
    sns.subscribe(TopicArn=topic, Protocol="firehose", Endpoint=arn, Attributes=role)
    sns.publish(TopicArn=topic, Subject="Today", Message="it works")
    (line,) = await_bodies(store, "news/", 1).splitlines()
    told = json.loads(line)
    assert (told["Type"], told["Subject"], told["Message"], told["TopicArn"]) == ("Notification", "Today", "it works", topic)
    assert "Signature" not in told


def test_a_source_and_its_type_belong_together(firehose):
    source = {"KinesisStreamARN": "arn:aws:kinesis:us-east-1:000000000000:stream/any", "RoleARN": ROLE}
    for settings in ({"KinesisStreamSourceConfiguration": source}, {"DeliveryStreamType": "KinesisStreamAsSource"}):
        with refused("InvalidArgumentException", "must be specified together"):
            firehose.create_delivery_stream(DeliveryStreamName="half", ExtendedS3DestinationConfiguration=destination(), **settings)


CAPITALS = """
import base64


def handler(event, context):
    def done(record):
        data = base64.b64decode(record["data"]).upper()
        return {"recordId": record["recordId"], "result": "Ok", "data": base64.b64encode(data).decode()}

    return {"records": [done(record) for record in event["records"]]}
"""


def test_a_function_that_runs_here_changes_records(firehose, store, cluster, tmp_path):
    capitals = Running(tmp_path, cluster.nodes[1].endpoint, "capitals")
    (tmp_path / "app.py").write_text(CAPITALS)
    function = {"ParameterName": "LambdaArn", "ParameterValue": "arn:aws:lambda:us-east-1:000000000000:function:capitals"}
    processing = {"Enabled": True, "Processors": [{"Type": "Lambda", "Parameters": [function]}]}
    with capitals:
        eventually(lambda: client(cluster.nodes[2], "lambda").list_functions()["Functions"])
        firehose.create_delivery_stream(
            DeliveryStreamName="capitals", ExtendedS3DestinationConfiguration=destination("capitals/", ProcessingConfiguration=processing)
        )
        firehose.put_record(DeliveryStreamName="capitals", Record={"Data": b"quiet"})
        ((_, found),) = await_object(store, "capitals/").items()
    assert found["Body"].read() == b"QUIET"


def test_each_record_is_there_once_whatever_fails(firehose, store, cluster):
    """The store refuses a quarter of the objects and loses as many answers, and the nodes die one after the other."""
    firehose.create_delivery_stream(DeliveryStreamName="once", ExtendedS3DestinationConfiguration=destination("once/", **LINES))
    chance = random.Random(7)
    store.door = lambda environ: "503 Slow Down" if environ["REQUEST_METHOD"] == "PUT" and chance.random() < 1 / 4 else None
    store.loses = lambda environ: environ["REQUEST_METHOD"] == "PUT" and chance.random() < 1 / 4
    acknowledged, number = set(), 0
    for victim in cluster.nodes:
        others = [node for node in cluster.nodes if node is not victim]
        for turn in range(60):
            if turn == 20:
                victim.kill()
            records = [json.dumps({"n": number + n}) for n in range(10)]
            number += 10
            try:
                answer = client(others[turn % 2]).put_record_batch(
                    DeliveryStreamName="once", Records=[{"Data": record.encode()} for record in records]
                )
            except Exception:  # Whether they were kept nobody has said.
                continue
            taken = zip(records, answer["RequestResponses"], strict=True)
            acknowledged |= {record for record, one in taken if "RecordId" in one}
            time.sleep(0.02)
        victim.start()
        cluster.wait_whole()
    store.door, store.loses = lambda _: None, lambda _: False
    patience = Patience(WAIT_S)
    while True:
        bodies = [found["Body"].read().decode() for found in objects(store, "once/").values()]
        lines = [line for body in bodies for line in body.split("\n")]
        if acknowledged <= set(lines):
            break
        assert not patience.is_over(), f"{len(acknowledged - set(lines))} of {len(acknowledged)} are missing"
        time.sleep(0.2)
    assert len(lines) == len(set(lines)), "some are there twice"
    assert len(bodies) > 1
