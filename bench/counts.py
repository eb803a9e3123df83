#!/usr/bin/env python3
"""What one SendMessage costs a cluster, counted by the kernel: system calls, wake-ups, syncs, allocations, copies.

    cargo build --release --package levada-bench
    LEVADA_BIN=target/release/levada bench/counts.py [NODES]

It needs root, `perf` and `nm`, on Linux for x86_64. Counts are summed over the nodes and divided by the messages. Allocations and
copies are counted in passes of their own: their probes slow the nodes down, which changes how many messages share an entry.
"""

import ctypes
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
from support.nodes import Cluster, binary  # noqa: E402

MESSAGE_BYTES = 1024
MESSAGES = 100_000
PROBED_MESSAGES = 20_000
PROBES = Path("/sys/kernel/tracing/uprobe_events")
KERNEL = {
    "system calls": "raw_syscalls:sys_enter",
    "of them, answers": "syscalls:sys_enter_sendto",
    "of them, writes to other nodes": "syscalls:sys_enter_writev",
    "of them, syncs": "syscalls:sys_enter_fdatasync",
    "of them, futex calls (hand-overs between threads)": "syscalls:sys_enter_futex",
    "context switches": "context-switches",
}


def load(cluster: Cluster, messages: int) -> list[str]:
    """The command that sends so many messages, one to a request, from 64 connections."""
    command = [str(Path(binary()).with_name("levada-bench")), "load", "send", "--create", "--warmup-s", "0", "--seconds", "600"]
    command += ["--bytes", str(MESSAGE_BYTES), "--messages", str(messages)]
    return command + [f"--endpoint={endpoint.removeprefix('http://')}" for endpoint in cluster.endpoints]


def perf(cluster: Cluster, messages: int, *options: str) -> int:
    """Runs perf on the nodes while a load runs, and returns how many messages were sent."""
    pids = ",".join(str(node.pid) for node in cluster.nodes)
    output = subprocess.check_output(["perf", *options, "--pid", pids, "--", *load(cluster, messages)], text=True)
    report = json.loads(output.splitlines()[-1])
    if report["errors"]:
        sys.exit(f"counts: sends failed: {report['first_error']}")
    return int(report["messages"])


def count(cluster: Cluster, messages: int, events: list[str]) -> list[float]:
    """How often each event happens for one message."""
    with tempfile.NamedTemporaryFile("r") as output:
        sent = perf(cluster, messages, "stat", "-x,", "--output", output.name, "--event", ",".join(events))
        return [int(line.split(",")[0]) / sent for line in output if line[0].isdigit()]


def payload_copies(cluster: Cluster, event: str) -> float:
    """Bytes in copies that are large enough to hold a payload, in payloads a message."""
    with tempfile.TemporaryDirectory() as directory:
        data = f"{directory}/perf.data"
        options = ["--event", event, "--filter", f"bytes >= {MESSAGE_BYTES}", "--mmap-pages", "64M"]
        sent = perf(cluster, PROBED_MESSAGES, "record", "--quiet", "--output", data, *options)
        copies = subprocess.check_output(["perf", "script", "--input", data, "--fields", "trace:trace"], text=True)
    return sum(map(int, re.findall(r"bytes=(\d+)", copies))) / MESSAGE_BYTES / sent


@contextmanager
def probe(name: str, place: str) -> Iterator[str]:
    """An event for each time that code at FILE:OFFSET runs."""
    group = f"levada_{os.getpid()}"

    def tell(line: str) -> None:
        # Python's own append mode seeks, which this file refuses.
        with open(os.open(PROBES, os.O_WRONLY | os.O_APPEND), "w") as probes:
            probes.write(line)

    tell(f"p:{group}/{name} {place}")
    try:
        yield f"{group}:{name}"
    finally:
        tell(f"-:{group}/{name}")


def mapped(pid: int, address: int) -> str:
    """FILE:OFFSET of an address in a process."""
    for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
        extent, _, offset, *_, path = line.split()
        begin, end = (int(number, 16) for number in extent.split("-"))
        if begin <= address < end:
            return f"{path}:{address - begin + int(offset, 16):#x}"
    sys.exit(f"counts: nothing is mapped at {address:#x}")


def allocator(pid: int) -> str:
    """Where a node allocates."""
    symbols = subprocess.check_output(["nm", binary()], text=True).splitlines()
    address = next(int(line.split()[0], 16) for line in symbols if line.endswith("__rust_alloc"))
    base = int(Path(f"/proc/{pid}/maps").read_text().split("-")[0], 16)
    return mapped(pid, base + address)


def memmove() -> str:
    """Where the C library copies: it chooses the function by the processor."""
    return mapped(os.getpid(), ctypes.cast(ctypes.CDLL(None).memmove, ctypes.c_void_p).value or 0)


def main() -> None:
    with Cluster(int(sys.argv[1]) if len(sys.argv) > 1 else 3) as cluster:
        counts = dict(zip(KERNEL, count(cluster, MESSAGES, list(KERNEL.values())), strict=True))
        with probe("allocation", allocator(cluster.nodes[0].pid)) as event:
            (counts["allocations"],) = count(cluster, PROBED_MESSAGES, [event])
        with probe("copy", f"{memmove()} bytes=%dx:u64") as event:
            counts["KiB copied in pieces of 1 KiB or more, outside the kernel"] = payload_copies(cluster, event)
    print("| for one message | |\n|---|--:|")
    for name, number in counts.items():
        print(f"| {name} | {number:.2f} |")


if __name__ == "__main__":
    main()
