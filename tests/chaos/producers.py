"""The base of workloads that send numbers through all nodes in turn, and expect them in queues."""

import itertools
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from support.sqs import Client, ServiceError, Unknown

THINK_S, CALL_TIMEOUT_S, START_TIMEOUT_S = 0.3, 10, 60
# Longer than the longest delay between two retries.
ARRIVE_TIMEOUT_S = 700
ROLE = "arn:aws:iam::000000000000:role/any"


def arn(service: str, resource: str) -> str:
    return f"arn:aws:{service}:us-east-1:000000000000:{resource}"


class Producers:
    def __init__(self, endpoints: Sequence[str], slowdown: float, destinations: Sequence[str]) -> None:
        self.endpoints, self.think_s = itertools.cycle(endpoints), THINK_S * slowdown
        self.numbers, self.stopping = itertools.count(), threading.Event()
        self.acknowledged: dict[str, set[int]] = {name: set() for name in destinations}
        self.urls: dict[str, str] = {}
        self.crashed: list[str] = []

    def _start(self, *steps: tuple[Callable[[], None], float]) -> None:
        """Repeats each step at its interval."""
        self.threads = [threading.Thread(target=self._repeat, args=step, daemon=True) for step in steps]
        for thread in self.threads:
            thread.start()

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

    def _repeat(self, step: Callable[[], None], interval_s: float) -> None:
        try:
            while not self.stopping.wait(interval_s):
                step()
        except Exception as error:  # An error that no fault explains fails the run.
            self.crashed.append(f"{type(self).__name__}: {type(error).__name__}: {error}")

    def _receive(self, name: str) -> list[int]:
        response = self._call(
            "sqs", "ReceiveMessage", QueueUrl=self.urls[name], MaxNumberOfMessages=10, WaitTimeSeconds=1
        )
        messages = response.get("Messages", [])
        if entries := [{"Id": str(n), "ReceiptHandle": message["ReceiptHandle"]} for n, message in enumerate(messages)]:
            self._call("sqs", "DeleteMessageBatch", QueueUrl=self.urls[name], Entries=entries)
        return [int(message["Body"]) for message in messages]
