"""Helpers for FIFO queues that are spread over partitions."""

import json
from typing import Any

from support.nodes import Node
from support.operate import levada

HIGH_THROUGHPUT = {"DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId"}
QUEUE_SCOPE = {"DeduplicationScope": "queue", "FifoThroughputLimit": "perQueue"}
# These groups cover all three parts of a queue.
GROUPS = [f"g{n}" for n in range(10)]


def create(sqs: Any, name: str, **attributes: str) -> str:
    """Creates a queue, by default in high throughput mode. Its claims outlast a test."""
    defaults = {"FifoQueue": "true", "VisibilityTimeout": "600"} | HIGH_THROUGHPUT
    return str(sqs.create_queue(QueueName=f"{name}.fifo", Attributes=defaults | attributes)["QueueUrl"])


def parts(node: Node, url: str) -> list[Any]:
    """The queue's parts, as the CLI reports them."""
    shown = levada("queues", "show", url.rsplit("/", 1)[1], "--json", endpoint=node.endpoint)
    return list(json.loads(shown.stdout)["partitions"])


def entries(body: str, deduplication: str) -> list[dict[str, str]]:
    """One batch entry per group. `{}` in the deduplication ID stands for the group."""
    return [
        {"Id": group, "MessageBody": body, "MessageGroupId": group, "MessageDeduplicationId": deduplication.format(group)}
        for group in GROUPS
    ]


def send_to_all(sqs: Any, url: str, body: str, deduplication: str = "") -> list[tuple[str, str]]:
    """Sends the body to every group, and returns the message IDs and sequence numbers."""
    response = sqs.send_message_batch(QueueUrl=url, Entries=entries(body, deduplication or body + "-{}"))
    assert [entry["Id"] for entry in response["Successful"]] == GROUPS, response
    return [(entry["MessageId"], entry["SequenceNumber"]) for entry in response["Successful"]]


def bodies_by_group(messages: list[Any]) -> dict[str, list[str]]:
    """The bodies of each group, in the order of their receipt."""
    groups: dict[str, list[str]] = {}
    for message in messages:
        groups.setdefault(message["Attributes"]["MessageGroupId"], []).append(message["Body"])
    return groups


def drain(sqs: Any, url: str, count: int) -> list[Any]:
    """Receives and deletes the queue's messages, and asserts their number."""
    messages: list[Any] = []
    while True:
        wait_s = 20 if len(messages) < count else 0
        response = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=wait_s, AttributeNames=["All"])
        if not (batch := response.get("Messages")):
            assert len(messages) == count
            return messages
        messages += batch
        handles = [{"Id": str(n), "ReceiptHandle": message["ReceiptHandle"]} for n, message in enumerate(batch)]
        assert not sqs.delete_message_batch(QueueUrl=url, Entries=handles).get("Failed")
