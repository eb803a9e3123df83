"""Backups of the running workloads. Each is restored to a separate node, on which every workload's final check must pass."""

import contextlib
import copy
import itertools
import shutil
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from support.nodes import Node, free_ports
from support.operate import levada
from support.relay import Clients, Relay
from support.remotes import remote_config

from chaos.cellar import Cellar
from chaos.deliveries import Deliveries
from chaos.faults.members import KEYS
from chaos.functions import Functions, call_lambda
from chaos.objects import Objects
from chaos.producers import Producers
from chaos.world import DIES_WITH_US, SECURED, World

RELAY_INTERVAL_S = 0.2
# Takes the endpoint of the restored node, and returns the violations.
Check = Callable[[str], list[str]]


def detached(workload: Any, **attributes: object) -> Any:
    """A copy of a workload without its producers."""
    result = copy.copy(workload)
    vars(result).update(threads=[], stopping=threading.Event(), **attributes)
    return result


@dataclass
class Backups:
    """Use as a context manager. One copy at a time is checked, while the faults continue."""

    world: World
    slowdown: float
    cellar: Cellar
    objects: Objects
    deliveries: Deliveries
    producers: list[Producers]
    functions: list[Functions]
    say: Callable[[str], None]
    # The number of object writes that had begun when the last backup ended.
    last_write: int = 0
    pending: Future[list[str]] | None = None
    executor: ThreadPoolExecutor = field(default_factory=ThreadPoolExecutor)

    def __enter__(self) -> "Backups":
        self.directory = self.world.directory / "copy"
        self.relay = Relay(self.world.endpoints, RELAY_INTERVAL_S * self.slowdown, backlog=1).__enter__()
        return self

    def __exit__(self, *_: object) -> None:
        self.relay.__exit__()
        self.executor.shutdown()

    def wait(self) -> list[str]:
        """The violations on the last copy."""
        return [f"restored backup: {what}" for what in self.pending.result()] if self.pending else []

    def verify(self) -> list[str]:
        """The violations on the last copy, and those of the relay on the cluster itself."""
        self.relay.__exit__()
        return self.wait() + self.relay.clients[0].violations(self.relay.acknowledged)

    def take(self, node: Node, is_incremental: bool) -> None:
        """Takes a backup, and starts its check."""
        assert not self.wait(), self.wait()
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir()
        checks = [self._expect_messages(), *map(self._expect_numbers, self.producers), *map(self._expect_invocations, self.functions)]
        checks.append(self._expect_objects())
        location = self.world.directory / "incremental" if is_incremental else self.directory / "full"
        flags = ["--incremental", "--keep=2"] if is_incremental else []
        levada("backup", location, *flags, endpoint=node.endpoint, environment=KEYS)
        self.last_write = len(self.objects.writes)
        # The copy does not have to repeat what was handled by now.
        for function in self.functions:
            shutil.copy(function.handled, self.directory)
        self.pending = self.executor.submit(self._check, location, checks)

    def _check(self, location: Path, checks: list[Check]) -> list[str]:
        environment = SECURED | {"LEVADA_S3_BUILT_IN": "true"} | self.world.delivery_settings()
        [port] = free_ports(1)
        node = Node(self.directory, port, extra_config=remote_config("self", f"http://127.0.0.1:{port}"), wrap=DIES_WITH_US, environment=environment)
        levada("restore", location, "--data", node.data_dir, environment=environment)
        with contextlib.ExitStack() as stack:
            stack.callback(node.kill)
            node.start()
            wrong = [what for check in checks for what in check(node.endpoint)]
        self.say(f"checked the restored {location.name} backup: {len(wrong)} violations")
        return wrong

    def _expect_messages(self) -> Check:
        relayed = set(self.relay.acknowledged)

        def check(endpoint: str) -> list[str]:
            cellar = detached(self.cellar, endpoints=[endpoint], found=set(), wrong=[])
            return [*cellar.count(), *Clients(endpoint).violations(relayed)]

        return check

    def _expect_numbers(self, workload: Producers) -> Check:
        acknowledged = {name: set(numbers) for name, numbers in workload.acknowledged.items()}
        return lambda endpoint: detached(workload, endpoints=itertools.repeat(endpoint), acknowledged=acknowledged).count()[0]

    def _expect_invocations(self, original: Functions) -> Check:
        handled = self.directory / original.name
        function = detached(original, acknowledged=set(original.acknowledged), directory=self.directory, handled=handled)

        def check(endpoint: str) -> list[str]:
            environment = {"Environment": {"Variables": {"HANDLED": str(handled)}}}
            call_lambda(endpoint, "PUT", f"/2015-03-31/functions/{function.name}/configuration", environment)
            function.worker_options = [f"--endpoint={endpoint}"]
            function.start_worker()
            try:
                return list(function.count()[0])
            finally:
                function.kill_worker()

        return check

    def _expect_objects(self) -> Check:
        first_write, records, notified = len(self.objects.writes), set(self.deliveries.kept), set(self.objects.acknowledged)
        possible = {key: set(etags) for key, etags in dict(self.objects.possible).items()}

        def check(endpoint: str) -> list[str]:
            objects = Objects([endpoint], 0, 1, [])
            objects.possible.update(possible)
            for key, etag in self.objects.writes[first_write : self.last_write]:
                objects.possible[key].add(etag)
            deliveries = detached(self.deliveries, endpoints=[endpoint], objects=objects, kept=records)
            objects = detached(objects, queue=self.objects.queue, acknowledged=notified)
            return [*objects.verify()["wrong"], *deliveries.count()[0]]

        return check
