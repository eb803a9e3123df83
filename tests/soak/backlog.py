"""Queues whose backlog stays constant: a consumer deletes only as many messages as the producer has added."""

import base64
import itertools
import os
import time

from support.sqs import Client, ServiceError, Unknown

BATCH = 10
GROUPS = 100
BODY_BYTES = 1024
RETRY_S = 0.2
VISIBILITY_TIMEOUT_S = 10
STALL_S_MAX = 120


class Backlog:
    """Not thread-safe. Each request goes to the next node."""

    def __init__(self, endpoints, name, size):
        self.clients = itertools.cycle([Client(endpoint) for endpoint in endpoints])
        self.name, self.size, self.is_fifo = name, size, name.endswith(".fifo")
        self.sent, self.unreceived = 0, set()
        attributes = {"VisibilityTimeout": str(VISIBILITY_TIMEOUT_S)} | ({"FifoQueue": "true"} if self.is_fifo else {})
        self.url = next(self.clients).call("CreateQueue", QueueName=name, Attributes=attributes)["QueueUrl"]

    def call(self, action, **members):
        """Retries while nodes restart."""
        deadline = time.monotonic() + STALL_S_MAX
        while True:
            try:
                return next(self.clients).call(action, QueueUrl=self.url, **members)
            except (Unknown, ServiceError) as error:
                if isinstance(error, ServiceError) and error.status < 500 or time.monotonic() > deadline:
                    raise
                time.sleep(RETRY_S)

    def send(self):
        entries = []
        for number in range(self.sent, self.sent + BATCH):
            body = f"{number} {base64.b64encode(os.urandom(BODY_BYTES)).decode()}"[:BODY_BYTES]
            fifo = {"MessageGroupId": str(number % GROUPS), "MessageDeduplicationId": str(number)} if self.is_fifo else {}
            entries.append({"Id": str(number), "MessageBody": body} | fifo)
        self.sent += BATCH
        self.unreceived.update(int(entry["Id"]) for entry in self.call("SendMessageBatch", Entries=entries).get("Successful", []))

    def consume(self):
        """Returns whether it received a message."""
        messages = self.call("ReceiveMessage", MaxNumberOfMessages=BATCH, WaitTimeSeconds=1).get("Messages", [])
        if messages:
            self.unreceived.difference_update(int(message["Body"].partition(" ")[0]) for message in messages)
            entries = [{"Id": str(index), "ReceiptHandle": message["ReceiptHandle"]} for index, message in enumerate(messages)]
            self.call("DeleteMessageBatch", Entries=entries)
        return bool(messages)

    def fill(self):
        while len(self.unreceived) < self.size:
            self.send()

    def step(self):
        self.send()
        self.consume_down_to(self.size)

    def consume_down_to(self, size):
        deadline = time.monotonic() + STALL_S_MAX
        while len(self.unreceived) > size:
            if self.consume():
                deadline = time.monotonic() + STALL_S_MAX
            assert time.monotonic() < deadline, f"{self.name}: {len(self.unreceived)} acknowledged messages cannot be received"
