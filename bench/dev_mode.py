"""Measures the start and reset of `levada serve --dev`, and the sandbox's share of a cold start.

usage: python bench/dev_mode.py LEVADA_BINARY
"""

import base64
import io
import json
import os
import socket
import statistics
import subprocess
import sys
import time
import zipfile
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from urllib.request import ProxyHandler, build_opener

ROUNDS = 21
SOURCES = {
    "python3.13": ("app.py", "def handler(event, context): return 1"),
    "nodejs22.x": ("app.js", "exports.handler = async () => 1"),
}
FUNCTIONS = "2015-03-31/functions"
OPENER = build_opener(ProxyHandler({}))
samples: dict[str, list[float]] = defaultdict(list)


@contextmanager
def timed(name: str) -> Iterator[None]:
    started = time.perf_counter()
    yield
    samples[name].append(1_000 * (time.perf_counter() - started))


@contextmanager
def node(sandbox: str = "auto") -> Iterator[str]:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = [sys.argv[1], "serve", "--dev", f"--port={port}"]
    environment = os.environ | {"LEVADA_FUNCTION_SANDBOX": sandbox, "LEVADA_LOG": "error"}
    with timed("start"):
        process = subprocess.Popen(command, stdout=subprocess.PIPE, env=environment)
        assert process.stdout and b"Ready.\n" in process.stdout
    try:
        yield f"http://127.0.0.1:{port}"
    finally:
        process.terminate()
        process.communicate()


def post(url: str, body: str = "") -> bytes:
    return bytes(OPENER.open(url, body.encode()).read())


def cold_start(url: str, runtime: str, name: str, label: str) -> None:
    package = io.BytesIO()
    with zipfile.ZipFile(package, "w") as archive:
        archive.writestr(*SOURCES[runtime])
    settings = {"FunctionName": name, "Runtime": runtime, "Handler": "app.handler", "Role": "arn:aws:iam::000000000000:role/any"}
    post(f"{url}/{FUNCTIONS}", json.dumps(settings | {"Code": {"ZipFile": base64.b64encode(package.getvalue()).decode()}}))
    # Excludes the download, which would make the sandbox's share look smaller.
    time.sleep(0.3)
    with timed(label):
        assert post(f"{url}/{FUNCTIONS}/{name}/invocations") == b"1"


def main() -> None:
    for _ in range(ROUNDS):
        with node() as url:
            for number in range(50):
                post(url, f"Action=CreateQueue&QueueName=q{number}")
                post(url, f"Action=CreateTopic&Name=t{number}&Version=2010-03-31")
            with timed("reset of 50 queues and 50 topics"):
                post(f"{url}/_levada/reset")
            assert b"QueueUrl" not in post(url, "Action=ListQueues")
    with node("off") as plain, node("required") as sandboxed:
        for number, runtime in enumerate([*SOURCES] * ROUNDS):
            cold_start(plain, runtime, f"f{number}", f"cold start, {runtime}")
            cold_start(sandboxed, runtime, f"f{number}", f"cold start, {runtime}, sandboxed")
    for name, values in samples.items():
        print(f"{name}: median {statistics.median(values):.1f} ms, range {min(values):.0f} to {max(values):.0f} ms")


if __name__ == "__main__":
    main()
