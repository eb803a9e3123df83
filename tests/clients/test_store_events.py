"""What object stores post arrives as S3's own events, under the policy of the queue or topic."""

import json
import re
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from support.aws import receive_one, sqs_client
from support.nodes import Cluster

ROOT = Path(__file__).resolve().parents[2]
TOKEN = "a-token-that-is-long-enough-for-stores"


def post(endpoint, arn, document, query="", **headers):
    """The status and the document that a store would get."""
    request = urllib.request.Request(f"{endpoint}/_s3/{arn}{query}", json.dumps(document).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=30) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


def minio(bucket, key="2026%2Fred+flower.jpg"):
    """What MinIO posts."""
    return {
        "EventName": "s3:ObjectCreated:Put",
        "Key": f"{bucket}/2026/red flower.jpg",
        "Records": [
            {
                "eventVersion": "2.0",
                "eventSource": "minio:s3",
                "awsRegion": "",
                "eventTime": "2026-01-02T03:04:05.678Z",
                "eventName": "s3:ObjectCreated:Put",
                "userIdentity": {"principalId": "me"},
                "s3": {
                    "s3SchemaVersion": "1.0",
                    "configurationId": "Config",
                    "bucket": {"name": bucket, "ownerIdentity": {"principalId": "me"}, "arn": f"arn:aws:s3:::{bucket}"},
                    "object": {"key": key, "size": 3, "eTag": "abc", "sequencer": "1"},
                },
            }
        ],
    }


def policy(action, arn, bucket):
    """As the S3 user guide has it."""
    condition = {"ArnLike": {"aws:SourceArn": f"arn:aws:s3:*:*:{bucket}"}, "StringEquals": {"aws:SourceAccount": "000000000000"}}
    statement = {"Effect": "Allow", "Principal": {"Service": "s3.amazonaws.com"}, "Action": action, "Resource": arn, "Condition": condition}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


@pytest.fixture
def uploads(sqs, queue):
    """A queue, and a client of it."""
    return sqs, queue, sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]


def test_an_event_arrives_as_s3_writes_it(node, uploads):
    sqs, url, arn = uploads
    with urllib.request.urlopen(urllib.request.Request(f"{node.endpoint}/_s3/{arn}", method="HEAD"), timeout=30) as there:
        assert there.status == 200
    status, said = post(node.endpoint, arn, minio("photos"))
    assert status == 200
    message = receive_one(sqs, url)
    assert message["MessageId"] == said["MessageId"]
    (record,) = json.loads(message["Body"])["Records"]
    assert (record["eventSource"], record["eventName"], record["awsRegion"]) == ("aws:s3", "ObjectCreated:Put", "us-east-1")
    assert record["s3"]["object"]["key"] == "2026/red+flower.jpg"
    post(node.endpoint, arn, minio("photos", "a+b/c d.jpg"), "?keys=plain")
    (record,) = json.loads(receive_one(sqs, url)["Body"])["Records"]
    assert record["s3"]["object"]["key"] == "a%2Bb/c+d.jpg"


def test_seaweedfs_tells_of_files(node, uploads):
    sqs, url, arn = uploads
    entry = {"name": "red flower.jpg", "chunks": [{"size": 3}], "attributes": {"mtime": 1}}
    change = {"new_entry": entry, "new_parent_path": "/buckets/photos/2026"}
    event = {"key": "/buckets/photos/2026/red flower.jpg", "event_type": "create", "message": change}
    assert post(node.endpoint, arn, event)[0] == 200
    (record,) = json.loads(receive_one(sqs, url)["Body"])["Records"]
    assert (record["eventSource"], record["eventName"], record["awsRegion"]) == ("aws:s3", "ObjectCreated:Put", "us-east-1")
    assert record["s3"]["bucket"] == {"name": "photos", "arn": "arn:aws:s3:::photos"}
    assert (record["s3"]["object"]["key"], record["s3"]["object"]["size"]) == ("2026/red+flower.jpg", 3)
    # A directory is no object.
    entry["is_directory"] = True
    assert post(node.endpoint, arn, event) == (200, {"MessageId": None})


def test_a_policy_says_which_buckets_may(node, uploads):
    sqs, url, arn = uploads
    sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": policy("sqs:SendMessage", arn, "photos")})
    status, said = post(node.endpoint, arn, minio("secrets"))
    assert status == 403 and "arn:aws:s3:::secrets" in said["error"]
    assert post(node.endpoint, arn, minio("photos"))[0] == 200
    assert json.loads(receive_one(sqs, url)["Body"])["Records"][0]["s3"]["bucket"]["name"] == "photos"


def test_a_topic_tells_its_subscribers(node, uploads, sns, topic):
    sqs, url, arn = uploads
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn)
    assert post(node.endpoint, topic, minio("photos"))[0] == 200
    told = json.loads(receive_one(sqs, url)["Body"])
    assert told["Subject"] == "Amazon S3 Notification" and json.loads(told["Message"])["Records"][0]["eventSource"] == "aws:s3"


def test_what_is_wrong_is_said(node, uploads):
    _, _, arn = uploads
    for target, document, status, why in [
        (arn, {"hello": 1}, 400, "no Records"),
        (arn, [], 400, "no Records"),
        (f"{arn}.fifo", minio("a"), 400, "FIFO"),
        (f"{arn}-gone", minio("a"), 400, "does not exist"),
        ("my-queue", minio("a"), 400, "must end in the ARN"),
    ]:
        answer = post(node.endpoint, target, document)
        assert answer[0] == status and why in answer[1]["error"], answer
    assert post(node.endpoint, arn, {"Records": []})[0] == 200


def test_where_callers_are_known_a_store_needs_the_token():
    cluster = Cluster(1)
    (node,) = cluster.nodes
    key = {"LEVADA_ROOT_ACCESS_KEY": "ROOTOFTHETESTS00001", "LEVADA_ROOT_SECRET_KEY": "0a1b2c3d4e5f60718293a4b5c6d7e8f901234567"}
    node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ADMIN_STORE_TOKEN": TOKEN, **key}
    with cluster:
        sqs = sqs_client(node.endpoint, *key.values())
        url = sqs.create_queue(QueueName="uploads")["QueueUrl"]
        arn = "arn:aws:sqs:us-east-1:000000000000:uploads"
        bearer = {"Authorization": f"Bearer {TOKEN}"}
        assert post(node.endpoint, arn, minio("photos"))[0] == 403
        assert post(node.endpoint, arn, minio("photos"), Authorization="Bearer another")[0] == 403
        # The token says that it is a store; the queue must let stores in.
        status, said = post(node.endpoint, arn, minio("photos"), **bearer)
        assert status == 403 and "policy" in said["error"]
        sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": policy("sqs:SendMessage", arn, "photos")})
        assert post(node.endpoint, arn, minio("photos"), **bearer)[0] == 200
        assert post(node.endpoint, arn, minio("photos"), f"?token={TOKEN}")[0] == 200
        assert TOKEN not in node.log_path.read_text()


def test_the_page(node):
    """The policy and the addresses of docs/services/s3-events.md are good."""
    page = (ROOT / "docs/services/s3-events.md").read_text()
    (text,) = re.findall(r"^```json\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    sqs = sqs_client(node.endpoint)
    url = sqs.create_queue(QueueName="uploads")["QueueUrl"]
    sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": text})
    for address in re.findall(r"http://127\.0\.0\.1:4566/_s3/([^\s\"`]+)", page):
        arn, _, query = address.partition("?")
        assert post(node.endpoint, arn, minio("photos"), f"?{query}")[0] == 200, address
        receive_one(sqs, url)
