"""Delivery streams into programs that are no buckets: OpenSearch itself, and a collector that speaks Splunk's protocol."""

import json
import threading

import pytest
import requests
from support import elsewhere
from support.aws import client, refused
from support.endpoints import HttpEndpoint
from support.operate import eventually, levada
from support.store import BUCKET
from support.warehouse import Warehouse

ROLE = "arn:aws:iam::000000000000:role/any"
BUFFER = {"SizeInMBs": 1, "IntervalInSeconds": 1}


@pytest.fixture
def firehose(node):
    return client("firehose", node.endpoint)


def bucket(prefix):
    return {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{BUCKET}", "Prefix": prefix}


def lines(store, prefix, count):
    """The records that have failed, once there are so many."""

    def found():
        read = [json.loads(line) for body in store.bodies(prefix).values() for line in body.splitlines()]
        return read if len(read) >= count else None

    return eventually(found)


def put(firehose, name, records):
    answer = firehose.put_record_batch(DeliveryStreamName=name, Records=[{"Data": record} for record in records])
    assert answer["FailedPutCount"] == 0


@pytest.fixture(scope="module")
def opensearch(tmp_path_factory):
    with elsewhere.opensearch(tmp_path_factory.mktemp("opensearch")) as server:
        yield server


@pytest.mark.slow
def test_records_are_documents_in_opensearch(firehose, store, opensearch):
    firehose.create_delivery_stream(
        DeliveryStreamName="search",
        AmazonopensearchserviceDestinationConfiguration={
            "RoleARN": ROLE, "ClusterEndpoint": opensearch.endpoint, "IndexName": "clicks", "IndexRotationPeriod": "OneMonth",
            "BufferingHints": BUFFER, "S3Configuration": bucket("search/"),
        },
    )
    (shown,) = firehose.describe_delivery_stream(DeliveryStreamName="search")["DeliveryStreamDescription"]["Destinations"]
    shown = shown["AmazonopensearchserviceDestinationDescription"]
    assert (shown["S3BackupMode"], shown["IndexName"]) == ("FailedDocumentsOnly", "clicks")
    put(firehose, "search", [b'{"n": 1}', b'{"n":\n 2}\n', b'{"n": "no number"}', b"no document"])

    def documents():
        requests.post(f"{opensearch.endpoint}/clicks-*/_refresh", timeout=30)
        found = requests.get(f"{opensearch.endpoint}/clicks-*/_search", timeout=30).json()
        hits = found.get("hits", {}).get("hits", [])
        return hits if len(hits) == 2 else None

    assert sorted(hit["_source"]["n"] for hit in eventually(documents)) == [1, 2]
    failed = {line["errorMessage"].split(":")[0]: line for line in lines(store, "search/AmazonOpenSearchService-failed/", 2)}
    assert set(failed) == {"mapper_parsing_exception", "The record is not a JSON object."}
    refused_one = failed["mapper_parsing_exception"]
    assert refused_one["errorCode"] == "400" and refused_one["esIndexName"].startswith("clicks-20")


class Collector:
    """Takes events, and says later that it has indexed them. The first that it takes is forgotten."""

    def __init__(self):
        self.lock, self.taken, self.indexed = threading.Lock(), 0, []
        self.waiting = {}

    def __call__(self, arrived):
        kind = {"Content-Type": "application/json"}
        if arrived.headers["Authorization"] != "Splunk a-token":
            return 403, json.dumps({"text": "Invalid token", "code": 4}), kind
        assert arrived.headers["X-Splunk-Request-Channel"]
        with self.lock:
            if arrived.path == "/services/collector/ack":
                asked = arrived.document["acks"]
                known = {str(one): one in self.waiting for one in asked}
                self.indexed += [self.waiting.pop(one) for one in asked if one in self.waiting]
                return 200, json.dumps({"acks": known}), kind
            assert arrived.path == "/services/collector/raw"
            self.taken += 1
            if self.taken == 1:
                return 503, json.dumps({"text": "Server is busy", "code": 9}), kind
            self.waiting[self.taken] = arrived.body
            return 200, json.dumps({"text": "Success", "code": 0, "ackId": self.taken}), kind


def test_splunk_has_what_it_has_indexed(firehose, store, node):
    collector = Collector()
    with HttpEndpoint(collector) as endpoint:
        for name, token in (("splunk", "a-token"), ("splunk-closed", "wrong")):
            firehose.create_delivery_stream(
                DeliveryStreamName=name,
                SplunkDestinationConfiguration={
                    "HECEndpoint": endpoint.url, "HECEndpointType": "Raw", "HECToken": token, "BufferingHints": BUFFER,
                    "RetryOptions": {"DurationInSeconds": 5}, "S3Configuration": bucket(f"{name}/"),
                },
            )
        put(firehose, "splunk", [b"one", b"two\n"])
        eventually(lambda: collector.indexed)
        assert collector.indexed == ["one\ntwo\n"]
        put(firehose, "splunk-closed", [b"three"])
        # While it is tried again people see why.
        waiting = eventually(lambda: shown(node, "splunk-closed")["refusal"])
        assert "Invalid token" in waiting["why"]
        (line,) = lines(store, "splunk-closed/splunk-failed/", 1)
        assert (line["errorCode"], line["rawData"]) == ("Splunk.InvalidToken", "dGhyZWU=")


def test_a_warehouse_loads_what_the_bucket_gets(firehose, store):
    def load(bucket, key):
        return store.client().get_object(Bucket=bucket, Key=key)["Body"].read().decode()

    def create(name, warehouse, password, secs):
        firehose.create_delivery_stream(
            DeliveryStreamName=name,
            RedshiftDestinationConfiguration={
                "RoleARN": ROLE, "ClusterJDBCURL": warehouse.url, "Username": "loader", "Password": password,
                "CopyCommand": {"DataTableName": "clicks", "DataTableColumns": "n", "CopyOptions": "JSON 'auto'"},
                "RetryOptions": {"DurationInSeconds": secs},
                "S3Configuration": bucket(f"{name}/") | {"BufferingHints": BUFFER},
            },
        )

    with Warehouse("a password", load, refusals=["not now"]) as warehouse:
        create("warehouse", warehouse, "a password", 60)
        (described,) = firehose.describe_delivery_stream(DeliveryStreamName="warehouse")["DeliveryStreamDescription"]["Destinations"]
        assert described["RedshiftDestinationDescription"]["ClusterJDBCURL"] == warehouse.url and "a password" not in str(described)
        put(firehose, "warehouse", [b'{"n": 1}\n', b'{"n": 2}\n'])
        eventually(lambda: warehouse.rows)
        assert warehouse.rows == ['{"n": 1}', '{"n": 2}']
        first, again = warehouse.statements
        assert first == again and first.startswith("COPY clicks (n) FROM 's3://backups/warehouse/20")
        assert first.endswith(f"CREDENTIALS 'aws_iam_role={ROLE}' JSON 'auto'")
        # What is never loaded is in the bucket, with a manifest by which somebody can load it.
        create("locked", warehouse, "another password", 0)
        put(firehose, "locked", [b"x"])
        (manifest,) = lines(store, "errors/manifests/locked/", 1)
        assert manifest["entries"][0]["url"].startswith("s3://backups/locked/20")


def shown(node, name):
    streams = json.loads(levada("firehose", "list", "--json", endpoint=node.endpoint).stdout)["streams"]
    return next(one for one in streams if one["name"] == name)


def test_what_no_receiver_takes_is_refused(firehose):
    index = {"RoleARN": ROLE, "ClusterEndpoint": "https://a", "IndexName": "a", "S3Configuration": bucket("")}
    collector = {"HECEndpoint": "https://a", "HECEndpointType": "Raw", "HECToken": "a", "S3Configuration": bucket("")}
    wrong = [
        ("Amazonopensearchservice", {key: index[key] for key in index if key != "ClusterEndpoint"}, "ClusterEndpoint is missing"),
        ("Elasticsearch", {**index, "IndexName": "Clicks"}, "lower-case"),
        ("Splunk", {**collector, "HECEndpoint": "here"}, "Invalid HECEndpoint"),
        ("Iceberg", {"RoleARN": ROLE, "CatalogConfiguration": {}, "S3Configuration": bucket("")}, "is not supported"),
    ]
    for kind, configuration, why in wrong:
        with refused("InvalidArgumentException", why):
            firehose.create_delivery_stream(DeliveryStreamName="wrong", **{f"{kind}DestinationConfiguration": configuration})
