"""Ways to fill a cluster, each with a different kind of state.

A kind fills many units, such as queues or tables, so that half of them can be deleted.
"""

import base64
import os
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from support.aws import client
from support.costly import wide_pattern
from support.sqs import Client, ServiceError

ACCOUNT = "111122223333"


class Api:
    """One thread's clients of a node."""

    def __init__(self, endpoint: str, account: str = ACCOUNT) -> None:
        self.endpoint, self.account = endpoint, account
        self.sqs, self.kinesis, self.dynamodb, self.logs = (
            Client(endpoint, 30, account, service=service).call
            for service in ("sqs", "kinesis", "dynamodb", "logs")
        )
        self.clients: dict[str, Any] = {}

    def boto(self, service: str) -> Any:
        if service not in self.clients:
            self.clients[service] = client(service, self.endpoint, self.account)
        return self.clients[service]

    def url(self, queue: str) -> str:
        return f"{self.endpoint}/{self.account}/{queue}"

    def arn(self, service: str, name: str) -> str:
        return f"arn:aws:{service}:us-east-1:{self.account}:{name}"


@dataclass(frozen=True)
class Kind:
    # The label of `levada_memory_bytes` that grows.
    use: str
    # Creates a unit and writes to it. Yields the number of entries that each request has stored.
    fill: Callable[[Api, str], Iterator[int]]
    count: Callable[[Api, str], int]
    delete: Callable[[Api, str], object]


def text(size: int) -> str:
    return base64.b64encode(os.urandom(size * 3 // 4)).decode()


def send(api: Api, queue: str, entries: list[dict[str, Any]]) -> int:
    batch = [
        {"Id": str(index), "MessageBody": "m"} | entry
        for index, entry in enumerate(entries)
    ]
    response = api.sqs("SendMessageBatch", QueueUrl=api.url(queue), Entries=batch)
    if not response.get("Successful"):
        raise ServiceError(
            503, response["Failed"][0]["Code"], response["Failed"][0].get("Message", "")
        )
    return len(response["Successful"])


def count_messages(api: Api, queue: str) -> int:
    names = [
        f"ApproximateNumberOfMessages{state}" for state in ("", "NotVisible", "Delayed")
    ]
    counts = api.sqs(
        "GetQueueAttributes", QueueUrl=api.url(queue), AttributeNames=names
    )["Attributes"]
    return sum(map(int, counts.values()))


def queues(
    batches: int,
    entry: Callable[[int], dict[str, Any]],
    suffix: str = "",
    receive: bool = False,
) -> Kind:
    def fill(api: Api, name: str) -> Iterator[int]:
        api.sqs(
            "CreateQueue",
            QueueName=name + suffix,
            Attributes={"FifoQueue": "true"} if suffix else {},
        )
        yield 0
        for batch in range(batches):
            yield send(
                api, name + suffix, [entry(10 * batch + index) for index in range(10)]
            )
            if receive:
                api.sqs(
                    "ReceiveMessage",
                    QueueUrl=api.url(name),
                    MaxNumberOfMessages=10,
                    VisibilityTimeout=3600,
                )

    return Kind(
        "queues",
        fill,
        lambda api, name: count_messages(api, name + suffix),
        lambda api, name: api.sqs("DeleteQueue", QueueUrl=api.url(name + suffix)),
    )


def grouped(number: int) -> dict[str, Any]:
    return {"MessageGroupId": f"{number // 2:0128}"}


def fill_definitions(api: Api, name: str) -> Iterator[int]:
    api.sqs(
        "CreateQueue",
        QueueName=name,
        tags={f"{number:0128}": "v" * 256 for number in range(50)},
    )
    yield 50


def fill_shards(api: Api, name: str) -> Iterator[int]:
    api.kinesis("CreateStream", StreamName=name, ShardCount=4)
    yield 0
    while (
        api.kinesis("DescribeStreamSummary", StreamName=name)[
            "StreamDescriptionSummary"
        ]["StreamStatus"]
        != "ACTIVE"
    ):
        time.sleep(0.05)
    for _ in range(4):
        records = [{"PartitionKey": text(8), "Data": text(13_000)} for _ in range(20)]
        stored = api.kinesis("PutRecords", StreamName=name, Records=records)["Records"]
        if all("ErrorCode" in record for record in stored):
            raise ServiceError(503, stored[0]["ErrorCode"], stored[0]["ErrorMessage"])
        yield sum("ErrorCode" not in record for record in stored)


def count_records(api: Api, name: str) -> int:
    count = 0
    for shard in api.kinesis("ListShards", StreamName=name)["Shards"]:
        start = {
            "StreamName": name,
            "ShardId": shard["ShardId"],
            "ShardIteratorType": "TRIM_HORIZON",
        }
        count += len(
            api.kinesis("GetRecords", **api.kinesis("GetShardIterator", **start))[
                "Records"
            ]
        )
    return count


def fill_log_group(api: Api, name: str) -> Iterator[int]:
    api.logs("CreateLogGroup", logGroupName=name)
    yield 0
    api.logs("CreateLogStream", logGroupName=name, logStreamName="s")
    events = [
        {"timestamp": int(time.time() * 1000), "message": text(20_000)}
        for _ in range(10)
    ]
    api.logs("PutLogEvents", logGroupName=name, logStreamName="s", logEvents=events)
    yield 10


def topics(subscribers: int, batches: int, size: int) -> Kind:
    """A FIFO topic that delivers to FIFO queues, all of which remember its deduplication IDs."""

    def fill(api: Api, name: str) -> Iterator[int]:
        sns, names = (
            api.boto("sns"),
            [f"{name}-{number}.fifo" for number in range(subscribers)],
        )
        topic = sns.create_topic(Name=f"{name}.fifo", Attributes={"FifoTopic": "true"})[
            "TopicArn"
        ]
        for queue in names:
            api.sqs("CreateQueue", QueueName=queue, Attributes={"FifoQueue": "true"})
            sns.subscribe(
                TopicArn=topic, Protocol="sqs", Endpoint=api.arn("sqs", queue)
            )
        yield 0
        for _ in range(batches):
            entry = {"Message": text(size), "MessageGroupId": "g"}
            entries = [
                entry
                | {"Id": str(index), "MessageDeduplicationId": os.urandom(16).hex()}
                for index in range(10)
            ]
            yield len(
                sns.publish_batch(TopicArn=topic, PublishBatchRequestEntries=entries)[
                    "Successful"
                ]
            )

    def delete(api: Api, name: str) -> None:
        api.boto("sns").delete_topic(TopicArn=api.arn("sns", f"{name}.fifo"))
        for number in range(subscribers):
            api.sqs("DeleteQueue", QueueUrl=api.url(f"{name}-{number}.fifo"))

    def count(api: Api, name: str) -> int:
        return min(
            count_messages(api, f"{name}-{number}.fifo")
            for number in range(subscribers)
        )

    return Kind("topics" if size < 100 else "transfers", fill, count, delete)


def tables(
    indexes: int, key_size: int, value_size: int, batches: int, use: str = "tables"
) -> Kind:
    def fill(api: Api, name: str) -> Iterator[int]:
        def key(attribute: str) -> list[dict[str, str]]:
            return [{"AttributeName": attribute, "KeyType": "HASH"}]

        index = {"KeySchema": key("other"), "Projection": {"ProjectionType": "ALL"}}
        schema = {
            "GlobalSecondaryIndexes": [
                index | {"IndexName": f"index{n}"} for n in range(indexes)
            ]
        }
        attributes = [
            {"AttributeName": n, "AttributeType": "S"}
            for n in ["id", "other"][: 1 + bool(indexes)]
        ]
        api.dynamodb(
            "CreateTable",
            TableName=name,
            BillingMode="PAY_PER_REQUEST",
            KeySchema=key("id"),
            AttributeDefinitions=attributes,
            **schema if indexes else {},
        )
        yield 0
        for _ in range(batches):
            sizes = {"id": key_size, "other": key_size, "value": value_size}
            items = [
                {attribute: {"S": text(size)} for attribute, size in sizes.items()}
                for _ in range(25)
            ]
            if use == "tokens":
                puts = [{"Put": {"TableName": name, "Item": item}} for item in items]
                api.dynamodb(
                    "TransactWriteItems",
                    TransactItems=puts,
                    ClientRequestToken=os.urandom(16).hex(),
                )
            else:
                api.dynamodb(
                    "BatchWriteItem",
                    RequestItems={
                        name: [{"PutRequest": {"Item": item}} for item in items]
                    },
                )
            yield len(items)

    return Kind(
        use,
        fill,
        lambda api, name: api.dynamodb("DescribeTable", TableName=name)["Table"][
            "ItemCount"
        ],
        lambda api, name: api.dynamodb("DeleteTable", TableName=name),
    )


def fill_bucket(api: Api, name: str) -> Iterator[int]:
    api.boto("s3").create_bucket(Bucket=name)
    yield 0
    for number in range(20):
        api.boto("s3").put_object(
            Bucket=name, Key=f"{number:01000}", Body=os.urandom(200_000)
        )
        yield 1


def delete_bucket(api: Api, name: str) -> None:
    objects = [{"Key": f"{number:01000}"} for number in range(20)]
    assert (
        not api.boto("s3")
        .delete_objects(Bucket=name, Delete={"Objects": objects})
        .get("Errors")
    )


def fill_metrics(api: Api, name: str) -> Iterator[int]:
    """Metrics cannot be deleted, and have only a share of the memory. Items fill the rest."""
    dimensions = [{"Name": f"d{number}", "Value": text(1_000)} for number in range(10)]
    data = [
        {"MetricName": f"m{number}", "Dimensions": dimensions, "Value": 1}
        for number in range(50)
    ]
    yield from LARGE_ITEMS.fill(api, name)
    api.boto("cloudwatch").put_metric_data(Namespace=name, MetricData=data)


def fill_rules(api: Api, name: str) -> Iterator[int]:
    """Each node compiles the rules of a bus for its first event."""
    events = api.boto("events")
    events.create_event_bus(Name=name)
    yield 0
    for number in range(20):
        pattern = wide_pattern(number)
        events.put_rule(Name=str(number), EventBusName=name, EventPattern=pattern)
        yield 1
    count_rules(api, name)


def count_rules(api: Api, name: str) -> int:
    event = {"Source": "s", "DetailType": "t", "Detail": "{}", "EventBusName": name}
    api.boto("events").put_events(Entries=[event])
    return len(api.boto("events").list_rules(EventBusName=name)["Rules"])


def delete_rules(api: Api, name: str) -> None:
    events = api.boto("events")
    for rule in events.list_rules(EventBusName=name)["Rules"]:
        events.delete_rule(Name=rule["Name"], EventBusName=name)
    events.delete_event_bus(Name=name)


LARGE_ITEMS = tables(0, 16, 8_000, 10)
KINDS = {
    "definitions": Kind(
        "catalog",
        fill_definitions,
        lambda api, name: len(api.sqs("ListQueueTags", QueueUrl=api.url(name))["Tags"]),
        lambda api, name: api.sqs("DeleteQueue", QueueUrl=api.url(name)),
    ),
    "rules": Kind("catalog", fill_rules, count_rules, delete_rules),
    "small-backlogs": queues(1, lambda _: {"MessageBody": text(24_000)}),
    "fair-groups": queues(500, grouped),
    "fifo-groups": queues(
        500, lambda n: grouped(n) | {"MessageDeduplicationId": str(n)}, ".fifo"
    ),
    "in-flight": queues(500, grouped, receive=True),
    "shards": Kind(
        "streams",
        fill_shards,
        count_records,
        lambda api, name: api.kinesis("DeleteStream", StreamName=name),
    ),
    "log-groups": Kind(
        "streams",
        fill_log_group,
        lambda api, name: len(api.logs("FilterLogEvents", logGroupName=name)["events"]),
        lambda api, name: api.logs("DeleteLogGroup", logGroupName=name),
    ),
    "deduplication": topics(20, 50, 8),
    "fan-out": topics(20, 1, 24_000),
    "small-items": tables(0, 16, 100, 200),
    "large-items": LARGE_ITEMS,
    "indexes": tables(20, 2_000, 8, 2),
    "transactions": tables(0, 16, 1_000, 50, "tokens"),
    "objects": Kind(
        "tables",
        fill_bucket,
        lambda api, name: api.boto("s3").list_objects_v2(Bucket=name)["KeyCount"],
        delete_bucket,
    ),
    "metrics": Kind("metrics", fill_metrics, LARGE_ITEMS.count, LARGE_ITEMS.delete),
}
