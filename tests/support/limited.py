"""A node with limited memory, for requests that are small but expand."""

import re
import resource
from contextlib import contextmanager
from pathlib import Path

from support.nodes import Cluster

# The limit of the Helm chart.
CHART_MEMORY_BYTES = 2 << 30
CHART_LIMIT = {"LEVADA_MEMORY_LIMIT": str(CHART_MEMORY_BYTES)}
GROWTH_BYTES_MAX = 1536 << 20
# By default jemalloc keeps freed pages for ten seconds, so the peak would depend on how fast the requests arrive.
# The quick build uses glibc's allocator, which retains large freed blocks unless its mmap threshold is fixed.
RELEASE_FREED_MEMORY = {"_RJEM_MALLOC_CONF": "dirty_decay_ms:0,muzzy_decay_ms:0", "MALLOC_MMAP_THRESHOLD_": "131072"}


def status_bytes(node, name):
    return int(re.search(rf"{name}:\s+(\d+) kB", Path(f"/proc/{node.pid}/status").read_text())[1]) << 10


@contextmanager
def limited_node(peak_mib, growth_bytes_max=GROWTH_BYTES_MAX):
    """Fails if the node's peak resident memory grows by more than `peak_mib`. Far above that the node aborts, which protects the machine."""
    cluster = Cluster(1)
    [node] = cluster.nodes
    node.environment |= RELEASE_FREED_MEMORY | CHART_LIMIT
    with cluster:
        limit = status_bytes(node, "VmData") + growth_bytes_max
        resource.prlimit(node.pid, resource.RLIMIT_DATA, (limit, limit))
        before = status_bytes(node, "VmHWM")
        yield node
        assert node.alive(), node.log_tail()
        growth_mib = (status_bytes(node, "VmHWM") - before) >> 20
        print(f"peak memory grew by {growth_mib} of {peak_mib} MiB")
        assert growth_mib <= peak_mib, f"the node's memory grew by {growth_mib} MiB"
