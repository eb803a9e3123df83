#!/usr/bin/env python3
"""Measures what a node holds, and how it behaves under overload.

    LEVADA_BIN=target/release/levada bench/capacity.py [queues] [groups] [overload] [lists]

Set LEVADA_BIN to an earlier build to compare. Requires Linux, and 14 GB of disk space for `queues`.
"""

import multiprocessing
import os
import re
import resource
import selectors
import socket
import statistics
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from multiprocessing.synchronize import Event
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
from support import raw  # type: ignore[import-not-found]
from support.memory_limit import memory_limit  # type: ignore[import-not-found]
from support.nodes import Cluster, Node  # type: ignore[import-not-found]
from support.operate import wait_until_balanced  # type: ignore[import-not-found]
from support.sqs import Client, ServiceError  # type: ignore[import-not-found]
from support.state_kinds import ACCOUNT, Api, send, text  # type: ignore[import-not-found]

MIB = 1 << 20
QUEUES, GROUPS, LOAD_S, WRITERS = 50_000, 500_000, 15, 8
QUIET = "444455556666"


def in_parallel(
    cluster: Cluster, numbers: range, work: Callable[[Api, int], object]
) -> None:
    def run(index: int) -> None:
        api = Api(cluster.nodes[index % len(cluster.nodes)].endpoint)
        for number in numbers[index::WRITERS]:
            work(api, number)

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(run, range(WRITERS)))


def state_bytes(node: Node, use: str = "") -> int:
    uses = use or "catalog|queues|streams|topics|tables|transfers|tokens"
    return sum(
        map(
            int,
            re.findall(
                rf'levada_memory_bytes{{use="(?:{uses})"}} (\d+)', node.text("/metrics")
            ),
        )
    )


def queues() -> None:
    cluster, body = Cluster(1), text(24_000)

    def fill(api: Api, number: int) -> None:
        api.sqs("CreateQueue", QueueName=f"q{number}")
        send(api, f"q{number}", [{"MessageBody": body}] * 10)

    with memory_limit(cluster.nodes, 2048 * MIB) as peaks, cluster:
        [node] = cluster.nodes
        in_parallel(cluster, range(QUEUES), fill)
        print(
            f"{QUEUES} queues of 240 kB in 2 GiB: state {state_bytes(node) // MIB} MiB, peak {peaks[1] // MIB} MiB"
        )
        node.kill()
        node.start(300)
        print(
            f"after a restart: resident {node.resident_bytes() // MIB} MiB, {node.cpu_s():.1f} s of CPU"
        )


def groups() -> None:
    for name, attributes in [("fair", {}), ("q.fifo", {"FifoQueue": "true"})]:
        with Cluster(1) as cluster:
            [node] = cluster.nodes
            Api(node.endpoint).sqs("CreateQueue", QueueName=name, Attributes=attributes)

            def fill(
                api: Api, batch: int, name: str = name, is_fifo: bool = bool(attributes)
            ) -> None:
                ids = [f"{number:036}" for number in range(10 * batch, 10 * batch + 10)]
                keys = ["MessageGroupId", "MessageDeduplicationId"][: 1 + is_fifo]
                send(api, name, [dict.fromkeys(keys, value) for value in ids])

            in_parallel(cluster, range(GROUPS // 10), fill)
            print(
                f"{name}: {state_bytes(node, 'queues') // GROUPS} bytes for each message with its own group"
            )


def flood(
    ports: list[int], connections: int, request: bytes, stop: Event, results: Any
) -> None:
    """Sends `request` in a closed loop on each connection."""
    selector, statuses = selectors.DefaultSelector(), Counter[bytes]()
    for index in range(connections):
        connection = socket.create_connection(("127.0.0.1", ports[index % len(ports)]))
        connection.setblocking(False)
        selector.register(connection, selectors.EVENT_WRITE, [0])
    while not stop.is_set():
        for key, events in selector.select(0.1):
            sock: Any = key.fileobj
            try:
                if events == selectors.EVENT_READ:
                    response = sock.recv(65_536)
                    if not response:
                        raise ConnectionError
                    statuses[response[9:12]] += 1
                    key.data[0] = 0
                key.data[0] += sock.send(memoryview(request)[key.data[0] :])
            except BlockingIOError:
                pass
            except ConnectionError:
                statuses[b"closed"] += 1
                selector.unregister(sock)
                continue
            wanted = (
                selectors.EVENT_READ
                if key.data[0] == len(request)
                else selectors.EVENT_WRITE
            )
            if wanted != key.events:
                selector.modify(sock, wanted, key.data)
    results.put(dict(statuses))


def send_times_ms(api: Api, seconds: float) -> list[float]:
    times, until = [], time.monotonic() + seconds
    while (started := time.monotonic()) < until:
        try:
            api.sqs("SendMessage", QueueUrl=api.url("quiet"), MessageBody="m")
        except ServiceError as error:
            print(error)
        times.append(1_000 * (time.monotonic() - started))
        time.sleep(0.02)
    return times


def terms(node: Node) -> int:
    return sum(
        partition["term"]
        for partition in node.document("/_levada/status")["partitions"]
    )


@contextmanager
def busy_cores(count: int) -> Iterator[None]:
    loops = [
        subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(count)
    ]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def overload() -> None:
    resource.setrlimit(
        resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2
    )
    print(
        "| load | new terms | quiet account: median alone, ms | beside the load | longest | responses |"
    )
    for connections, size, loops in [
        (200, 1_000_000, 0),
        (200, 1_000_000, 4 * (os.process_cpu_count() or 1)),
        (9_000, 8, 0),
    ]:
        with Cluster(3) as cluster:
            wait_until_balanced(cluster)
            node = cluster.nodes[0]
            quiet, heavy = Api(node.endpoint, QUIET), Api(node.endpoint)
            quiet.sqs("CreateQueue", QueueName="quiet")
            heavy.sqs("CreateQueue", QueueName="heavy")
            message = {"QueueUrl": heavy.url("heavy"), "MessageBody": text(size)}
            body, headers = Client(node.endpoint, access_key=ACCOUNT)._request(
                "SendMessage", message
            )
            stop = multiprocessing.Event()
            results: Any = multiprocessing.Queue()
            ports, request = (
                [node.http_port for node in cluster.nodes],
                raw.request("POST", "/", headers, body),
            )
            load = multiprocessing.Process(
                target=flood, args=(ports, connections, request, stop, results)
            )
            with busy_cores(loops):
                alone, before = statistics.median(send_times_ms(quiet, 3)), terms(node)
                load.start()
                time.sleep(3)
                beside = send_times_ms(quiet, LOAD_S)
                stop.set()
            print(
                f"| {connections} sends of {size} bytes, {loops} busy loops | {terms(node) - before} | {alone:.1f} "
                f"| {statistics.median(beside):.1f} | {max(beside):.0f} | {results.get()} |"
            )


def lists() -> None:
    """The CPU time of a first page, with 500 and with 5,000 resources of each kind."""

    def create(api: Api, number: int) -> None:
        name = f"r{number:05}"
        api.sqs("CreateQueue", QueueName=name, tags={"team": "a"})
        api.logs("CreateLogGroup", logGroupName=name)
        api.boto("sns").create_topic(Name=name)

    with Cluster(1) as cluster:
        [node] = cluster.nodes
        boto = Api(node.endpoint).boto
        named = {
            "Namespace": "AWS/SQS",
            "Dimensions": [{"Name": "QueueName", "Value": "r00400"}],
        }
        calls: dict[str, Callable[[], object]] = {
            "ListMetrics": boto("cloudwatch").list_metrics,
            "ListMetrics of one queue": lambda: boto("cloudwatch").list_metrics(
                **named
            ),
            "ListQueues": lambda: boto("sqs").list_queues(MaxResults=100),
            "ListTopics": boto("sns").list_topics,
            "DescribeLogGroups": lambda: boto("logs").describe_log_groups(
                logGroupNamePrefix="r004"
            ),
            "GetResources": boto("resourcegroupstaggingapi").get_resources,
        }
        costs: dict[str, list[str]] = {name: [] for name in calls}
        for numbers in (range(500), range(500, 5_000)):
            in_parallel(cluster, numbers, create)
            for name, call in calls.items():
                before = node.cpu_s()
                for _ in range(50):
                    call()
                costs[name].append(f"{20 * (node.cpu_s() - before):.1f}")
        for name, (small, large) in costs.items():
            print(f"| {name} | {small} ms | {large} ms |")


if __name__ == "__main__":
    scenarios = {
        scenario.__name__: scenario for scenario in (queues, groups, overload, lists)
    }
    for chosen in sys.argv[1:] or scenarios:
        scenarios[chosen]()
