"""Two of five nodes are down: the partitions that still have a majority keep working."""

import contextlib

import pytest
from support.backups import small_cluster
from support.operate import eventually, levada, name
from support.sqs import Client

CHART_PROBE = "/health/ready?then=serving"


@pytest.mark.parametrize("survivor", ["leader", "follower"])
def test_a_partition_without_a_majority_is_avoided_and_reported(survivor):
    with small_cluster(5, {"LEVADA_PARTITIONS": "10"}) as cluster:
        levada("cluster", "wait", endpoint=cluster.endpoints[0])
        assert len(cluster.nodes[0].document("/_levada/status")["partitions"][1]["set"]) == 3
        nodes = {name(node): node for node in cluster.nodes}
        eventually(lambda: all(node.status(CHART_PROBE) == 200 for node in cluster.nodes))
        with contextlib.closing(Client(cluster.endpoints[0])) as client:
            urls = [client.call("CreateQueue", QueueName=f"q{n}")["QueueUrl"] for n in range(10)]
        partitions = cluster.nodes[0].document("/_levada/status")["partitions"]
        partition = partitions[1]
        replicas = sorted(partition["set"], key=lambda node: node == partition["leader"])
        for node in replicas[:2] if survivor == "leader" else replicas[1:]:
            nodes.pop(node).kill()

        # Until a node knows that a partition is unavailable, it can send to it, and such a send is not retried elsewhere.
        lost = [p["partition"] for p in partitions if len(set(p["set"]) & nodes.keys()) < 2]
        assert 1 in lost
        for node in nodes.values():
            eventually(
                lambda node=node: all(f'levada_partition_has_leader{{partition="{p}"}} 0' in node.text("/metrics") for p in lost),
                30,
                lambda node=node: (name(node), lost, node.document("/_levada/status")["partitions"]),
            )
        for node in nodes.values():
            eventually(lambda node=node: node.status("/health/serving") == node.status(CHART_PROBE) == 200)
            with contextlib.closing(Client(node.endpoint)) as client:
                for url in urls * 3:
                    client.call("SendMessage", QueueUrl=url, MessageBody="x")
        first, *others = nodes.values()
        report = levada("doctor", endpoint=first.endpoint, check=False).stdout
        assert "partitions have a leader" not in report
        assert survivor != "leader" or "their leader has no majority" in report

        # A rollout must not continue with the next pod.
        first.kill()
        first.launch().wait_for("/health/serving")
        assert first.status(CHART_PROBE) == 503
        for node in others:
            node.kill()
        eventually(lambda: first.status("/health/serving") == 503)
