"""Events through an EventBridge rule, and log events through a subscription filter. Each acknowledged one must arrive.

The rule has two target queues. The second one denies EventBridge half of the time, so that its events are retried.
"""

import base64
import gzip
import itertools
import json
import time
from collections.abc import Sequence

from chaos.producers import ARRIVE_TIMEOUT_S, ROLE, THINK_S, Producers, arn

NAME = "chaos-events"
QUEUES = HEALTHY, FLAKY = "rule-healthy", "rule-flaky"
DENY = {"Effect": "Deny", "Principal": {"Service": "events.amazonaws.com"}, "Action": "sqs:*", "Resource": "*"}
TOGGLE_S = 10


class Events(Producers):
    """The resources and their producers. Use as a context; `count` verifies the deliveries."""

    def __init__(self, endpoints: Sequence[str], slowdown: float = 1) -> None:
        super().__init__(endpoints, slowdown, (*QUEUES, NAME))
        self.policies = itertools.cycle([json.dumps({"Statement": [DENY]}), ""])

    def __enter__(self) -> "Events":
        self._create()
        self._start((self._put_event, self.think_s), (self._put_log_event, self.think_s), (self._toggle, TOGGLE_S))
        return self

    def _create(self) -> None:
        self._call("kinesis", "CreateStream", StreamName=NAME, ShardCount=1)
        self.urls = {name: self._call("sqs", "CreateQueue", QueueName=name)["QueueUrl"] for name in QUEUES}
        self._call("events", "PutRule", Name=NAME, EventPattern=json.dumps({"source": [NAME]}))
        targets = [{"Id": name, "Arn": arn("sqs", name), "InputPath": "$.detail.n"} for name in QUEUES]
        self._call("events", "PutTargets", Rule=NAME, Targets=targets)
        self._call("logs", "CreateLogGroup", logGroupName=NAME)
        self._call("logs", "CreateLogStream", logGroupName=NAME, logStreamName=NAME)
        while self._call("kinesis", "DescribeStream", StreamName=NAME)["StreamDescription"]["StreamStatus"] != "ACTIVE":
            time.sleep(0.1)
        self._call(
            "logs",
            "PutSubscriptionFilter",
            logGroupName=NAME,
            filterName=NAME,
            filterPattern="",
            destinationArn=arn("kinesis", f"stream/{NAME}"),
            roleArn=ROLE,
        )

    def _put_event(self) -> None:
        number = next(self.numbers)
        entry = {"Source": NAME, "DetailType": "number", "Detail": json.dumps({"n": number})}
        response = self._try("events", "PutEvents", Entries=[entry])
        if response and response["FailedEntryCount"] == 0:
            for name in QUEUES:
                self.acknowledged[name].add(number)

    def _put_log_event(self) -> None:
        number = next(self.numbers)
        event = {"timestamp": int(time.time() * 1000), "message": str(number)}
        response = self._try("logs", "PutLogEvents", logGroupName=NAME, logStreamName=NAME, logEvents=[event])
        if response is not None and "rejectedLogEventsInfo" not in response:
            self.acknowledged[NAME].add(number)

    def _toggle(self) -> None:
        self._try("sqs", "SetQueueAttributes", QueueUrl=self.urls[FLAKY], Attributes={"Policy": next(self.policies)})

    def _read_stream(self) -> list[int]:
        time.sleep(THINK_S)
        response = self._call("kinesis", "GetRecords", ShardIterator=self.iterator, Limit=1000)
        self.iterator: str = response["NextShardIterator"]
        batches = [json.loads(gzip.decompress(base64.b64decode(record["Data"]))) for record in response["Records"]]
        return [
            int(event["message"])
            for batch in batches
            if batch["messageType"] == "DATA_MESSAGE"
            for event in batch["logEvents"]
        ]

    def count(self) -> tuple[list[str], int, int]:
        """Stops the producers. Returns the violations, and the numbers of expected and of actual deliveries."""
        self.__exit__()
        self._call("sqs", "SetQueueAttributes", QueueUrl=self.urls[FLAKY], Attributes={"Policy": ""})
        shard = {"StreamName": NAME, "ShardId": "shardId-000000000000", "ShardIteratorType": "TRIM_HORIZON"}
        self.iterator = self._call("kinesis", "GetShardIterator", **shard)["ShardIterator"]
        wrong, total = [], 0
        for name in (NAME, *QUEUES):
            expected, deadline = self.acknowledged[name], time.monotonic() + ARRIVE_TIMEOUT_S
            found: set[int] = set()
            while not expected <= found and time.monotonic() < deadline:
                found.update(self._receive(name) if name in QUEUES else self._read_stream())
            if missing := expected - found:
                wrong.append(f"events: {len(missing)} of {len(expected)} acknowledged events did not reach {name}")
            total += len(found)
        return wrong, sum(map(len, self.acknowledged.values())), total
