"""Runs the commands of a documentation page against `scripts/cluster`, on other ports and in a directory of their own."""

import os
import re
import signal
import subprocess
from contextlib import suppress

from support import panics
from support.nodes import ROOT, binary


def blocks(page):
    return re.findall(r"^```sh\n(.*?)^```$", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)


def sqs(port, action):
    """A command that calls SQS for the queue `orders`."""
    return f"curl -sf --retry 5 http://127.0.0.1:{port} -d QueueUrl=http://127.0.0.1:4566/000000000000/orders -d 'Action={action}'"


def walk(steps, directory, port_offset):
    """Runs the steps in one shell, which must succeed, and returns its output."""
    script = re.sub(r"(?<=127\.0\.0\.1:)(\$\(\()?(\d+)", lambda m: f"{m[1] or ''}{int(m[2]) + port_offset}", "\n".join(steps))
    script = script.replace("scripts/cluster", str(ROOT / "scripts/cluster"))
    (directory / "levada").symlink_to(binary())
    environment = {name: value for name, value in os.environ.items() if not name.startswith("LEVADA_")} | {
        "LEVADA_BIN": str(binary()),
        "LEVADA_CLUSTER_DIR": str(directory / "target/cluster"),
        "LEVADA_PORT_OFFSET": str(port_offset),
        "LEVADA_PARTITIONS": "6",
        "LEVADA_ENDPOINT": f"http://127.0.0.1:{4566 + port_offset}",
        "PATH": f"{directory}{os.pathsep}{os.environ['PATH']}",
    }
    output = panics.watch(directory / "output")
    with output.open("wb") as log:
        options = {"cwd": directory, "env": environment, "stdout": log, "stderr": log}
        shell = subprocess.Popen(["bash", "-euxc", script], start_new_session=True, **options)
        try:
            code = shell.wait(300)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
            subprocess.run([ROOT / "scripts/cluster", "down"], check=False, **options)
    assert code == 0, output.read_text()[-4_000:]
    return output.read_text()
