"""Servers of others, each a process of its own on loopback: ElasticMQ and moto's (for LocalStack and AWS), which people come from, and
OpenSearch and Versity's gateway, where records go."""

import os
import socket
import subprocess
import sys
import time
import zlib
from pathlib import Path

from support.network import online
from support.nodes import ROOT, free_ports
from support.tools import require

START_TIMEOUT_S = 90
FETCH_TIMEOUT_S = 600
SUPPORT = ROOT / "tests" / "support"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
VERSITY = "v1.8.0"


class Server:
    """A process that listens at `port`, from its start until it is left."""

    def __init__(self, command, directory, port):
        self.command, self.port = command, port
        self.endpoint = f"http://127.0.0.1:{port}"
        self.log_path = Path(directory) / f"server-{port}.log"

    def __enter__(self):
        with self.log_path.open("wb") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        deadline = time.monotonic() + START_TIMEOUT_S
        while True:
            try:
                socket.create_connection(("127.0.0.1", self.port), timeout=1).close()
                return self
            except OSError:
                if self.process.poll() is not None or time.monotonic() > deadline:
                    self.__exit__()
                    raise AssertionError(f"it does not listen\n{self.log_path.read_text()[-4000:]}") from None
                time.sleep(0.05)

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()


def moto(directory):
    """moto's server."""
    port = free_ports(1)[0]
    return Server([sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)], directory, port)


def jars_of(name):
    """The jars of a server from Maven Central, as a class path."""
    project = SUPPORT / f"{name}.xml"
    # Maven leaves the jars of earlier versions in the directory.
    jars = TARGET / f"{name}-{zlib.crc32(project.read_bytes()):08x}"
    fetch = [require("mvn"), "-B", "-ntp", "-q", "-f", str(project), "dependency:copy-dependencies", f"-DoutputDirectory={jars}"]
    with online():
        done = subprocess.run(fetch, capture_output=True, text=True, timeout=FETCH_TIMEOUT_S)
    assert done.returncode == 0, done.stdout + done.stderr
    return f"{jars}/*"


def opensearch(directory):
    """An empty node of OpenSearch."""
    port, transport = free_ports(2)
    command = ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", jars_of("opensearch"), str(SUPPORT / "OpenSearchNode.java")]
    return Server([*command, str(port), str(directory), str(transport)], directory, port)


def elasticmq(directory, queues):
    """ElasticMQ with a configuration of these queues."""
    jars = jars_of("elasticmq")
    port = free_ports(1)[0]
    server = f"""
rest-sqs {{ bind-port = {port}, bind-hostname = "127.0.0.1" }}
rest-stats.enabled = false
node-address {{ host = "127.0.0.1", port = {port} }}
"""
    path = Path(directory) / f"elasticmq-{port}.conf"
    path.write_text(queues + server)
    command = ["java", "-Xmx200m", "-XX:TieredStopAtLevel=1", f"-Dconfig.file={path}", "-cp", jars]
    return Server([*command, "org.elasticmq.server.Main"], directory, port)


def versity():
    """The program of Versity's S3 gateway, built once."""
    home = TARGET / f"versitygw-{VERSITY}"
    if not (home / "versitygw").exists():
        # Go compiles it in two thirds of the time if it need not be fast.
        slow = [f"-gcflags={host}/...=-N -l" for host in ("github.com", "golang.org")]
        build = [require("go"), "install", *slow, f"github.com/versity/versitygw/cmd/versitygw@{VERSITY}"]
        environment = os.environ | {"GOBIN": str(home), "GOFLAGS": "-mod=mod"}
        with online():
            done = subprocess.run(build, capture_output=True, text=True, timeout=FETCH_TIMEOUT_S, env=environment)
        assert done.returncode == 0, done.stdout + done.stderr
    return home / "versitygw"


def gateway(directory, port, keys, events):
    """Versity's gateway over an empty directory: each bucket is a directory in it, each object a file. It tells `events` of each."""
    root, headers = Path(directory) / "buckets", Path(directory) / "headers"
    root.mkdir()
    headers.mkdir()
    access, secret = keys
    options = ["--port", f"127.0.0.1:{port}", "--access", access, "--secret", secret, "--event-webhook-url", events]
    # Not every file system has attributes for what S3 keeps beside an object.
    command = [versity(), *options, "posix", "--sidecar", headers, root]
    return Server([str(word) for word in command], directory, port)
