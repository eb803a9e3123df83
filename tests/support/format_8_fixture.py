"""The fixture of partition formats 7 and 8: compressed batches, rows with continuations, and a schedule with its time zone rules.

Never regenerate a released fixture. This one was written by running the following command in `tests`:

    python -m support.format_8_fixture fixtures/partition-format-8
"""

import sys
import tempfile
from pathlib import Path

from support.aws import arn_of, client, receive_all
from support.dynamodb import lease_table
from support.format_5_fixture import STAGES, write
from support.kinesis import iterator, read, wait_active
from support.nodes import Node
from support.pipes import schedule

NAME = "large"
TIME_ZONE = "America/Vancouver"


def records(stage: str) -> list[bytes]:
    """They fill several batches and blocks."""
    return [f"{stage} {number} ".encode() * 200 for number in range(300)]


def text(stage: str) -> str:
    """Is too large for one row, and too small to seal a block."""
    return stage * (100_000 // len(stage))


def create(node: Node) -> None:
    kinesis = client("kinesis", node.endpoint)
    kinesis.create_stream(StreamName=NAME, ShardCount=1)
    wait_active(kinesis, NAME)
    lease_table(client("dynamodb", node.endpoint), NAME, "k")
    client("sqs", node.endpoint).create_queue(QueueName=NAME)


def fill(node: Node, stage: str) -> None:
    sqs = client("sqs", node.endpoint)
    entries = [{"PartitionKey": "k", "Data": data} for data in records(stage)]
    assert client("kinesis", node.endpoint).put_records(StreamName=NAME, Records=entries)["FailedRecordCount"] == 0
    client("dynamodb", node.endpoint).put_item(TableName=NAME, Item={"k": {"S": stage}, "v": {"S": text(stage)}})
    sqs.send_message(QueueUrl=NAME, MessageBody=text(stage))
    request = schedule(arn_of(sqs, NAME), "cron(0 9 1 12 ? *)") | {"Name": stage, "ScheduleExpressionTimezone": TIME_ZONE}
    client("scheduler", node.endpoint).create_schedule(**request)


def check(node: Node) -> None:
    """Asserts that the records, items, messages and schedules are intact. Drains the queue."""
    kinesis = client("kinesis", node.endpoint)
    expected = [data for stage in STAGES for data in records(stage)]
    assert [record["Data"] for record in read(kinesis, iterator(kinesis, NAME), len(expected))[0]] == expected
    messages = receive_all(client("sqs", node.endpoint), NAME, len(STAGES))
    assert sorted(message["Body"] for message in messages) == sorted(map(text, STAGES))
    for stage in STAGES:
        assert client("dynamodb", node.endpoint).get_item(TableName=NAME, Key={"k": {"S": stage}})["Item"]["v"]["S"] == text(stage)
        assert client("scheduler", node.endpoint).get_schedule(Name=stage)["ScheduleExpressionTimezone"] == TIME_ZONE


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="levada-format-") as directory:
        write(Path(sys.argv[1]), Path(directory), create, fill)
