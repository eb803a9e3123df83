"""Enforces a memory limit on nodes: with a cgroup each, or else with the setting and a watchdog."""

import contextlib
import os
import threading
from collections.abc import Iterator
from pathlib import Path

from support.limited import status_bytes
from support.nodes import Node

CGROUPS = Path("/sys/fs/cgroup")
WATCH_INTERVAL_S = 0.05


def create_cgroup(name: str, limit_bytes: int) -> Path | None:
    """Creates a child of this process's memory cgroup. Returns None where that is not permitted."""
    lines = [
        line.split(":", 2)
        for line in Path("/proc/self/cgroup").read_text().splitlines()
    ]
    own = {controllers: path.lstrip("/") for _, controllers, path in lines}
    if "memory" in own:
        path, setting = (
            CGROUPS / "memory" / own["memory"] / name,
            "memory.limit_in_bytes",
        )
    else:
        path, setting = CGROUPS / own.get("", "") / name, "memory.max"
    try:
        path.mkdir()
        with (path / setting).open("r+") as file:
            file.write(str(limit_bytes))
    except OSError:
        with contextlib.suppress(OSError):
            path.rmdir()
        return None
    return path


@contextlib.contextmanager
def memory_limit(nodes: list[Node], limit_bytes: int) -> Iterator[dict[int, int]]:
    """Kills a node that exceeds the limit. Yields the peak resident size by node number. Enter it before the nodes start."""
    peaks, stop = {node.number: 0 for node in nodes}, threading.Event()
    cgroups = {
        node: create_cgroup(f"levada-{os.getpid()}-{node.http_port}", limit_bytes)
        for node in nodes
    }
    for node, cgroup in cgroups.items():
        if cgroup:
            node.wrap = [
                "sh",
                "-c",
                'echo $$ > "$0" && exec "$@"',
                str(cgroup / "cgroup.procs"),
            ]
        else:
            node.environment["LEVADA_MEMORY_LIMIT"] = str(limit_bytes)

    def watch() -> None:
        while not stop.wait(WATCH_INTERVAL_S):
            for node, cgroup in cgroups.items():
                # The node may not be running.
                with contextlib.suppress(OSError, TypeError):
                    peaks[node.number] = max(
                        peaks[node.number], status_bytes(node, "VmHWM")
                    )
                    if not cgroup and peaks[node.number] > limit_bytes:
                        node.kill()

    watchdog = threading.Thread(target=watch)
    watchdog.start()
    try:
        yield peaks
    finally:
        stop.set()
        watchdog.join()
        for node, cgroup in cgroups.items():
            node.kill()
            if cgroup:
                cgroup.rmdir()
