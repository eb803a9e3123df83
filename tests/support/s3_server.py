"""A real S3 server for tests: SeaweedFS, as one process that can be stopped, paused and restarted."""

import json
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from support.nodes import Patience, free_ports
from support.tools import require

REGION = "us-east-1"
KEY, SECRET = "test-access-key", "test-secret-key"
BUCKET = "levada"
READY_TIMEOUT_S = 120
COMPONENTS = ("s3", "master", "volume", "filer")
# Each component listens on an HTTP port and a gRPC port.
PORT_FLAGS = [f"-{part}.{port}" for part in COMPONENTS for port in ("port", "port.grpc")]


def executable() -> str:
    """The path of `weed`."""
    return require("weed")


class S3Server:
    """A server with the empty bucket BUCKET. The S3 API listens on `host`, all other components on the loopback."""

    def __init__(self, host: str = "127.0.0.1", port: int | None = None, parent: Path | None = None) -> None:
        self._executable = executable()
        self._ports = free_ports(len(PORT_FLAGS))
        self._ports[0] = port or self._ports[0]
        self.host, self.port = host, self._ports[0]
        self.endpoint = f"http://{host}:{self.port}"
        self.directory = Path(tempfile.mkdtemp(prefix="levada-s3-", dir=parent))
        self.process: subprocess.Popen[bytes] | None = None
        self.client: Any = boto3.session.Session().client(
            "s3",
            endpoint_url=self.endpoint,
            region_name=REGION,
            aws_access_key_id=KEY,
            aws_secret_access_key=SECRET,
            config=Config(retries={"total_max_attempts": 1}, s3={"addressing_style": "path"}, proxies={}),
        )
        # For commands such as `levada backup`.
        self.environment = {
            "AWS_ENDPOINT_URL_S3": self.endpoint,
            "AWS_REGION": REGION,
            "AWS_ACCESS_KEY_ID": KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
        }
        # For nodes.
        self.node_environment = {
            "LEVADA_S3_ENDPOINT": self.endpoint,
            "LEVADA_S3_REGION": REGION,
            "LEVADA_S3_ACCESS_KEY": KEY,
            "LEVADA_S3_SECRET_KEY": SECRET,
        }

    def start(self) -> "S3Server":
        """Starts the server, with the objects of earlier runs, and waits until it accepts writes."""
        assert self.process is None, "the S3 server is already running"
        identity = {"name": "test", "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
        (self.directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        # With its previous Raft state, the master waits for an election. It rebuilds that state from the volumes.
        shutil.rmtree(self.directory / f"m{self._ports[2]}", ignore_errors=True)
        command = [
            self._executable,
            "-logtostderr",
            "server",
            f"-dir={self.directory}",
            "-ip=127.0.0.1",
            "-master.peers=none",
            "-master.telemetry=false",
            "-master.volumeSizeLimitMB=4096",
            "-volume.max=64",
            "-filer.localSocket=filer.sock",
            "-s3",
            "-s3.config=s3.json",
            f"-s3.ip.bind={self.host}",
            "-s3.localSocket=s3.sock",
            "-s3.port.iceberg=0",
            *(f"{flag}={port}" for flag, port in zip(PORT_FLAGS, self._ports, strict=True)),
        ]
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(
                command,
                cwd=self.directory,
                env={"HOME": str(self.directory), "TMPDIR": str(self.directory)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        patience = Patience(READY_TIMEOUT_S)
        while error := self._probe():
            if self.process.poll() is not None or patience.is_over():
                self.stop()
                tail = (self.directory / "log").read_text(errors="replace")[-4000:]
                raise AssertionError(f"SeaweedFS failed to start: {error}\n{tail}")
            time.sleep(0.1)
        return self

    def _probe(self) -> Exception | None:
        try:
            if not self.client.list_buckets().get("Buckets"):
                self.client.create_bucket(Bucket=BUCKET)
            # A new server accepts one write at once, and blocks the next until about 15 s after its start.
            for _ in range(2):
                self.put("probe", bytes(4096))
            self.delete("probe")
        except (BotoCoreError, ClientError) as error:
            return error
        return None

    def stop(self) -> None:
        """Kills the server, so that connections are refused. Stored objects are retained."""
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None
            # SeaweedFS has no option for the location of these sockets.
            for part, port in zip(COMPONENTS, self._ports[1::2], strict=True):
                Path(f"/tmp/seaweedfs-{part}-grpc-{port}.sock").unlink(missing_ok=True)

    def restart(self) -> "S3Server":
        """Kills the server and starts it on the same address."""
        self.stop()
        return self.start()

    def pause(self) -> None:
        """Suspends the server, so that requests hang."""
        assert self.process, "the S3 server is not running"
        self.process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Resumes a paused server."""
        assert self.process, "the S3 server is not running"
        self.process.send_signal(signal.SIGCONT)

    def objects(self, prefix: str = "") -> dict[str, int]:
        """The sizes of the objects under a prefix, by full key."""
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=prefix)
        return {entry["Key"]: entry["Size"] for page in pages for entry in page.get("Contents", [])}

    def get(self, key: str) -> bytes:
        """Reads an object."""
        return bytes(self.client.get_object(Bucket=BUCKET, Key=key)["Body"].read())

    def put(self, key: str, body: bytes) -> None:
        """Creates or replaces an object."""
        self.client.put_object(Bucket=BUCKET, Key=key, Body=body)

    def delete(self, key: str) -> None:
        """Deletes an object."""
        self.client.delete_object(Bucket=BUCKET, Key=key)

    def close(self) -> None:
        """Stops the server and deletes its data."""
        self.stop()
        shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self) -> "S3Server":
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(self, *_: object) -> None:
        self.close()
