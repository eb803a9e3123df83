"""Events through an EventBridge rule, and log events through a subscription filter. Each acknowledged one must arrive.

The rule has two target queues. The second one denies EventBridge half of the time, so that its events are retried.
"""

import base64
import gzip
import itertools
import json
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from support.sqs import Client, ServiceError, Unknown

NAME = "chaos-events"
QUEUES = HEALTHY, FLAKY = "rule-healthy", "rule-flaky"
DENY = {"Effect": "Deny", "Principal": {"Service": "events.amazonaws.com"}, "Action": "sqs:*", "Resource": "*"}
THINK_S, TOGGLE_S, CALL_TIMEOUT_S, START_TIMEOUT_S = 0.3, 10, 10, 60
# Longer than the longest delay between two retries.
ARRIVE_TIMEOUT_S = 700


def arn(service: str, resource: str) -> str:
    return f"arn:aws:{service}:us-east-1:000000000000:{resource}"


class Events:
    """The resources and their producers. Use as a context; `count` verifies the deliveries."""

    def __init__(self, endpoints: Sequence[str], slowdown: float = 1) -> None:
        self.endpoints, self.think_s = itertools.cycle(endpoints), THINK_S * slowdown
        self.numbers, self.stopping = itertools.count(), threading.Event()
        self.policies = itertools.cycle([json.dumps({"Statement": [DENY]}), ""])
        self.acknowledged: dict[str, set[int]] = {name: set() for name in (*QUEUES, NAME)}
        self.crashed: list[str] = []

    def __enter__(self) -> "Events":
        self._create()
        steps = [(self._put_event, self.think_s), (self._put_log_event, self.think_s), (self._toggle, TOGGLE_S)]
        self.threads = [threading.Thread(target=self._repeat, args=step, daemon=True) for step in steps]
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def _try(self, service: str, action: str, **members: Any) -> Any:
        """The response of the next node, or None after an error that a fault can cause."""
        client = Client(next(self.endpoints), timeout_s=CALL_TIMEOUT_S, service=service)
        try:
            return client.call(action, **members)
        except Unknown:
            return None
        except ServiceError as error:
            if error.code in ("ResourceInUseException", "ResourceAlreadyExistsException"):
                return {}
            if error.status < 500 and "Throttl" not in error.code:
                raise
            return None
        finally:
            client.close()

    def _call(self, service: str, action: str, **members: Any) -> Any:
        deadline = time.monotonic() + START_TIMEOUT_S
        while (response := self._try(service, action, **members)) is None:
            assert time.monotonic() < deadline, f"{action} keeps failing"
            time.sleep(0.1)
        return response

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
            roleArn="arn:aws:iam::000000000000:role/any",
        )

    def _repeat(self, step: Callable[[], None], interval_s: float) -> None:
        try:
            while not self.stopping.wait(interval_s):
                step()
        except Exception as error:  # An error that no fault explains fails the run.
            self.crashed.append(f"events: {type(error).__name__}: {error}")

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

    def _receive(self, name: str) -> list[int]:
        response = self._call(
            "sqs", "ReceiveMessage", QueueUrl=self.urls[name], MaxNumberOfMessages=10, WaitTimeSeconds=1
        )
        messages = response.get("Messages", [])
        if entries := [{"Id": str(n), "ReceiptHandle": message["ReceiptHandle"]} for n, message in enumerate(messages)]:
            self._call("sqs", "DeleteMessageBatch", QueueUrl=self.urls[name], Entries=entries)
        return [int(message["Body"]) for message in messages]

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
