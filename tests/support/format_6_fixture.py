"""The fixture of partition format 6: a shard with two epochs, and a FIFO topic whose deduplication scope has changed.

Never regenerate a released fixture. This one was written by running the following command in `tests`:

    python -m support.format_6_fixture fixtures/partition-format-6
"""

import sys
import tempfile
from pathlib import Path

from support import fifo
from support.aws import arn_of, client
from support.format_5_fixture import STAGES, write
from support.kinesis import iterator, read, wait_active
from support.nodes import Node

STREAM, QUEUE = "epochs", "scopes.fifo"
TOPIC = f"arn:aws:sns:us-east-1:000000000000:{QUEUE}"


def create(node: Node) -> None:
    kinesis, sns, sqs = (client(service, node.endpoint) for service in ("kinesis", "sns", "sqs"))
    kinesis.create_stream(StreamName=STREAM, ShardCount=1)
    wait_active(kinesis, STREAM)
    sns.create_topic(Name=QUEUE, Attributes={"FifoTopic": "true"})
    queue = arn_of(sqs, fifo.create(sqs, QUEUE.removesuffix(".fifo")))
    sns.subscribe(TopicArn=TOPIC, Protocol="sqs", Endpoint=queue, Attributes={"RawMessageDelivery": "true"})


def fill(node: Node, stage: str) -> None:
    """Puts a record, and publishes its sequence number. The last stage repeats the first publish in the other scope."""
    sns = client("sns", node.endpoint)
    number = client("kinesis", node.endpoint).put_record(StreamName=STREAM, PartitionKey="k", Data=stage)["SequenceNumber"]
    sns.publish(TopicArn=TOPIC, Message=number, MessageGroupId="group", MessageDeduplicationId=stage)
    if stage == STAGES[-1]:
        sns.set_topic_attributes(TopicArn=TOPIC, AttributeName="FifoThroughputScope", AttributeValue="MessageGroup")
        sns.publish(TopicArn=TOPIC, Message="duplicate", MessageGroupId="group", MessageDeduplicationId=STAGES[0])


def check(node: Node) -> None:
    """Asserts that the records have their sequence numbers, and that each was published once. Drains the queue."""
    kinesis = client("kinesis", node.endpoint)
    records, _ = read(kinesis, iterator(kinesis, STREAM), len(STAGES))
    messages = fifo.drain(client("sqs", node.endpoint), QUEUE, len(STAGES))
    assert [message["Body"] for message in messages] == [record["SequenceNumber"] for record in records]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="levada-format-") as directory:
        write(Path(sys.argv[1]), Path(directory), create, fill)
