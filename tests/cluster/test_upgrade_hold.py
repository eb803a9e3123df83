"""Upgrade holds, and the migration of data that is older than the last release."""

import json
import tarfile

import pytest
from support import format_6_fixture
from support.nodes import ROOT, Node, free_ports
from support.operate import eventually, levada

HOLD = {"LEVADA_UPGRADE_HOLD": "true"}


def status(node):
    return json.loads(levada("upgrade", "status", "--json", endpoint=node.endpoint).stdout)


@pytest.fixture
def node(tmp_path):
    """A stopped node with a data directory of 0.3.0."""
    node = Node(tmp_path / "n1", free_ports(1)[0])
    with tarfile.open(ROOT / "tests/fixtures/partition-format-6/data.tar.xz") as archive:
        archive.extractall(node.directory, filter="data")
    yield node
    node.kill()


def test_old_data_is_migrated_before_the_node_serves_unless_the_setting_holds_it(node):
    node.environment |= HOLD
    node.launch()
    reason = "upgrade.hold prevents the migration from data format 6 to 8"
    eventually(lambda: reason in (node.text("/health/ready") or "") and reason in node.log_text(), said=node.log_text)
    assert node.status("/health/serving") == 503
    node.kill()

    del node.environment["LEVADA_UPGRADE_HOLD"]
    assert (status(node.start())["state"], status(node)["format"]) == ("rollback_window", 8)
    node.kill()
    node.environment |= HOLD
    format_6_fixture.check(node.start())


def test_a_stored_hold_survives_a_restart_and_can_be_cancelled(node):
    def is_held():
        return status(node)["state"] == "held"

    levada("upgrade", "hold", endpoint=node.start().endpoint)
    node.kill()
    node.start()
    assert is_held()
    levada("upgrade", "hold", "--cancel", endpoint=node.endpoint)
    assert not is_held()


def test_the_last_release_reads_data_that_was_migrated_from_its_held_upgrade(node, last_binary):
    node.binary = last_binary
    assert "is held at data format 6" in levada("upgrade", "hold", endpoint=node.start().endpoint).stdout
    assert status(node.upgrade())["format"] == 8
    format_6_fixture.check(node.upgrade(last_binary))
