#!/usr/bin/env python3
"""Measures a pipe between two queues, and a million pending schedules.

    LEVADA_BIN=target/release/levada bench/pipes.py pipe|schedules

Each scenario uses three new nodes with default settings.
"""

import asyncio
import json
import math
import os
import statistics
import sys
import time
import uuid
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
from support.nodes import Cluster  # type: ignore[import-not-found]

QUEUE, ROLE = "arn:aws:sqs:us-east-1:000000000000:", "arn:aws:iam::000000000000:role/bench"
MESSAGES, ROUNDS, CLIENT_CONNECTIONS = 100_000, 3, 32
PENDING, DUE, CONNECTIONS = 1_000_000, 10_000, 192


class Connection:
    """A minimal HTTP client. An SDK would use more CPU time than the nodes."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    async def post(self, path: str, headers: str = "", **members: object) -> Any:
        body = json.dumps(members)
        self.writer.write(f"POST {path} HTTP/1.1\r\nhost: localhost\r\n{headers}content-length: {len(body)}\r\n\r\n{body}".encode())
        head = await self.reader.readuntil(b"\r\n\r\n")
        response = await self.reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
        assert head.startswith(b"HTTP/1.1 200"), response
        return json.loads(response or "{}")

    async def sqs(self, action: str, queue: str, **members: object) -> Any:
        headers = f"x-amz-target: AmazonSQS.{action}\r\ncontent-type: application/x-amz-json-1.0\r\n"
        return await self.post("/", headers, QueueUrl=f"http://localhost/000000000000/{queue}", **members)

    async def create_queue(self) -> str:
        name = uuid.uuid4().hex
        await self.sqs("CreateQueue", name, QueueName=name)
        return name

    async def send(self, queue: str, bodies: list[str]) -> None:
        await self.sqs("SendMessageBatch", queue, Entries=[{"Id": str(n), "MessageBody": body} for n, body in enumerate(bodies)])

    async def wait_for(self, queue: str, count: int) -> float:
        """Returns the time at which a queue had `count` messages."""
        name = "ApproximateNumberOfMessages"
        while int((await self.sqs("GetQueueAttributes", queue, AttributeNames=[name]))["Attributes"][name]) < count:
            await asyncio.sleep(0.05)
        return time.time()


async def repeat(pool: list[Connection], count: int, step: Callable[[Connection], Awaitable[object]]) -> None:
    remaining = iter(range(count, 0, -1))

    async def work(connection: Connection) -> None:
        for left in remaining:
            if left % 100_000 == 0:
                print(f"{left:,} requests remain", file=sys.stderr)
            await step(connection)

    await asyncio.gather(*map(work, pool))


async def move_backlog(cluster: Cluster, pool: list[Connection], mover: str) -> float:
    """Returns messages per second."""
    control, clients = pool[-1], pool[:CLIENT_CONNECTIONS]
    source, target = await control.create_queue(), await control.create_queue()
    await repeat(clients, MESSAGES // 10, lambda each: each.send(source, [os.urandom(512).hex() for _ in range(10)]))

    async def relay(connection: Connection) -> None:
        while batch := (await connection.sqs("ReceiveMessage", source, MaxNumberOfMessages=10, WaitTimeSeconds=1)).get("Messages"):
            await connection.send(target, [message["Body"] for message in batch])
            entries = [{"Id": str(n), "ReceiptHandle": message["ReceiptHandle"]} for n, message in enumerate(batch)]
            await connection.sqs("DeleteMessageBatch", source, Entries=entries)

    started, cpu_s = time.time(), sum(node.cpu_s() for node in cluster.nodes)
    if mover == "pipe":
        await control.post(f"/v1/pipes/{source}", Source=QUEUE + source, Target=QUEUE + target, RoleArn=ROLE)
    relays = asyncio.gather(*map(relay, clients if mover == "client" else []))
    rate = MESSAGES / (await control.wait_for(target, MESSAGES) - started)
    cpu_s = sum(node.cpu_s() for node in cluster.nodes) - cpu_s
    print(f"{mover}: {rate:,.0f} messages/s, {cpu_s / MESSAGES * 1e6:.0f} µs of node CPU time each", flush=True)
    await relays
    await control.sqs("DeleteQueue", target)
    return rate


async def pipe(cluster: Cluster, pool: list[Connection]) -> None:
    ratios = [await move_backlog(cluster, pool, "pipe") / await move_backlog(cluster, pool, "client") for _ in range(ROUNDS)]
    print(f"pipe relative to client: {statistics.median(ratios):.0%} ({min(ratios):.0%} to {max(ratios):.0%})")


async def schedules(cluster: Cluster, pool: list[Connection]) -> None:
    queue = await pool[0].create_queue()

    async def create(count: int, at: float) -> None:
        members: dict[str, Any] = {
            "ScheduleExpression": time.strftime("at(%Y-%m-%dT%H:%M:%S)", time.gmtime(at)),
            "FlexibleTimeWindow": {"Mode": "OFF"},
            "ActionAfterCompletion": "DELETE",
            "Target": {"Arn": QUEUE + queue, "RoleArn": ROLE, "Input": "x" * 100},
        }
        await repeat(pool, count, lambda each: each.post(f"/schedules/{uuid.uuid4()}", **members))

    def report_memory(when: str) -> None:
        print(f"resident MiB {when}: {[node.resident_bytes() >> 20 for node in cluster.nodes]}", flush=True)

    report_memory("when empty")
    started = time.time()
    await create(PENDING, started + 86_400)
    print(f"created {PENDING / (time.time() - started):,.0f} schedules/s")
    report_memory("after the creation")
    await create(DUE, due := math.ceil(time.time()) + 40)
    await asyncio.sleep(due - time.time())
    report_memory("40 s later")
    print(f"{DUE:,} schedules were delivered within {await pool[0].wait_for(queue, DUE) - due:.1f} s")
    for node in cluster.nodes:
        node.upgrade()
    await asyncio.sleep(20)
    report_memory("20 s after a restart")


async def main(scenario: str) -> None:
    with Cluster(3) as cluster:
        cluster.wait_whole()
        pool = [Connection(*await asyncio.open_connection(node.host, node.http_port)) for node in cluster.nodes * (CONNECTIONS // 3)]
        await {"pipe": pipe, "schedules": schedules}[scenario](cluster, pool)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
