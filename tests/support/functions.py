"""Functions as people run them: `levada functions run`, with the runtime client that AWS publishes for Python.

The function notes what it is given in a file beside it, and does what another file there says; so a test sees from outside
what a function saw.
"""

import contextlib
import io
import json
import os
import signal
import subprocess
import sys
import zipfile
from pathlib import Path

from support.aws import client, eventually
from support.nodes import binary

ROLE = "arn:aws:iam::000000000000:role/app"
# A process with the runtime client is there within 2 s; a busy machine gets more.
START_TIMEOUT_S = 60
STOP_TIMEOUT_S = 20

APP = """
import json
import os
import time
from pathlib import Path

HERE = Path(__file__).parent
OF_CONTEXT = ("aws_request_id", "function_name", "function_version", "invoked_function_arn", "memory_limit_in_mb",
              "log_group_name", "log_stream_name")


def handler(event, context):
    seen = {"event": event, "context": {name: getattr(context, name) for name in OF_CONTEXT}}
    seen["client_context"] = getattr(context.client_context, "custom", None)
    seen["left_ms"] = context.get_remaining_time_in_millis()
    seen["environment"] = dict(os.environ)
    with (HERE / "seen").open("a") as notes:
        notes.write(json.dumps(seen) + "\\n")
    order, *rest = json.loads((HERE / "orders").read_text())
    if rest:
        (HERE / "orders").write_text(json.dumps(rest))
    print("said by the function")
    time.sleep(order.get("sleep_s", 0))
    if "error" in order:
        raise ValueError(order["error"])
    return order["answer"] if "answer" in order else event
"""


def lambda_client(endpoint, access_key="any", region="us-east-1", **config):
    """A boto3 client of functions."""
    return client("lambda", endpoint, access_key, region=region, **config)


def package(source="# The code that runs is started beside the broker."):
    """A deployment package."""
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as files:
        # Without the time of day in it: the same source has the same checksum.
        files.writestr(zipfile.ZipInfo("app.py"), source)
    return packed.getvalue()


def wanted(name, **settings):
    """What makes a function, as AWS wants it. A setting that is None is left out."""
    whole = {
        "FunctionName": name,
        "Runtime": "python3.12",
        "Role": ROLE,
        "Handler": "app.handler",
        "Code": {"ZipFile": package()},
        **settings,
    }
    return {key: value for key, value in whole.items() if value is not None}


class Running:
    """A function that runs beside the broker, one event at a time unless said otherwise."""

    def __init__(self, directory, endpoint, name, *options, concurrency=1, key=("any", "any"), source=APP):
        self.key = key
        self.directory = Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)
        self.name = name
        (self.directory / "app.py").write_text(source)
        self.do({})
        self.command = [str(binary()), "functions", "run", name, "--endpoint", endpoint]
        self.command += ["--concurrency", str(concurrency), *options, "--"]
        self.command += [sys.executable, "-m", "awslambdaric", "app.handler"]
        self.process = None
        self.log_start = 0

    def __enter__(self):
        environment = {key: value for key, value in os.environ.items() if not key.startswith(("AWS_", "LEVADA_"))}
        environment |= {"AWS_ACCESS_KEY_ID": self.key[0], "AWS_SECRET_ACCESS_KEY": self.key[1], "AWS_REGION": "us-east-1"}
        with open(self.directory / "log", "ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen(
                self.command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment
            )
        # Until its first supervisor registers, a function with uploaded code is reported to have no host.
        with contextlib.suppress(AssertionError):
            eventually(lambda: (self.directory / "log").stat().st_size > self.log_start, STOP_TIMEOUT_S)
        return self

    def __exit__(self, *_):
        self.process.send_signal(signal.SIGTERM)
        try:
            self.process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def wait_registered(self):
        """Until the broker knows it. What an earlier process has left in the log does not count."""
        eventually(lambda: b"at a time" in (self.directory / "log").read_bytes()[self.log_start :], START_TIMEOUT_S)

    def do(self, *orders):
        """What it does with the next events: `answer`, `error`, `sleep_s`. The last order stays."""
        new = self.directory / "orders.new"
        new.write_text(json.dumps(orders))
        new.rename(self.directory / "orders")

    def seen(self):
        """What it was given so far."""
        notes = self.directory / "seen"
        # The last line may still be written.
        whole, _, _ = notes.read_text().rpartition("\n") if notes.exists() else ("", "", "")
        return [json.loads(line) for line in whole.splitlines()]

    def wait_seen(self, count=1, timeout_s=START_TIMEOUT_S):
        """What it was given, once it was given so much."""

        def look():
            assert self.process.poll() is None, self.log()
            return self.seen() if len(self.seen()) >= count else None

        return eventually(look, timeout_s)

    def records(self, count, timeout_s=START_TIMEOUT_S):
        """The records of all events so far, once there are so many."""

        def look():
            assert self.process.poll() is None, self.log()
            records = [record for seen in self.seen() for record in seen["event"]["Records"]]
            return records if len(records) >= count else None

        return eventually(look, timeout_s)

    def log(self):
        """What the command said."""
        return (self.directory / "log").read_text(errors="replace")
