"""Moves a test between network namespaces."""

import ctypes
import os
from contextlib import contextmanager

CLONE_NEWNET = 0x40000000


@contextmanager
def in_network(namespace=None):
    """Moves this thread, and what it starts, into a network namespace, by default a new one. Yields the previous namespace."""
    libc = ctypes.CDLL(None, use_errno=True)

    def enter(file):
        if libc.setns(file.fileno(), CLONE_NEWNET) if file else libc.unshare(CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "failed to change the network namespace")

    with open("/proc/thread-self/ns/net") as previous:
        enter(namespace)
        try:
            yield previous
        finally:
            enter(previous)


@contextmanager
def online():
    """Leaves the namespace of `scripts/offline --downloads`, if any. Use it only to download."""
    if path := os.environ.get("LEVADA_TEST_HOST_NETWORK"):
        with open(path) as host, in_network(host):
            yield
    else:
        yield
