"""Observes automatic repair through the Raft state that live nodes report."""

import time

from support.nodes import Node, Patience

REPLICAS = 3
POLL_S = 0.1


def unrepaired(live: list[Node]) -> str | None:
    """Describes a data partition that does not have exactly three voters, all of them on these nodes."""
    statuses = [node.document("/_levada/status") for node in live]
    if not all(status and status.get("node") for status in statuses):
        return "a node does not respond"
    ids = {status["node"] for status in statuses}
    led = {p["partition"]: p for status in statuses for p in status["partitions"] if p["leader"] == status["node"]}
    for number in range(1, len(statuses[0]["partitions"])):
        if number not in led:
            return f"partition {number} has no leader"
        voters, replica_set = set(led[number]["voters"] or ()), set(led[number]["set"])
        if len(voters) != REPLICAS or not voters <= ids or voters != replica_set:
            return f"partition {number} has voters {voters} and replica set {replica_set}; live nodes: {ids}"
    return None


def wait_repaired(live: list[Node], timeout_s: float = 180) -> None:
    """Waits until every data partition is fully replicated on these nodes."""
    patience = Patience(timeout_s)
    while reason := unrepaired(live):
        assert not patience.is_over(), f"not repaired in {timeout_s} s: {reason}"
        time.sleep(POLL_S)


def wait_for_target(live: list[Node], timeout_s: float = 180) -> Node | None:
    """Returns a node that is receiving a replica, or None if the repair finished first."""
    patience = Patience(timeout_s)
    while reason := unrepaired(live):
        for node in live:
            status = node.document("/_levada/status") or {}
            for partition in status.get("partitions", ()):
                if status["node"] in partition["set"] and status["node"] not in (partition["voters"] or ()):
                    return node
        assert not patience.is_over(), f"no repair started in {timeout_s} s: {reason}"
        time.sleep(POLL_S)
    return None
