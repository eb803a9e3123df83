#!/usr/bin/env python3
"""Measures the block space of three nodes after a random 98 % of a backlog of 50,000 messages of 8 kB is deleted.

    LEVADA_BIN=target/release/levada bench/compaction.py
"""

import contextlib
import random
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
from support.nodes import Cluster, Node  # type: ignore[import-not-found]
from support.sqs import Client  # type: ignore[import-not-found]

MESSAGES, BODY_BYTES, BATCH = 50_000, 8_000, 10
DURATION_S, INTERVAL_S = 120, 10


def block_mib(node: Node) -> float:
    total = 0
    for path in (node.data_dir / "blocks").iterdir():
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total / 2**20


def main() -> None:
    with Cluster(3) as cluster:
        sqs = Client(cluster.endpoints[0])
        url = sqs.call("CreateQueue", QueueName="backlog", Attributes={"VisibilityTimeout": "3600"})["QueueUrl"]
        for _ in range(MESSAGES // BATCH):
            entries = [{"Id": str(n), "MessageBody": random.randbytes(BODY_BYTES // 2).hex()} for n in range(BATCH)]
            sqs.call("SendMessageBatch", QueueUrl=url, Entries=entries)
        handles: list[str] = []
        while len(handles) < MESSAGES:
            response = sqs.call("ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=BATCH, WaitTimeSeconds=20)
            handles += [message["ReceiptHandle"] for message in response["Messages"]]
        peak = max(map(block_mib, cluster.nodes))
        random.shuffle(handles)
        for start in range(MESSAGES // 50, MESSAGES, BATCH):
            entries = [{"Id": str(n), "ReceiptHandle": handles[start + n]} for n in range(BATCH)]
            sqs.call("DeleteMessageBatch", QueueUrl=url, Entries=entries)
        for elapsed_s in range(INTERVAL_S, DURATION_S + 1, INTERVAL_S):
            time.sleep(INTERVAL_S)
            used = max(map(block_mib, cluster.nodes))
            print(f"after {elapsed_s} s: {used:.0f} of {peak:.0f} MiB ({used / peak:.1%})", flush=True)


if __name__ == "__main__":
    main()
