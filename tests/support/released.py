"""Fixtures for upgrade tests, loaded by `pytest.ini`: the binary of a release, and a node that runs it."""

import os
import subprocess
from pathlib import Path

import pytest

from support.network import online
from support.nodes import ROOT, Cluster

EXIT_NO_COMMIT = 3
# 0.4.0, the only release that can share a cluster with this version, or follow it in a rollback.
LAST = "d6176aeb"
# Earlier releases by their partition format. They write the data for migration tests.
FORMAT_6, FORMAT_5, FORMAT_3 = "17fd6d00", "08eb3476", "644335f6"


def build(commit):
    """The binary of a release, from `scripts/build-released`."""
    with online():
        result = subprocess.run([ROOT / "scripts/build-released", commit], capture_output=True, text=True)
    if result.returncode == EXIT_NO_COMMIT:
        pytest.skip(result.stderr.strip())
    assert result.returncode == 0, result.stderr
    return Path(result.stdout.strip())


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Building a release takes minutes, so only the full suite does it."""
    for item in items:
        if {"released_binary", "last_binary"} & set(item.fixturenames):
            item.add_marker(pytest.mark.slow)


@pytest.fixture(scope="session")
def last_binary():
    """LEVADA_BIN_OLD, or else the last release."""
    path = os.environ.get("LEVADA_BIN_OLD")
    return Path(path).resolve() if path else build(LAST)


@pytest.fixture(scope="session")
def released_binary(request):
    """The release that is given as an indirect parameter, or else FORMAT_3."""
    return build(getattr(request, "param", FORMAT_3))


def migrate(cluster):
    """Restarts a cluster of an earlier release on the binary under test. The two cannot run together."""
    for node in cluster.nodes:
        assert node.stop(), node.log_tail()
        node.binary = None
    cluster.start()


@pytest.fixture
def released_node(released_binary):
    """A running node of `released_binary`. `upgrade()` restarts it on the binary under test."""
    cluster = Cluster(1)
    [node] = cluster.nodes
    node.binary = released_binary
    with cluster:
        yield node
