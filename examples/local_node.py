"""Connection settings and helper functions that the examples share."""

import os
import secrets
import time
from typing import Any

import boto3  # type: ignore

# Without authentication, a node accepts any credentials and any role.
ROLE = "arn:aws:iam::000000000000:role/example"
CREDENTIALS = {"aws_access_key_id": "any", "aws_secret_access_key": "any", "region_name": "us-east-1"}
ENDPOINT = os.environ.get("LEVADA_ENDPOINT", "http://127.0.0.1:4566")
SESSION = boto3.Session(**CREDENTIALS)


def client(service: str) -> Any:
    return SESSION.client(service, endpoint_url=ENDPOINT)


def unique(name: str) -> str:
    return f"{name}-{secrets.token_hex(3)}"


def subscribe_queue(topic: str, name: str, **attributes: str) -> str:
    """Creates a queue that receives a topic's messages without the SNS envelope, and returns its URL."""
    sqs = client("sqs")
    url: str = sqs.create_queue(QueueName=unique(name))["QueueUrl"]
    arn = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    attributes["RawMessageDelivery"] = "true"
    client("sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn, Attributes=attributes)
    return url


def receive(sqs: Any, url: str) -> str:
    """Waits for a message and deletes it. A real consumer deletes a message only after processing it."""
    while True:
        for message in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20).get("Messages", []):
            sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
            return str(message["Body"])


def print_objects(bucket: str, line_count: int) -> None:
    """Prints the objects of a bucket as they appear, until it has printed this many lines of content."""
    s3, printed = client("s3"), set()
    while line_count > 0:
        time.sleep(0.5)
        for item in s3.list_objects_v2(Bucket=bucket).get("Contents", []):
            if item["Key"] not in printed:
                printed.add(item["Key"])
                lines = s3.get_object(Bucket=bucket, Key=item["Key"])["Body"].read().decode().splitlines()
                print(f"s3://{bucket}/{item['Key']}", *lines, sep="\n")
                line_count -= len(lines)
