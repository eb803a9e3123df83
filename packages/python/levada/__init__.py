"""Runs a local message broker with the Amazon SQS, SNS and Kinesis APIs from a program or a test.

    with levada.Broker() as broker:
        queue = broker.client("sqs").create_queue(QueueName="orders")["QueueUrl"]

The package also installs the `levada` command and a pytest fixture named `levada`.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sysconfig
import tempfile
import threading
from pathlib import Path
from typing import IO, Any

__all__ = ["Broker", "program"]

# A node on an empty directory is ready within a second; a busy machine gets more.
_READY_TIMEOUT_S = 60
# It hands over what it has to within 10 s.
_STOP_TIMEOUT_S = 20


def program() -> Path:
    """The path of the `levada` binary: $LEVADA_BIN, the one installed with this module, or the first on the PATH."""
    named = os.environ.get("LEVADA_BIN")
    if named:
        return Path(named)
    installed = Path(sysconfig.get_path("scripts")) / "levada"
    if installed.exists():
        return installed
    found = shutil.which("levada")
    if found:
        return Path(found)
    raise FileNotFoundError("the `levada` binary was not found; install the wheel that `scripts/package wheel` builds, or set LEVADA_BIN")


class Broker:
    """A single Levada node on a free loopback port. Its data is temporary unless `directory` is specified.

    `settings` are environment variables for the node, such as `LEVADA_LOG="debug"`.
    """

    def __init__(self, directory: str | os.PathLike[str] | None = None, **settings: str) -> None:
        self._directory = directory
        self._settings = settings
        self._process: subprocess.Popen[str] | None = None
        self._temporary: tempfile.TemporaryDirectory[str] | None = None
        self._said: list[str] = []
        #: The endpoint URL: `http://127.0.0.1:PORT`.
        self.endpoint_url = ""

    def start(self) -> Broker:
        """Starts the node, and returns when it is ready for requests."""
        if self._process:
            raise RuntimeError("this broker is already running")
        if self._directory is None:
            self._temporary = tempfile.TemporaryDirectory(prefix="levada-")
        data = Path(self._directory or self._temporary.name)
        environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("LEVADA_")},
            "LEVADA_LOG": "info",
            **self._settings,
            "LEVADA_DATA_DIR": str(data),
            "LEVADA_HTTP_LISTEN": "127.0.0.1:0",
            "LEVADA_LOG_FORMAT": "json",
        }
        self._process = subprocess.Popen(
            [program(), "serve"], env=environment, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
        )
        ready = threading.Event()
        threading.Thread(target=self._listen, args=(self._process.stderr, ready), daemon=True).start()
        if not ready.wait(_READY_TIMEOUT_S) or not self.endpoint_url:
            said = "".join(self._said[-20:])
            self.stop()
            raise RuntimeError(f"the broker did not start:\n{said}")
        return self

    def _listen(self, lines: IO[str], ready: threading.Event) -> None:
        """Reads what the node says: its port, and that it is ready. An end without that is told too."""
        for line in lines:
            self._said.append(line)
            del self._said[:-1000]
            try:
                event = json.loads(line)
            except ValueError:
                continue
            if event.get("message") == "started":
                self.endpoint_url = f"http://{event['http']}"
            elif event.get("message") == "ready":
                ready.set()
        ready.set()

    def stop(self) -> None:
        """Stops the node and deletes its data, unless `directory` was specified."""
        process, self._process = self._process, None
        if process:
            process.terminate()
            try:
                process.wait(_STOP_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        if self._temporary:
            self._temporary.cleanup()
            self._temporary = None
        self.endpoint_url = ""

    def __enter__(self) -> Broker:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def log(self) -> str:
        """The node's most recent log lines."""
        return "".join(self._said)

    @property
    def environment(self) -> dict[str, str]:
        """Environment variables that point an AWS SDK at this broker. AWS CLI v1 also needs `--endpoint-url`."""
        return {
            "AWS_ENDPOINT_URL": self.endpoint_url,
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_REGION": "us-east-1",
        }

    def client(self, service: str, **options: Any) -> Any:
        """Creates a boto3 client for a service such as `sqs`, `sns` or `kinesis`. Install boto3 separately."""
        import boto3

        options = {
            "endpoint_url": self.endpoint_url,
            "region_name": "us-east-1",
            "aws_access_key_id": "test",
            "aws_secret_access_key": "test",
            **options,
        }
        return boto3.client(service, **options)
