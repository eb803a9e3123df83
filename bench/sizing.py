#!/usr/bin/env python3
"""Measures the cost of messages, shards and subscriptions, and prints the tables of docs/operations/sizing.md.

    cargo build --release --package levada --package levada-bench
    LEVADA_BIN=target/release/levada bench/sizing.py

Most results are CPU time or bytes, so other load on the machine affects them less than it affects rates. Requires Linux.
"""

import argparse
import json
import re
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from urllib.parse import urlencode

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
from support.nodes import Cluster, Node, binary  # type: ignore[import-not-found]  # noqa: E402

KIB, MIB = 2**10, 2**20
CONNECTIONS = 256
TIMEOUT_S = 900
IDLE_S = 5
# A node that uses less than this share of a core has finished its background work.
SETTLED_CORES = 0.06
SHARDS_PER_STREAM = 100
# Deliveries cost much more than the other steps, so they are measured only up to this topic size.
DELIVERIES_MAX = 1_000_000
# Long enough for a busy queue to gain its partitions.
GROWTH_S = 20

Column = dict[str, float]


@dataclass(frozen=True)
class Usage:
    """Resources, summed over a cluster's nodes."""

    cpu_s: float
    memory_bytes: int
    disk_bytes: int
    written_bytes: int

    @staticmethod
    def of(cluster: Cluster) -> "Usage":
        nodes = cluster.nodes
        # du fails if a file disappears during the scan, but still prints the total.
        sizes = subprocess.run(["du", "-sk", cluster.directory], capture_output=True, text=True, check=False).stdout
        return Usage(
            cpu_s(cluster),
            sum(node.resident_bytes() for node in nodes),
            int(sizes.split()[0]) * KIB,
            sum(process_counter(node, "io", "write_bytes") for node in nodes),
        )


def process_counter(node: Node, file: str, name: str) -> int:
    return int(re.findall(rf"^{name}:\s+(\d+)", Path(f"/proc/{node.pid}/{file}").read_text(), re.MULTILINE)[0])


def cpu_s(cluster: Cluster) -> float:
    return float(sum(node.cpu_s() for node in cluster.nodes))


def busy_cores(cluster: Cluster, seconds: float = IDLE_S) -> float:
    """The average CPU usage of one node during the next seconds."""
    before = cpu_s(cluster)
    time.sleep(seconds)
    return (cpu_s(cluster) - before) / seconds / len(cluster.nodes)


def wait_until(condition: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"sizing: timed out waiting for {what}")
        time.sleep(0.5)


def settled(cluster: Cluster) -> Usage:
    """The usage after background work has finished, so that it counts towards the step that caused it."""
    wait_until(lambda: busy_cores(cluster, 1.5) < SETTLED_CORES, "the nodes to become idle")
    return Usage.of(cluster)


def progress(text: str) -> None:
    print(f"sizing: {text}", file=sys.stderr)


def post(node: Node, bodies: Iterable[str], target: str = "") -> str:
    """Sends requests concurrently and returns the last response. An HTTP library would use more CPU than the node."""
    content_type = f"x-amz-json-1.1\r\nX-Amz-Target: {target}" if target else "x-www-form-urlencoded"
    head = f"POST / HTTP/1.1\r\nHost: {node.host}:{node.http_port}\r\nContent-Type: application/{content_type}\r\n"
    pending, response = iter(bodies), b""
    batch = list(islice(pending, CONNECTIONS))
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_connection((node.host, node.http_port), TIMEOUT_S)) for _ in batch]
        readers = [stack.enter_context(connection.makefile("rb")) for connection in sockets]
        while batch:
            for connection, body in zip(sockets, batch, strict=False):
                connection.sendall(f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode())
            for reader in readers[: len(batch)]:
                status, length = reader.readline(), 0
                while header := reader.readline().strip():
                    if header.lower().startswith(b"content-length:"):
                        length = int(header.partition(b":")[2])
                response = reader.read(length)
                if b" 200 " not in status:
                    sys.exit(f"sizing: request failed: {status!r} {response!r}\n{node.log_tail()}")
            batch = list(islice(pending, CONNECTIONS))
    return response.decode()


def sns(action: str, **parameters: str) -> str:
    return urlencode({"Action": action, "Version": "2010-03-31", **parameters})


def create_topic(node: Node, subscriptions: int, name: str = "sizing") -> str:
    """Creates a topic with SMS subscriptions. No gateway is configured, so their messages stay in the node's outbox."""
    subprocess.run([binary(), "quotas", "set", "default", "--metadata-bytes=unlimited", "--endpoint", node.endpoint], check=True, stdout=subprocess.DEVNULL)
    topic: str = re.findall("<TopicArn>(.*)</TopicArn>", post(node, [sns("CreateTopic", Name=name)]))[0]
    prefix = sns("Subscribe", TopicArn=topic, Protocol="sms", Endpoint="+1555")
    for start in range(0, subscriptions, 100_000):
        progress(f"created {start:,} of {subscriptions:,} subscriptions")
        end = min(start + 100_000, subscriptions)
        post(node, (f"{prefix}{number:08}" for number in range(start, end)))
    return topic


def load(cluster: Cluster, generator: Path, mode: str, messages: int, *options: str) -> tuple[float, float]:
    """Runs a workload through all nodes, and returns the CPU µs and written KiB per message."""
    command = [str(generator), "load", mode, "--warmup-s=0", f"--seconds={TIMEOUT_S}", f"--messages={messages}", *options]
    command += [f"--endpoint={endpoint.removeprefix('http://')}" for endpoint in cluster.endpoints]
    before = Usage.of(cluster)
    report = json.loads(subprocess.check_output(command, text=True).splitlines()[-1])
    after, count = Usage.of(cluster), report["messages"]
    if report["errors"]:
        sys.exit(f"sizing: {mode} failed: {report['first_error']}")
    return (after.cpu_s - before.cpu_s) * 1e6 / count, (after.written_bytes - before.written_bytes) / KIB / count


def measure_cluster(nodes: int, generator: Path, messages: int) -> Column:
    progress(f"a cluster of {nodes}")
    column: Column = {}
    with Cluster(nodes) as cluster:
        time.sleep(IDLE_S)
        column["idle: memory per node, MiB"] = Usage.of(cluster).memory_bytes / nodes / MIB
        column["idle: CPU per node, % of a core"] = busy_cores(cluster) * 100
        column["send: CPU µs"], column["send: KiB written"] = load(cluster, generator, "send", messages, "--create")
        column["send in batches of ten: CPU µs"] = load(cluster, generator, "send", messages, "--batch=10")[0]
        column["receive and delete in batches of ten: CPU µs"] = load(cluster, generator, "consume", messages)[0]
        before, subscriptions = Usage.of(cluster), messages // 4
        create_topic(cluster.nodes[0], subscriptions)
        column["Subscribe: CPU µs"] = (cpu_s(cluster) - before.cpu_s) * 1e6 / subscriptions
    return column


def measure_queue(nodes: int, generator: Path) -> Column:
    """Sends, receives and deletes batches on one queue, with the same number of connections at each node."""
    progress(f"one queue on {nodes} nodes")
    with Cluster(nodes) as cluster:
        subprocess.run([binary(), "cluster", "wait", "--endpoint", cluster.endpoints[0]], check=True, capture_output=True)
        command = [str(generator), "load", "steady", "--create", "--batch=10", "--warmup-s=0", f"--seconds={GROWTH_S}"]
        command += [f"--connections={8 * nodes}", f"--receivers={16 * nodes}", f"--window={800 * nodes}"]
        command += [f"--endpoint={endpoint.removeprefix('http://')}" for endpoint in cluster.endpoints]
        subprocess.check_output(command)
        before = [node.cpu_s() for node in cluster.nodes]
        report = json.loads(subprocess.check_output(command, text=True).splitlines()[-1])
        if report["errors"]:
            sys.exit(f"sizing: the load failed: {report['first_error']}")
        used = [(node.cpu_s() - start) * 1e6 / report["messages"] for node, start in zip(cluster.nodes, before, strict=True)]
    return {"CPU µs per message, busiest node": max(used), "CPU µs per message, all nodes": sum(used)}


def measure_backlog(generator: Path, messages: int) -> Column:
    progress("a backlog")
    with Cluster(1) as cluster:
        # The first load fills the caches and the log, whose sizes do not depend on the backlog.
        load(cluster, generator, "send", messages, "--batch=10", "--create")
        before = settled(cluster)
        load(cluster, generator, "send", messages, "--batch=10")
        after = settled(cluster)
    return {
        "stored message: memory, bytes": (after.memory_bytes - before.memory_bytes) / messages,
        "stored message: disk, bytes": (after.disk_bytes - before.disk_bytes) / messages,
    }


def measure_shards(generator: Path, streams: int, messages: int) -> Column:
    progress("shards")
    shards = streams * SHARDS_PER_STREAM
    with Cluster(1) as cluster:
        before, idle = settled(cluster), busy_cores(cluster)
        for number in range(streams):
            request = json.dumps({"StreamName": f"sizing-{number}", "ShardCount": SHARDS_PER_STREAM})
            post(cluster.nodes[0], [request], "Kinesis_20131202.CreateStream")
        after = settled(cluster)
        return {
            "empty shard: memory, bytes": (after.memory_bytes - before.memory_bytes) / shards,
            "empty shard: disk writes to create it, bytes": (after.written_bytes - before.written_bytes) / shards,
            "empty shard: CPU µs per second": max(0, busy_cores(cluster) - idle) * 1e6 / shards,
            "PutRecord: CPU µs": load(cluster, generator, "put", messages, "--create")[0],
        }


def publish_ms(node: Node, topic: str) -> float:
    started = time.monotonic()
    post(node, [sns("Publish", TopicArn=topic, Message="x" * 100)])
    return (time.monotonic() - started) * 1000


def measure_topic(subscriptions: int) -> Column:
    column: Column = {}
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        small = create_topic(node, 10, "small")
        empty = settled(cluster)
        topic = create_topic(node, subscriptions)
        subscribed = settled(cluster)
        column["subscribe: CPU s"] = subscribed.cpu_s - empty.cpu_s
        column["subscribe: MiB written"] = (subscribed.written_bytes - empty.written_bytes) / MIB
        column["memory per subscription, bytes"] = (subscribed.memory_bytes - empty.memory_bytes) / subscriptions
        column["peak memory, MiB"] = process_counter(node, "status", "VmHWM") / KIB

        progress(f"{column}; restarting")
        node.kill()
        node.start(TIMEOUT_S)
        column["restart after `kill -9`: CPU s"] = settled(cluster).cpu_s

        if subscriptions <= DELIVERIES_MAX:
            progress("delivering")
            before, started = cpu_s(cluster), time.monotonic()
            publish_ms(node, topic)
            done = f'levada_deliveries_total{{protocol="sms",result="delivered"}} {subscriptions}\n'
            wait_until(lambda: done in (node.text("/metrics") or ""), "the deliveries")
            column["one message to every subscriber: CPU s"] = cpu_s(cluster) - before
            column["one message to every subscriber: elapsed time, s"] = time.monotonic() - started

        progress("publishing")
        large_ms, small_ms = zip(*((publish_ms(node, topic), publish_ms(node, small)) for _ in range(51)), strict=True)
        column["Publish during a fan-out: median, ms"] = statistics.median(large_ms)
        column["the same, to a topic with ten subscriptions"] = statistics.median(small_ms)
    return column


def print_table(title: str, columns: dict[str, Column]) -> None:
    def cell(value: float | None) -> str:
        return "" if value is None else f"{float(f'{round(value, 3):.2g}'):,.10g}"

    print(f"| {title} | {' | '.join(columns)} |\n|---|{'--:|' * len(columns)}")
    for name in next(iter(columns.values())):
        print(f"| {name} | {' | '.join(cell(column.get(name)) for column in columns.values())} |")
    print(flush=True)


def main() -> None:
    tables = ["cluster", "queue", "storage", "topic"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tables", nargs="+", choices=tables, default=tables, help="tables to measure (default: all)")
    parser.add_argument("--nodes", nargs="+", type=int, default=[1, 3, 15], help="cluster sizes")
    parser.add_argument("--messages", type=int, default=20_000, help="messages per workload; the backlog is 50 times as large")
    parser.add_argument("--subscriptions", nargs="+", type=int, default=[10_000, 100_000, 1_000_000], help="topic sizes")
    parser.add_argument("--generator", type=Path, help="path of levada-bench (default: beside the levada binary)")
    options = parser.parse_args()
    generator, messages = options.generator or binary().with_name("levada-bench"), options.messages
    if "cluster" in options.tables:
        print_table("nodes", {str(nodes): measure_cluster(nodes, generator, messages) for nodes in options.nodes})
    if "queue" in options.tables:
        print_table("nodes", {str(nodes): measure_queue(nodes, generator) for nodes in (3, 9)})
    if "storage" in options.tables:
        costs = measure_backlog(generator, 25 * messages) | measure_shards(generator, 50, messages)
        print_table("one replica", {"cost": costs})
    if "topic" in options.tables:
        print_table("subscriptions", {f"{size:,}": measure_topic(size) for size in sorted(options.subscriptions)})


if __name__ == "__main__":
    main()
