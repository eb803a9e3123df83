"""An object store that is no mock: Versity's gateway takes what delivery streams write and what `levada backup` makes, and tells a queue of it."""

import base64
import gzip
import io
import json
import re
import time
import zipfile
from datetime import UTC, datetime

import pytest
from support import elsewhere
from support.aws import client
from support.nodes import Cluster, Node, Patience, free_ports
from support.operate import levada

pytestmark = pytest.mark.slow

KEYS = ("the-store-of-the-tests", "a-secret-that-nobody-says")
EVENTS = "arn:aws:sqs:us-east-1:000000000000:events"
WAIT_S = 60
# More than an upload has in one part.
LONG, LONG_BYTES = 40, 1_000_000


class Store:
    """The gateway with its buckets, and a node that has it as its store."""

    def __init__(self, node, endpoint):
        self.node = node
        self.s3 = client("s3", endpoint, *KEYS)
        self.sqs = client("sqs", node.endpoint)
        self.firehose = client("firehose", node.endpoint)
        self.environment = {
            "AWS_ENDPOINT_URL_S3": endpoint, "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": KEYS[0], "AWS_SECRET_ACCESS_KEY": KEYS[1]
        }

    def await_object(self, bucket, prefix):
        """The only object below a prefix: its key and its answer."""
        patience = Patience(WAIT_S)
        while not (found := self.s3.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents")):
            assert not patience.is_over(), f"nothing arrived below {bucket}/{prefix}"
            time.sleep(0.05)
        (only,) = found
        return only["Key"], self.s3.get_object(Bucket=bucket, Key=only["Key"])

    def await_event(self, url, wanted):
        """The event of an object. Others are deleted."""
        patience = Patience(WAIT_S)
        while not patience.is_over():
            for message in self.sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1, MaxNumberOfMessages=10).get("Messages", []):
                self.sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
                for record in json.loads(message["Body"]).get("Records", []):
                    if record["s3"]["object"]["key"] == wanted:
                        return record
        raise AssertionError(f"no event came of {wanted}")


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    cluster = Cluster(1)
    (node,) = cluster.nodes
    (port,) = free_ports(1)
    names = ("ENDPOINT", "REGION", "ACCESS_KEY", "SECRET_KEY")
    values = (f"http://127.0.0.1:{port}", "us-east-1", *KEYS)
    node.environment |= {f"LEVADA_S3_{name}": value for name, value in zip(names, values, strict=True)}
    # The gateway begins with an event that tries whether somebody is there.
    with cluster:
        client("sqs", node.endpoint).create_queue(QueueName="events")
        address = f"{node.endpoint}/_s3/{EVENTS}?keys=plain"
        with elsewhere.gateway(tmp_path_factory.mktemp("versity"), port, KEYS, address) as server:
            store = Store(node, server.endpoint)
            for bucket in ("records", "copies", "backups"):
                store.s3.create_bucket(Bucket=bucket)
            yield store


def destination(prefix, **more):
    """A bucket that is written to each second, a record a line."""
    return {
        "RoleARN": "arn:aws:iam::000000000000:role/any",
        "BucketARN": "arn:aws:s3:::records",
        "Prefix": prefix,
        "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 1},
        "ProcessingConfiguration": {"Enabled": True, "Processors": [{"Type": "AppendDelimiterToRecord"}]},
        **more,
    }


def unzip(body):
    with zipfile.ZipFile(io.BytesIO(body)) as archive:
        (name,) = archive.namelist()
        return archive.read(name)


def test_records_are_in_objects_of_each_form(store):
    forms = {"UNCOMPRESSED": ("", None, bytes), "GZIP": (".gz", "gzip", gzip.decompress), "ZIP": (".zip", "zip", unzip)}
    since = datetime.now(UTC)
    for form in forms:
        wanted = destination(f"{form}/year=!{{timestamp:yyyy}}/", ErrorOutputPrefix="errors/", CompressionFormat=form)
        store.firehose.create_delivery_stream(DeliveryStreamName=form, ExtendedS3DestinationConfiguration=wanted)
        store.firehose.put_record_batch(DeliveryStreamName=form, Records=[{"Data": b"one"}, {"Data": b"two"}])
    for form, (extension, encoding, read) in forms.items():
        key, found = store.await_object("records", f"{form}/")
        years = {since.year, datetime.now(UTC).year}
        assert re.fullmatch(rf"{form}/year=({'|'.join(map(str, years))})/{form}-1-[0-9a-f-]+{re.escape(extension)}", key), key
        assert (found["ContentType"], found.get("ContentEncoding")) == ("application/octet-stream", encoding)
        assert read(found["Body"].read()) == b"one\ntwo"


def test_copies_and_failures_have_places_of_their_own(store):
    query = {"JsonParsingEngine": "JQ-1.6", "MetadataExtractionQuery": "{customer: .customer}"}
    query = [{"ParameterName": name, "ParameterValue": value} for name, value in query.items()]
    copies = destination("as-it-came/") | {"BucketARN": "arn:aws:s3:::copies"}
    del copies["ProcessingConfiguration"]
    wanted = destination(
        "customer=!{partitionKeyFromQuery:customer}/",
        ErrorOutputPrefix="errors/!{firehose:error-output-type}/",
        DynamicPartitioningConfiguration={"Enabled": True},
        ProcessingConfiguration={"Enabled": True, "Processors": [{"Type": "MetadataExtraction", "Parameters": query}]},
        S3BackupMode="Enabled",
        S3BackupConfiguration=copies,
    )
    store.firehose.create_delivery_stream(DeliveryStreamName="parted", ExtendedS3DestinationConfiguration=wanted)
    records = [b'{"customer": "Ada & Bob"}', b"no json"]
    store.firehose.put_record_batch(DeliveryStreamName="parted", Records=[{"Data": record} for record in records])
    _, found = store.await_object("records", "customer=Ada & Bob/")
    assert found["Body"].read() == records[0]
    _, found = store.await_object("records", "errors/metadata-extraction-failed/")
    failed = json.loads(found["Body"].read())
    assert base64.b64decode(failed["rawData"]) == records[1] and failed["errorMessage"] == "Non JSON record provided"
    _, found = store.await_object("copies", "as-it-came/")
    assert found["Body"].read() == b"".join(records)


def test_a_queue_is_told_of_objects(store):
    url = store.sqs.get_queue_url(QueueName="events")["QueueUrl"]
    tag = store.s3.put_object(Bucket="copies", Key="2026/red flower+1 & ü.jpg", Body=b"red")["ETag"]
    wanted = "2026/red+flower%2B1+%26+%C3%BC.jpg"
    told = store.await_event(url, wanted)
    assert (told["eventSource"], told["eventName"], told["awsRegion"]) == ("aws:s3", "ObjectCreated:Put", "us-east-1")
    assert told["s3"]["bucket"]["name"] == "copies" and told["s3"]["bucket"]["arn"] == "arn:aws:s3:::copies"
    assert (told["s3"]["object"]["size"], told["s3"]["object"]["eTag"]) == (3, tag.strip('"'))
    store.s3.delete_object(Bucket="copies", Key="2026/red flower+1 & ü.jpg")
    assert store.await_event(url, wanted)["eventName"] == "ObjectRemoved:Delete"


def test_a_backup_is_kept_there(store, tmp_path):
    fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"}
    url = store.sqs.create_queue(QueueName="long.fifo", Attributes=fifo)["QueueUrl"]
    for n in range(LONG):
        store.sqs.send_message(QueueUrl=url, MessageBody=f"{n} " + "x" * LONG_BYTES, MessageGroupId="g")
    place = "s3://backups/levada/today"
    said = levada("backup", place, endpoint=store.node.endpoint, environment=store.environment)
    assert f"{place} is complete" in said.stdout
    restored = Node(tmp_path / "restored", free_ports(1)[0])
    levada("restore", place, "--data", restored.data_dir, environment=store.environment)
    try:
        restored.start()
        sqs = client("sqs", restored.endpoint)
        url = sqs.get_queue_url(QueueName="long.fifo")["QueueUrl"]
        seen = []
        while found := sqs.receive_message(QueueUrl=url).get("Messages"):
            (message,) = found
            seen.append(int(message["Body"].split()[0]))
            assert len(message["Body"]) > LONG_BYTES
            sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        assert seen == list(range(LONG))
    finally:
        restored.kill()
