"""The operator decides when an upgrade is final."""

import json
import os
import tarfile
import time

import pytest
from support import format_6_fixture, released
from support.aws import client, refused
from support.nodes import ROOT, Cluster, Node, binary, free_ports
from support.operate import check, eventually, levada
from support.operate import refused as command_error
from support.workload import Load

SHORT_WINDOW = {"LEVADA_UPGRADE_ROLLBACK_WINDOW_SECS": "1"}
HOLD = {"LEVADA_UPGRADE_HOLD": "true"}
# 512 combinations need format 7.
LARGE_PATTERN = json.dumps({f"f{n}": {"$or": [{"a": [1]}, {"b": [2]}]} for n in range(9)})


def status(node):
    return json.loads(levada("upgrade", "status", "--json", endpoint=node.endpoint).stdout)


def pass_rollback_window(node, timeout_s=60, checks_s=3):
    """The catalog's leader checks once in each window, and at least every 30 seconds."""
    eventually(lambda: status(node)["rollback_window_left_secs"] == 0 or status(node)["state"] == "final", timeout_s, interval_s=1)
    time.sleep(checks_s)


def put_large_rule(node):
    client("events", node.endpoint).put_rule(Name="large", EventPattern=LARGE_PATTERN)


@pytest.fixture
def node(tmp_path):
    """A stopped node with a data directory of the last release."""
    node = Node(tmp_path / "n1", free_ports(1)[0])
    with tarfile.open(ROOT / "tests/fixtures/partition-format-6/data.tar.xz") as archive:
        archive.extractall(node.directory, filter="data")
    yield node
    node.kill()


def test_the_setting_holds_the_format_until_the_operator_finalizes(node):
    node.environment |= HOLD | SHORT_WINDOW
    pass_rollback_window(node.start())
    assert (status(node)["state"], status(node)["format"]) == ("held", 6)
    assert "run `levada upgrade finalize`" in levada("doctor", endpoint=node.endpoint, check=False).stdout
    with refused("ValidationException", "after the upgrade is finalized"):
        put_large_rule(node)

    for _ in range(2):
        assert "is final" in levada("upgrade", "finalize", endpoint=node.endpoint).stdout
    put_large_rule(node)
    assert "finalize" not in levada("doctor", endpoint=node.endpoint, check=False).stdout
    format_6_fixture.check(node)


def test_a_stored_hold_survives_a_restart_and_can_be_cancelled(node):
    assert status(node.start())["state"] == "rollback_window"
    assert "is held at data format 6" in levada("upgrade", "hold", endpoint=node.endpoint).stdout
    node.kill()
    node.environment |= SHORT_WINDOW
    pass_rollback_window(node.start())
    assert status(node)["state"] == "held"

    levada("upgrade", "hold", "--cancel", endpoint=node.endpoint)
    eventually(lambda: status(node)["state"] == "final")
    assert status(node)["format"] > 6
    # A hold of the new format applies to the next upgrade.
    assert "only by `levada upgrade finalize`" in levada("upgrade", "hold", endpoint=node.endpoint).stdout


@pytest.mark.parametrize("released_binary", [released.LAST], indirect=True)
def test_a_held_upgrade_rolls_back_after_the_window_and_loses_nothing(released_binary):
    """With LEVADA_TEST_FULL_WINDOW, it waits for the default window of one hour."""
    is_full = bool(os.environ.get("LEVADA_TEST_FULL_WINDOW"))
    cluster = Cluster(3)
    first, second, third = cluster.nodes
    for node in cluster.nodes:
        node.binary = released_binary
        node.environment |= {} if is_full else SHORT_WINDOW
    third.environment |= HOLD

    def roll(path, nodes):
        for node in nodes:
            node.upgrade(path)
            cluster.wait_whole()
            sent = load.fifo.sent
            eventually(lambda sent=sent: load.fifo.sent > sent + 5)

    with cluster, Load(cluster.endpoints, "hold", think_s=1 if is_full else 0.2, workers=2, stream=True, topics=True) as load:
        roll(binary(), [first])
        assert status(first)["state"] == "in_progress"
        assert "upgrade every node first" in command_error("upgrade", "finalize", endpoint=first.endpoint)
        assert "a node that has been upgraded" in command_error("upgrade", "hold", endpoint=second.endpoint)
        roll(binary(), [second, third])
        pass_rollback_window(first, *((4_500, 70) if is_full else ()))
        assert (status(second)["state"], status(second)["format"]) == ("held", 6)

        roll(released_binary, cluster.nodes)

        # This time the command holds the format, and nodes of the release replicate the hold.
        del third.environment["LEVADA_UPGRADE_HOLD"]
        for node in cluster.nodes:
            node.environment |= SHORT_WINDOW
        roll(binary(), [first])
        levada("upgrade", "hold", endpoint=first.endpoint)
        roll(binary(), [second, third])
        pass_rollback_window(first)
        assert status(third)["state"] == "held"
        third.kill()
        assert "is not responding" in command_error("upgrade", "finalize", endpoint=first.endpoint)
        third.start()
        cluster.wait_whole()
        levada("upgrade", "finalize", endpoint=second.endpoint)
        eventually(lambda: all(status(node)["state"] == "final" for node in cluster.nodes))
        put_large_rule(first)
        roll(binary(), [first])
        check(load, cluster)
