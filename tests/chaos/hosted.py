"""An uploaded function whose code keeps changing. It must handle every acknowledged record, and never with outdated code."""

import itertools
import random
import threading
import time
from pathlib import Path
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError
from support import boto
from support.hosted import deploy, execution_role, zipped
from support.nodes import Patience
from support.sqs import ACCESS_KEY, REGION, SECRET_KEY

from chaos.functions import CALL_TIMEOUT_S, HANDLER, Functions

UPDATE_INTERVAL_S, INVOCATION_WAIT_S, POLL_S = 4, 10, 0.005
# Gives each package its own block on disk.
PADDING_BYTES = 70_000
POLICIES = ("AmazonSQSFullAccess", "service-role/AWSLambdaKinesisExecutionRole")


def package(generation: int) -> dict[str, str | bytes]:
    return {
        "app.py": HANDLER.with_name("hosted_handler.py").read_text(),
        "handler.py": HANDLER.read_text(),
        "generation": str(generation),
        "padding": random.randbytes(PADDING_BYTES),
    }


class HostedFunction(Functions):
    """The workload of `Functions` on `levada functions host`. Use as a context manager, and call `verify` at the end."""

    name = "hosted"

    def __init__(self, endpoints: list[str], directory: Path, slowdown: float, crashed: list[str]) -> None:
        super().__init__(endpoints, directory, slowdown)
        self.crashed, self.stale = crashed, self.handled.with_suffix(".stale")
        # The generations of the code that were acknowledged.
        self.generations = [0]
        timeouts = {"read_timeout": CALL_TIMEOUT_S, "connect_timeout": CALL_TIMEOUT_S}
        self.clients = [boto.client("lambda", endpoint, ACCESS_KEY, SECRET_KEY, REGION, **timeouts) for endpoint in endpoints]
        self.threads.append(threading.Thread(target=self._update_code, daemon=True))

    def __enter__(self) -> "HostedFunction":
        self.stale.touch()
        role = execution_role(boto.client("iam", self.endpoints[0], ACCESS_KEY, SECRET_KEY, REGION), *POLICIES)
        environment = {"Variables": {"HANDLED": str(self.handled)}}
        deploy(self.clients[0], package(0), self.name, Role=role, Handler="app.handle", Timeout=5, Environment=environment)
        super().__enter__()
        return self

    def _worker_arguments(self) -> list[str]:
        # The function writes its results to the run's directory.
        return ["host", "--sandbox=off", "--no-download", f"--cache={self.directory / 'host-cache'}", *self.worker_options]

    def _payload(self, source: str) -> dict[str, Any]:
        return {**super()._payload(source), "generation": self.generations[-1]}

    def _update_code(self) -> None:
        for generation, api in enumerate(itertools.cycle(self.clients), 1):
            if self.stopping.wait(UPDATE_INTERVAL_S):
                return
            try:
                # The revision prevents an update that timed out from replacing a later one.
                revision = api.get_function_configuration(FunctionName=self.name)["RevisionId"]
                api.update_function_code(FunctionName=self.name, ZipFile=zipped(package(generation)), RevisionId=revision)
                self.generations.append(generation)
            except (BotoCoreError, ClientError):
                continue
            except Exception as error:
                self.crashed.append(f"hosted functions: {error!r}")
                return

    def wait_for_invocation(self) -> bool:
        """Returns true as soon as an invocation starts, or false after a timeout."""
        started, patience = self.handled.with_suffix(".started"), Patience(INVOCATION_WAIT_S)
        started.unlink(missing_ok=True)
        while not started.exists() and not patience.is_over():
            time.sleep(POLL_S)
        return bool(started.exists())

    def verify(self) -> dict[str, Any]:
        """Waits until every acknowledged record was handled. Returns the counts and violations."""
        wrong, found = self.count()
        wrong += [f"functions: {line}" for line in self.stale.read_text().splitlines()[:5]]
        updates = len(self.generations) - 1
        if not updates:
            wrong.append("functions: no code update was acknowledged")
        return {"kept": len(self.acknowledged), "found": found, "updates": updates, "wrong": [f"hosted {what}" for what in wrong]}
