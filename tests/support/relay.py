"""An application that moves numbers between services: from a topic's queue to a FIFO queue, a stream and a table.

It deletes a message only after all three writes, so a consistent backup has each number in the first queue or in all three.
"""

import contextlib
import itertools
import threading
from collections.abc import Callable, Sequence
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from support import boto
from support.kinesis import iterator, wait_active
from support.nodes import Patience
from support.sqs import ACCESS_KEY, REGION, SECRET_KEY

NAME, FIFO = "relay", "relay.fifo"
TOPIC = f"arn:aws:sns:{REGION}:000000000000:{NAME}"
POLICY = '{"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "sqs:SendMessage", "Resource": "*"}]}'
CALL_TIMEOUT_S, ARRIVE_TIMEOUT_S = 10, 60


class Clients:
    """The application's requests to one node."""

    def __init__(self, endpoint: str) -> None:
        timeouts = {"read_timeout": CALL_TIMEOUT_S, "connect_timeout": CALL_TIMEOUT_S}
        self.sns, self.sqs, self.kinesis, self.dynamodb = (
            boto.client(service, endpoint, ACCESS_KEY, SECRET_KEY, REGION, **timeouts)
            for service in ("sns", "sqs", "kinesis", "dynamodb")
        )
        self.source, self.fifo = (f"{endpoint}/000000000000/{name}" for name in (NAME, FIFO))

    def create(self) -> None:
        self.kinesis.create_stream(StreamName=NAME, ShardCount=1)
        self.sqs.create_queue(QueueName=NAME, Attributes={"VisibilityTimeout": "5", "Policy": POLICY})
        self.sqs.create_queue(QueueName=FIFO, Attributes={"FifoQueue": "true", "ContentBasedDeduplication": "true"})
        self.sns.create_topic(Name=NAME)
        queue = TOPIC.replace(":sns:", ":sqs:")
        self.sns.subscribe(TopicArn=TOPIC, Protocol="sqs", Endpoint=queue, Attributes={"RawMessageDelivery": "true"})
        self.dynamodb.create_table(
            TableName=NAME,
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        wait_active(self.kinesis, NAME)

    def consume(self, url: str, handle: Callable[[str], None]) -> bool:
        """Handles and deletes one batch. Returns false if the queue was empty."""
        messages = self.sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10).get("Messages", [])
        for message in messages:
            handle(message["Body"])
        if entries := [{"Id": str(n), "ReceiptHandle": message["ReceiptHandle"]} for n, message in enumerate(messages)]:
            self.sqs.delete_message_batch(QueueUrl=url, Entries=entries)
        return bool(messages)

    def forward(self, number: str) -> None:
        self.sqs.send_message(QueueUrl=self.fifo, MessageBody=number, MessageGroupId=NAME)
        self.kinesis.put_record(StreamName=NAME, PartitionKey=NAME, Data=number)
        self.dynamodb.put_item(TableName=NAME, Item={"id": {"S": number}})

    def step(self) -> bool:
        return self.consume(self.source, self.forward)

    def violations(self, expected: set[str]) -> list[str]:
        """Finishes the relay, and reports the numbers that a destination lacks. Consumes the FIFO queue."""
        found: dict[str, set[str]] = {"FIFO queue": set(), "stream": set(), "table": set()}
        position, patience = iterator(self.kinesis, NAME), Patience(ARRIVE_TIMEOUT_S)
        while any(expected - numbers for numbers in found.values()) and not patience.is_over():
            while self.step() or self.consume(self.fifo, found["FIFO queue"].add):
                pass
            response = self.kinesis.get_records(ShardIterator=position)
            position = response["NextShardIterator"]
            found["stream"].update(record["Data"].decode() for record in response["Records"])
            pages = self.dynamodb.get_paginator("scan").paginate(TableName=NAME)
            found["table"].update(item["id"]["S"] for page in pages for item in page["Items"])
        missing = {name: len(expected - numbers) for name, numbers in found.items()}
        return [f"relay: the {name} lacks {count} of {len(expected)} numbers" for name, count in missing.items() if count]


class Relay:
    """Runs the application on all nodes in turn. Use as a context manager."""

    def __init__(self, endpoints: Sequence[str], interval_s: float, backlog: int) -> None:
        self.clients, self.interval_s = [Clients(endpoint) for endpoint in endpoints], interval_s
        self.numbers, self.stopping = map(str, itertools.count()), threading.Event()
        self.acknowledged: set[str] = set()
        self.clients[0].create()
        for _ in range(backlog):
            self._publish(self.clients[0])
        self.threads = [threading.Thread(target=self._repeat, args=(step,), daemon=True) for step in (self._publish, Clients.step)]

    def __enter__(self) -> "Relay":
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def _publish(self, clients: Clients) -> None:
        number = next(self.numbers)
        clients.sns.publish(TopicArn=TOPIC, Message=number)
        self.acknowledged.add(number)

    def _repeat(self, step: Callable[[Clients], Any]) -> None:
        for clients in itertools.cycle(self.clients):
            if self.stopping.wait(self.interval_s):
                return
            with contextlib.suppress(BotoCoreError, ClientError):
                step(clients)
