"""Helpers for tests of built-in buckets."""

import json
import re
from typing import Any

import urllib3
from support.aws import eventually
from support.guarded import fresh, may, policy
from support.nodes import Node

MIB = 1 << 20


def new_bucket(s3: Any) -> str:
    name: str = fresh()
    s3.create_bucket(Bucket=name)
    return name


def read(s3: Any, bucket: str, key: str, **options: Any) -> bytes:
    return bytes(s3.get_object(Bucket=bucket, Key=key, **options)["Body"].read())


def keys(s3: Any, bucket: str) -> list[str]:
    return [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


def send(method: str, url: str, **options: Any) -> Any:
    return urllib3.PoolManager().request(method, url, retries=False, timeout=60, **options)


def metric(node: Node, name: str) -> int:
    return sum(map(int, re.findall(rf"^levada_{name} (\d+)$", node.text("/metrics"), re.MULTILINE)))


def allow_bucket(bucket: str) -> str:
    """A queue policy that accepts one bucket's notifications."""
    condition = {"ArnLike": {"aws:SourceArn": f"arn:aws:s3:::{bucket}"}}
    return str(policy(may("sqs:SendMessage", Principal={"Service": "s3.amazonaws.com"}, Condition=condition)))


def notify_queue(s3: Any, bucket: str, arn: str, **options: Any) -> None:
    events = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:LifecycleExpiration:*"]
    configuration = {"QueueConfigurations": [{"Id": "all", "QueueArn": arn, "Events": events}]}
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=configuration, **options)


def records(sqs: Any, url: str, count: int) -> list[Any]:
    """Receives this many distinct event records, and returns them in the order of their writes."""
    found = {}

    def receive() -> bool:
        for message in sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=1).get("Messages", []):
            for record in json.loads(message["Body"]).get("Records", []):
                found[record["s3"]["object"]["sequencer"]] = record
            sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        return len(found) >= count

    eventually(receive, 90)
    return [found[sequencer] for sequencer in sorted(found)]
