"""Log groups for tests, and readers for the destinations of their subscription filters."""

import gzip
import json
import time
from typing import Any

from support.guarded import ACCOUNT, ROLE, fresh


def now_ms() -> int:
    return int(time.time() * 1000)


class LogGroup:
    """A new log group with the log streams `a` and `b`."""

    def __init__(self, api: Any, name: str | None = None, **settings: Any) -> None:
        self.api, self.name = api, name or f"/test.app/{fresh()}"
        self.arn = f"arn:aws:logs:us-east-1:{ACCOUNT}:log-group:{self.name}"
        self.call("create_log_group", **settings)
        for stream in "ab":
            self.call("create_log_stream", logStreamName=stream)

    def call(self, action: str, **members: Any) -> Any:
        response = getattr(self.api, action)(logGroupName=self.name, **members)
        del response["ResponseMetadata"]
        return response

    def put(self, *events: str | tuple[int, str], stream: str = "a") -> Any:
        """Puts messages, or pairs of a timestamp and a message."""
        pairs = [
            (now_ms(), event) if isinstance(event, str) else event for event in events
        ]
        batch = [
            {"timestamp": timestamp, "message": message} for timestamp, message in pairs
        ]
        return self.call("put_log_events", logStreamName=stream, logEvents=batch)

    def messages(self, **query: Any) -> list[str]:
        pages = self.api.get_paginator("filter_log_events").paginate(
            logGroupName=self.name, **query
        )
        return [event["message"] for page in pages for event in page["events"]]

    def subscribe(self, arn: str, pattern: str = "", name: str = "filter") -> None:
        role = {} if ":lambda:" in arn else {"roleArn": ROLE}
        self.call(
            "put_subscription_filter",
            filterName=name,
            filterPattern=pattern,
            destinationArn=arn,
            **role,
        )


def subscription_messages(kinesis: Any, arn: str) -> list[Any]:
    """The decompressed records of a stream with one shard."""
    start = kinesis.get_shard_iterator(
        StreamARN=arn, ShardId="shardId-000000000000", ShardIteratorType="TRIM_HORIZON"
    )
    records = kinesis.get_records(ShardIterator=start["ShardIterator"])["Records"]
    return [json.loads(gzip.decompress(record["Data"])) for record in records]


def forwarded(kinesis: Any, arn: str) -> list[str]:
    """The log messages that a stream has received, without duplicates."""
    batches = [
        batch
        for batch in subscription_messages(kinesis, arn)
        if batch["messageType"] == "DATA_MESSAGE"
    ]
    return list(
        {
            event["id"]: event["message"]
            for batch in batches
            for event in batch["logEvents"]
        }.values()
    )
