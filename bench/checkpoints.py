#!/usr/bin/env python3
"""Measures how the cost of checkpoints depends on the size of the state.

    LEVADA_BIN=target/release/levada [LEVADA_BIN_OLD=FILE] bench/checkpoints.py

One node with one partition holds a table of 4 kB items. Each round updates the same 100 items and causes a checkpoint,
while another account sends messages one at a time. The table shows the medians of the rounds.
"""

import os
import random
import re
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
from support.nodes import Cluster, Node, binary  # type: ignore[import-not-found]
from support.operate import eventually  # type: ignore[import-not-found]
from support.sqs import Client  # type: ignore[import-not-found]

MIB, ITEM_BYTES, BATCH = 1 << 20, 4_000, 25
STATE_MIB, UPDATES, ROUNDS = (10, 500), 100, 5
# Overwriting one item this often exceeds the 64 MiB of log after which a checkpoint is due.
FILLER_BYTES, FILLER_WRITES = 100_000, 680
CHECKPOINT = re.compile(r"wrote a checkpoint.*")


def item(number: int, size: int = ITEM_BYTES) -> dict[str, Any]:
    return {"id": {"S": f"{number:08}"}, "value": {"S": os.urandom(size // 2).hex()}}


def load(api: Client, count: int) -> None:
    key = {"AttributeName": "id"}
    schema = {"KeySchema": [key | {"KeyType": "HASH"}], "AttributeDefinitions": [key | {"AttributeType": "S"}]}
    api.call("CreateTable", TableName="state", BillingMode="PAY_PER_REQUEST", **schema)
    for start in range(0, count, BATCH):
        api.call("BatchWriteItem", RequestItems={"state": [{"PutRequest": {"Item": item(start + n)}} for n in range(BATCH)]})


def send_until(node: Node, done: Event) -> list[float]:
    """The latencies of another account's sends, in milliseconds."""
    sqs, latencies = Client(node.endpoint, timeout_s=120, access_key="111111111111"), []
    url = sqs.call("CreateQueue", QueueName="other")["QueueUrl"]
    while not done.is_set():
        started = time.monotonic()
        sqs.call("SendMessage", QueueUrl=url, MessageBody="message")
        latencies.append(1_000 * (time.monotonic() - started))
    sqs.call("PurgeQueue", QueueUrl=url)
    sqs.call("DeleteQueue", QueueUrl=url)
    return latencies


def run_round(node: Node, api: Client) -> tuple[float, float, float]:
    """The median and the longest send, and the MiB of new pages."""
    before, done, filler = len(CHECKPOINT.findall(node.log_text())), Event(), item(0, FILLER_BYTES)
    with ThreadPoolExecutor(1) as pool:
        sends = pool.submit(send_until, node, done)
        try:
            for number in random.Random(0).sample(range(STATE_MIB[0] * MIB // ITEM_BYTES), UPDATES):
                api.call("PutItem", TableName="state", Item=item(number))
            for _ in range(FILLER_WRITES):
                api.call("PutItem", TableName="state", Item=filler)
            eventually(lambda: len(CHECKPOINT.findall(node.log_text())) > before, timeout_s=600)
        finally:
            done.set()
    sizes = re.findall(r" bytes=(\d+)", " ".join(CHECKPOINT.findall(node.log_text())[before:]))
    return statistics.median(sends.result()), max(sends.result()), sum(map(int, sizes)) / MIB


def measure(label: str, path: Path, state_mib: int) -> None:
    cluster = Cluster(1, partitions=1)
    [node] = cluster.nodes
    node.binary = path
    node.environment["LEVADA_LOG"] = "info,levada_replica::machine=debug"
    with cluster:
        api = Client(node.endpoint, timeout_s=120, service="dynamodb")
        load(api, state_mib * MIB // ITEM_BYTES)
        # The first rounds write the loaded items.
        rounds = [run_round(node, api) for _ in range(2 + ROUNDS)][2:]
        median, longest, written = map(statistics.median, zip(*rounds, strict=True))
        files = sum(file.stat().st_blocks * 512 for file in (node.data_dir / "checkpoints").rglob("*")) / MIB
        restarts = []
        for _ in range(3):
            node.kill()
            started = time.monotonic()
            node.start(600)
            restarts.append(time.monotonic() - started)
    pages = f"{written:.1f}" if written else ""
    print(f"| {label} | {state_mib} | {median:.2f} | {longest:.0f} | {pages} | {files:.0f} | {statistics.median(restarts):.2f} |", flush=True)


def main() -> None:
    builds = {"current": binary()}
    if old := os.environ.get("LEVADA_BIN_OLD"):
        builds["old"] = Path(old).resolve()
    print("| build | state, MiB | median send, ms | longest send, ms | new pages, MiB | files, MiB | restart, s |")
    print("|---|--:|--:|--:|--:|--:|--:|")
    for label, path in builds.items():
        for state_mib in STATE_MIB:
            measure(label, path, state_mib)


if __name__ == "__main__":
    main()
