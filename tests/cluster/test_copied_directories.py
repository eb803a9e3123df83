"""A copy of a data directory cannot join its cluster, and the procedures of docs/operations/moving-and-copying.md."""

import shutil

import pytest
from support import walk
from support.incidents import SECURED, Queues, secure, wait_for_doctor, wait_for_log
from support.nodes import Cluster, Node, free_ports
from support.operate import address, levada, name, refused, spare_node
from support.volumes import snapshot


@pytest.fixture(scope="module", params=SECURED, ids=lambda secured: "secured" if secured else "plain")
def original(request, tmp_path_factory):
    cluster = Cluster(3)
    if request.param:
        secure(cluster.nodes, tmp_path_factory.mktemp("certs"))
    with cluster:
        queues = Queues(cluster.nodes[0])
        queues.send(cluster.nodes[0], 2)
        yield cluster, queues


def exit_message(node):
    assert node.launch().ends_within(60) and node.process.returncode == 1, node.log_tail()
    return node.log_text().splitlines()[-1]


def twin_of(node, cluster):
    """A copy with the same member address, which listens elsewhere, like a cloned virtual machine."""
    http_port, peer_port = free_ports(2)
    environment = node.environment | {"LEVADA_PEERS_ADDRESS": address(node)}
    twin = Node(cluster.directory / f"twin-{http_port}", http_port, peer_port, list(map(address, cluster.nodes)), 9, environment=environment)
    cluster.spares.append(twin)
    snapshot(node, twin.data_dir)
    return twin


def set_members(nodes, peer_ports):
    for node, port in zip(nodes, peer_ports, strict=True):
        node.peer_port = port
    for node in nodes:
        node.environment |= {"LEVADA_PEERS_LISTEN": address(node), "LEVADA_PEERS_MEMBERS": ",".join(map(address, nodes))}


@pytest.mark.parametrize(("count", "reason"), [(3, "is configured as 127.0.0.1"), (1, "has no [peers] settings")])
def test_a_copy_at_another_address_does_not_start(original, count, reason):
    cluster, queues = original
    copies = Cluster(count)
    try:
        for node, copy in zip(cluster.nodes, copies.nodes, strict=False):
            copy.environment |= {key: value for key, value in node.environment.items() if count > 1 or "PEERS" not in key}
            snapshot(node, copy.data_dir)
            message = exit_message(copy)
            assert f"belongs to the cluster member at {address(node)}" in message and reason in message
            assert "levada cluster readdress" in message and "levada recover" in message
    finally:
        copies.close()
    queues.assert_complete(cluster.nodes[0])


def test_a_twin_of_a_running_node_does_not_start(original):
    cluster, queues = original
    node = cluster.nodes[0]
    member = name(node)
    assert f"{member} is already running at {address(node)}" in exit_message(twin_of(node, cluster))
    assert name(node) == member
    queues.assert_complete(node)


def test_a_twin_of_a_stopped_node_is_rejected_and_the_original_returns(original):
    cluster, queues = original
    node = cluster.nodes[0]
    member = name(node)
    node.stop()
    twin = twin_of(node, cluster).launch()
    wait_for_log(twin, "has not reached this process at its member address")
    twin.wait_for("/health/live")
    node.start()
    wait_for_log(cluster.nodes[1], "rejected a second process with a member's ID")
    assert twin.status("/health/serving") == 503 and name(node) == member
    twin.kill()
    queues.assert_complete(node)
    wait_for_doctor(node, 0)


def test_a_node_whose_address_is_spelled_differently_still_starts(original):
    cluster, queues = original
    node = cluster.nodes[2]
    before, members = dict(node.environment), [f"localhost:{each.peer_port}" for each in cluster.nodes]
    node.stop()
    node.environment |= {"LEVADA_PEERS_MEMBERS": ",".join(members), "LEVADA_PEERS_ADDRESS": members[2]}
    node.start()
    node.environment = before
    queues.assert_complete(node)


def test_a_single_node_can_change_its_address_and_then_grow():
    with Cluster(1) as cluster:
        [node] = cluster.nodes
        queues = Queues(node, 2)
        queues.send(node)
        for _ in range(2):
            node.stop()
            set_members([node], free_ports(1))
            node.start()
        second = spare_node(cluster)
        levada("cluster", "add", address(second), endpoint=node.endpoint)
        queues.assert_complete(second.start())


@pytest.mark.parametrize("secured", SECURED)
def test_a_readdressed_cluster_replaces_a_node_that_was_lost_in_the_move(secured, tmp_path):
    cluster = Cluster(3)
    if secured:
        secure(cluster.nodes, tmp_path / "certs")
    with cluster:
        first, second, lost = cluster.nodes
        queues = Queues(first)
        queues.send(first)
        old = list(map(address, cluster.nodes))
        assert "in use" in refused("cluster", "readdress", "--data", first.data_dir, f"{old[0]}=127.0.0.1:1")
        for node in cluster.nodes:
            node.kill()
        set_members(cluster.nodes, free_ports(3))
        changes = [f"{was}={address(node)}" for was, node in zip(old, cluster.nodes, strict=True)]
        for node in (first, second):
            levada("cluster", "readdress", "--data", node.data_dir, *changes)
        shutil.rmtree(lost.data_dir)
        cluster.start()
        first.kill()
        queues.send(lost)
        first.start()
        queues.assert_complete(first)
        wait_for_doctor(lost, 0)
        assert {member["peer_address"] for member in lost.document("/_levada/status")["members"]} == set(map(address, cluster.nodes))


def test_the_documented_procedures(tmp_path):
    steps = [
        "scripts/cluster up",
        walk.sqs(4566, "CreateQueue&QueueName=orders"),
        walk.sqs(4566, "SendMessage&MessageBody=original"),
        *walk.blocks("docs/operations/moving-and-copying.md"),
        walk.sqs(4569, "ReceiveMessage&WaitTimeSeconds=20"),
        walk.sqs(4569, "PurgeQueue"),
        walk.sqs(4566, "ReceiveMessage&WaitTimeSeconds=20"),
    ]
    output = walk.walk(steps, tmp_path, 11_600)
    assert output.count("<Body>original</Body>") == 2 and "service workers are paused" in output
