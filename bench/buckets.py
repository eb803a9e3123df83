#!/usr/bin/env python3
"""Measures the throughput and a node's additional peak memory for a 1 GB object in a built-in bucket.

    LEVADA_BIN=target/release/levada bench/buckets.py [--quick]

Requires boto3. Each scenario uses new nodes with default settings. `--quick` skips the scenario with three nodes.
"""

import os
import re
import sys
import tempfile
import time
import zlib
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
from support import boto  # type: ignore[import-not-found]
from support.nodes import Cluster, Node  # type: ignore[import-not-found]

MEGABYTE, OBJECT_MB = 10**6, 1_000


def peak_mib(node: Node) -> int:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{node.pid}/status").read_text())[0]) >> 10


def measure(path: Path, expected_crc: int, nodes: int, method: str) -> None:
    with Cluster(nodes) as cluster, path.open("rb") as file:
        s3 = boto.client("s3", cluster.endpoints[0], s3={"payload_signing_enabled": False}, request_checksum_calculation="when_required")
        s3.create_bucket(Bucket="large")
        idle = {node: peak_mib(node) for node in cluster.nodes}

        def report(started: float) -> str:
            growth = max(peak_mib(node) - before for node, before in idle.items())
            return f"{OBJECT_MB / (time.monotonic() - started):.0f} | {growth}"

        started = time.monotonic()
        if method == "multipart":
            s3.upload_file(str(path), "large", "object")
        else:
            s3.put_object(Bucket="large", Key="object", Body=file)
        upload, started, crc = report(started), time.monotonic(), 0
        for chunk in s3.get_object(Bucket="large", Key="object")["Body"].iter_chunks(MEGABYTE):
            crc = zlib.crc32(chunk, crc)
        assert crc == expected_crc, "the downloaded object differs"
        print(f"| {nodes} | {method} | {upload} | {report(started)} |", flush=True)


def main() -> None:
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        block, crc = os.urandom(MEGABYTE), 0
        for _ in range(OBJECT_MB):
            file.write(block)
            crc = zlib.crc32(block, crc)
        print("| nodes | upload | upload, MB/s | peak after upload, MiB | download, MB/s | peak after both, MiB |")
        print("|--:|---|--:|--:|--:|--:|")
        for nodes, method in [(1, "multipart"), (1, "PutObject"), (3, "multipart")]:
            if nodes == 1 or "--quick" not in sys.argv:
                measure(Path(file.name), crc, nodes, method)


if __name__ == "__main__":
    main()
