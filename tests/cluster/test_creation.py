"""A new, reachable cluster without an auth setting never accepts an unsigned request."""

import http.client
import json
import os
import subprocess
import time
from contextlib import ExitStack, closing

import pytest
from support.aws import sqs_client
from support.nodes import Cluster, Node, Patience, free_ports
from support.operate import eventually, levada


def reachable(node):
    node.environment["LEVADA_HTTP_LISTEN"] = f"0.0.0.0:{node.http_port}"
    return node


def unsigned_status(node):
    """The HTTP status of an unsigned CreateQueue, or None without a response."""
    headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": "AmazonSQS.CreateQueue"}
    with closing(http.client.HTTPConnection(node.host, node.http_port, timeout=1)) as connection:
        try:
            connection.request("POST", "/", json.dumps({"QueueName": "intruder"}), headers)
            return connection.getresponse().status
        except OSError:
            return None


def assert_enforces(nodes):
    """Sends unsigned requests from the start until every node rejects them."""
    patience = Patience(120)
    while (statuses := {unsigned_status(node) for node in nodes}) != {403}:
        assert statuses <= {None, 403, 503} and not patience.is_over(), (statuses, [node.log_tail() for node in nodes])
        time.sleep(0.01)
    for node in nodes:
        node.wait_ready()
        stored = levada("auth", "mode", endpoint=node.endpoint, environment={"LEVADA_DATA_DIR": str(node.data_dir)})
        assert stored.stdout == "enforce\n"


def founder_of(cluster):
    return min(cluster.nodes, key=lambda node: node.peer_port)


@pytest.mark.parametrize("count", [3, pytest.param(100, marks=pytest.mark.slow)])
def test_new_clusters_on_a_busy_machine_enforce(count):
    with ExitStack() as cleanup:
        for _ in os.sched_getaffinity(0):
            spinner = cleanup.enter_context(subprocess.Popen(["timeout", "1800", "sh", "-c", "while :; do :; done"]))
            cleanup.callback(spinner.terminate)
        for _ in range(count):
            with closing(Cluster(3)) as cluster:
                assert_enforces([reachable(node).launch() for node in cluster.nodes])


@pytest.mark.parametrize("delay_s", [0, 0.1, 0.3, 0.6])
def test_killing_the_founder_does_not_weaken_the_mode(delay_s):
    with closing(Cluster(3)) as cluster:
        for node in cluster.nodes:
            reachable(node).launch()
        founder = founder_of(cluster)
        eventually(lambda: "created a cluster" in founder.log_text())
        time.sleep(delay_s)
        founder.kill()
        assert {unsigned_status(node) for node in cluster.nodes} <= {None, 403, 503}
        founder.launch()
        assert_enforces(cluster.nodes)


def test_doctor_passes_as_soon_as_a_new_cluster_is_ready():
    with Cluster(3) as cluster:
        levada("doctor", endpoint=founder_of(cluster).endpoint)


def test_resources_created_at_startup_do_not_weaken_the_mode():
    with closing(Cluster(3, extra_config='[audit]\nstream = "audit"\n[[queues]]\nname = "orders"\n')) as cluster:
        assert_enforces([reachable(node).launch() for node in cluster.nodes])


def test_declared_queues_exist_when_a_node_is_ready():
    config = "".join(f'[[queues]]\nname = "q{number}"\n' for number in range(200))
    with closing(Cluster(3, extra_config=config)) as cluster:
        for node in cluster.nodes:
            node.launch()
        for node in cluster.nodes:
            node.wait_ready()
            assert len(sqs_client(node.endpoint).list_queues()["QueueUrls"]) == 200
        cluster.nodes[0].stop()
        cluster.nodes[0].start()


def test_rejoined_restored_and_recovered_nodes_enforce(tmp_path):
    with closing(Cluster(3)) as cluster:
        assert_enforces([reachable(node).launch() for node in cluster.nodes])
        # The stored mode must also override a weaker setting.
        weak = {"LEVADA_AUTH": "open"}
        node = founder_of(cluster)
        node.kill()
        node.wipe()
        node.environment |= weak
        assert_enforces([node.launch()])

        levada("backup", tmp_path / "backup", "--allow-plaintext-secrets", endpoint=node.endpoint, environment={"LEVADA_DATA_DIR": str(node.data_dir)})
        for member in cluster.nodes:
            member.kill()
        for command, source in (("restore", tmp_path / "backup"), ("recover", node.data_dir)):
            copy = Node(tmp_path / command, free_ports(1)[0], environment=weak)
            cluster.spares.append(copy)
            levada(command, source, "--data", copy.data_dir)
            assert_enforces([copy.launch()])
