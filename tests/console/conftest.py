"""A browser, and nodes with failing queues, topics and functions.

Each test file gets its own nodes, because the overview and the lists show the resources of every test that has used a node.
"""

import pytest
from support.browser import Visitor, launched
from support.guarded import guarded_cluster
from support.nodes import Node, free_ports
from support.shop import create as create_shop
from support.troubles import cause

CHANGES = "[console]\nchanges = true\n"


@pytest.fixture(scope="session")
def browser():
    """Chromium."""
    with launched() as browser:
        yield browser


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """A node on which people may change something."""
    (port,) = free_ports(1)
    node = Node(tmp_path_factory.mktemp("node"), port, extra_config=CHANGES).start()
    yield node
    node.stop()


@pytest.fixture(scope="module")
def troubled(node):
    """The same with what goes wrong."""
    cause(node.endpoint)
    return node


@pytest.fixture
def visit(browser):
    """Opens windows; at the end nothing may have been wrong in any of them."""
    visitors = []

    def open_one(node, **options):
        visitors.append(Visitor(browser, node.endpoint, **options))
        return visitors[-1]

    yield open_one
    for visitor in visitors:
        visitor.leave()


@pytest.fixture(scope="module")
def shop():
    """A node that enforces authentication, with an application that fails at several stages."""
    cluster = guarded_cluster(LEVADA_CONSOLE_CHANGES="true")
    node = cluster.nodes[0]
    node.environment["LEVADA_AUDIT_FILE"] = str(node.directory / "audit")
    with cluster:
        create_shop(node)
        yield node
