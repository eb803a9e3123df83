"""Objects in a built-in bucket. Every node must return the last acknowledged version, and every write must be notified."""

import hashlib
import itertools
import json
import random
import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError, FlexibleChecksumError
from support import boto
from support.nodes import Patience
from support.sqs import ACCESS_KEY, REGION, SECRET_KEY

NAME, FIREHOSE_BUCKET = "objects", "chaos"
KEYS_PER_WRITER = 8
# In memory, in one block, and in several chunks.
SIZES = (100, 100, 100, 70_000, 70_000, 1_100_000)
THINK_S, CALL_TIMEOUT_S, ARRIVE_TIMEOUT_S = 0.3, 15, 300
DELETED = ""


class Objects:
    """One writer for each node. Use as a context manager, and call `verify` at the end."""

    def __init__(self, endpoints: list[str], seed: int, slowdown: float, crashed: list[str]) -> None:
        def client(service: str, endpoint: str) -> Any:
            timeouts = {"read_timeout": CALL_TIMEOUT_S, "connect_timeout": CALL_TIMEOUT_S}
            return boto.client(service, endpoint, ACCESS_KEY, SECRET_KEY, REGION, **timeouts)

        self.clients = [client("s3", endpoint) for endpoint in endpoints]
        self.sqs = client("sqs", endpoints[0])
        self.seed, self.think_s, self.crashed = seed, THINK_S * slowdown, crashed
        # The ETags that each key can have.
        self.possible: dict[str, set[str]] = defaultdict(lambda: {DELETED})
        self.acknowledged: set[str] = set()
        # The key and the ETag of every attempted write.
        self.writes: list[tuple[str, str]] = []
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self._run, args=(n,), daemon=True) for n in range(len(endpoints))]

    def __enter__(self) -> "Objects":
        allow = {"Effect": "Allow", "Principal": {"Service": "s3.amazonaws.com"}, "Action": "sqs:SendMessage", "Resource": "*"}
        self.queue = self.sqs.create_queue(QueueName=NAME, Attributes={"Policy": json.dumps({"Statement": [allow]})})["QueueUrl"]
        for name in (NAME, FIREHOSE_BUCKET):
            self.clients[0].create_bucket(Bucket=name)
        rule = {"QueueArn": f"arn:aws:sqs:{REGION}:000000000000:{NAME}", "Events": ["s3:ObjectCreated:*"]}
        self.clients[0].put_bucket_notification_configuration(Bucket=NAME, NotificationConfiguration={"QueueConfigurations": [rule]})
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def _run(self, writer: int) -> None:
        rng = random.Random(f"{self.seed}/{writer}")
        names = (f"{writer}/{number}" for number in itertools.count())
        keys = list(itertools.islice(names, KEYS_PER_WRITER))
        try:
            while not self.stopping.wait(self.think_s):
                slot = rng.randrange(KEYS_PER_WRITER)
                try:
                    self._write(self.clients[writer], keys[slot], rng)
                except (BotoCoreError, ClientError):
                    # A failed write can still take effect later, so its key is not written again.
                    keys[slot] = next(names)
                with suppress(BotoCoreError, ClientError):
                    for key in (keys[slot], rng.choice(keys)):
                        self._check(rng.choice(self.clients), key)
        except Exception as error:
            self.crashed.append(f"objects: {error!r}")

    def _write(self, s3: Any, key: str, rng: random.Random) -> None:
        data = rng.randbytes(rng.choice(SIZES))
        etag = rng.choices([hashlib.md5(data).hexdigest(), DELETED], [4, 1])[0]
        self.possible[key].add(etag)
        self.writes.append((key, etag))
        if etag == DELETED:
            s3.delete_object(Bucket=NAME, Key=key)
        else:
            s3.put_object(Bucket=NAME, Key=key, Body=data)
            self.acknowledged.add(etag)
        self.possible[key] = {etag}

    def _check(self, s3: Any, key: str) -> None:
        try:
            found = hashlib.md5(s3.get_object(Bucket=NAME, Key=key)["Body"].read()).hexdigest()
        except s3.exceptions.NoSuchKey:
            found = DELETED
        except FlexibleChecksumError:
            found = "corrupt data"
        assert found in self.possible[key], f"{key} has {found!r} instead of one of {self.possible[key]}"

    def delivered(self) -> Iterator[str]:
        """The contents of the objects that Firehose wrote."""
        for page in self.clients[0].get_paginator("list_objects_v2").paginate(Bucket=FIREHOSE_BUCKET):
            for entry in page.get("Contents", []):
                yield self.clients[0].get_object(Bucket=FIREHOSE_BUCKET, Key=entry["Key"])["Body"].read().decode()

    def verify(self) -> dict[str, Any]:
        """Reads every key from every node, and receives all notifications. Returns the counts and violations."""
        self.__exit__()
        missing, wrong, patience = set(self.acknowledged), list(self.crashed), Patience(ARRIVE_TIMEOUT_S)
        try:
            assert self.acknowledged, "no write was acknowledged"
            for s3, key in itertools.product(self.clients, self.possible):
                self._check(s3, key)
            while missing and not patience.is_over():
                received = self.sqs.receive_message(QueueUrl=self.queue, MaxNumberOfMessages=10, WaitTimeSeconds=1, VisibilityTimeout=ARRIVE_TIMEOUT_S)
                for message in received.get("Messages", []):
                    missing -= {record["s3"]["object"]["eTag"] for record in json.loads(message["Body"]).get("Records", [])}
            assert not missing, f"{len(missing)} acknowledged writes were not notified"
        except (AssertionError, BotoCoreError, ClientError) as error:
            wrong.append(f"objects: {error}")
        return {"kept": len(self.acknowledged), "found": len(self.acknowledged - missing), "wrong": wrong}
