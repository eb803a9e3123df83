"""A node returns with a data directory that has lost writes."""

import os
import shutil

import pytest
from support import log_files
from support.aws import sqs_client
from support.incidents import (
    KEY,
    SECURED,
    Queues,
    metric,
    secure,
    wait_for_doctor,
    wait_for_log,
    wait_until_remembered,
)
from support.nodes import Cluster
from support.operate import eventually, levada, name
from support.volumes import revert, snapshot

LOST_WRITES = "has lost writes that it had confirmed"
FENCED = "restarting to replace this node's data"


@pytest.fixture(params=SECURED, ids=lambda secured: "secured" if secured else "plain")
def cluster(request, tmp_path):
    cluster = Cluster(3)
    if request.param:
        secure(cluster.nodes, tmp_path / "certs")
    with cluster:
        yield cluster


def kill(*nodes):
    for node in nodes:
        node.pause()
    for node in nodes:
        node.kill()


def recovered(cluster, *directories):
    """A one-node cluster from these directories, with its workers paused."""
    key, new = {k: v for k, v in cluster.nodes[0].environment.items() if k in KEY}, Cluster(1)
    new.nodes[0].environment |= key | {"LEVADA_PAUSE_WORKERS": "true"}
    levada("recover", *directories, "--data", new.nodes[0].data_dir, environment=key)
    return new


def assert_rejoins(cluster, node, queues):
    """The node replaces its data and says why. Afterwards, another node can fail."""
    warnings = node.log_text().count(LOST_WRITES)
    node.start()
    cluster.wait_whole()
    assert node.log_text().count(LOST_WRITES) > warnings
    other = next(each for each in cluster.nodes if each is not node)
    wait_for_doctor(other, 0)
    other.kill()
    queues.send(node)
    queues.assert_complete(node)
    other.start()


def test_a_node_rejoins_each_time_that_it_returns_from_a_snapshot(cluster, tmp_path):
    node, second, _ = cluster.nodes
    queues = Queues(second)
    old = snapshot(node, tmp_path / "snapshot")
    # The second time, the snapshot belongs to a member that has been replaced.
    for _ in range(2):
        queues.send(second, 2)
        node.kill()
        revert(node, old)
        assert_rejoins(cluster, node, queues)


@pytest.mark.parametrize("damage", ["flipped bit", "truncation"])
def test_a_node_rejoins_after_it_has_lost_the_end_of_its_log(cluster, damage):
    node, second, third = cluster.nodes
    queues = Queues(second)
    queues.send(second, 2)
    # With one peer down, every acknowledged write is on this node.
    third.kill()
    queues.send(second)
    node.kill()
    third.launch()
    second.wait_ready()
    path, end = log_files.newest(node)
    # Without this record, only the peers can detect the loss.
    (node.data_dir / "log/append.synced").unlink()
    if damage == "truncation":
        os.truncate(path, end * 2 // 3)
    else:
        with open(path, "r+b") as file:
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, end - 1)[0] ^ 1]), end - 1)
    node.start()
    cluster.wait_whole()
    # If no peer has heard of the last write, losing it is an ordinary crash.
    assert damage == "flipped bit" or LOST_WRITES in node.log_text()
    wait_for_doctor(second, 0)
    third.kill()
    queues.send(node)
    queues.assert_complete(node)


def test_a_reverted_node_does_not_form_a_majority_with_a_lagging_one(cluster, tmp_path):
    node, current, lagging = cluster.nodes
    queues = Queues(current)
    old = snapshot(node, tmp_path / "snapshot")
    wait_until_remembered(node, [lagging])
    lagging.kill()
    queues.send(current, 5)
    kill(node, current)
    revert(node, old)
    lagging.launch()
    node.launch()
    eventually(lambda: LOST_WRITES in (node.text("/health/ready") or ""), said=node.log_tail)
    assert lagging.status("/health/serving") != 200
    # The node stays out even if the peer that knew is down.
    kill(node, lagging)
    node.launch()
    eventually(lambda: "levada recover" in (node.text("/health/ready") or ""), said=node.log_tail)
    cluster.start()
    queues.assert_complete(node)
    wait_for_doctor(lagging, 0)


def test_a_loss_that_no_running_node_could_know_is_reported_and_recoverable(cluster, tmp_path):
    node, current, lagging = cluster.nodes
    queues = Queues(current)
    lagging.kill()
    queues.send(current)
    old = snapshot(node, tmp_path / "snapshot")
    queues.send(current, 5)
    kill(node, current)
    revert(node, old)
    lagging.launch()
    node.start()
    assert queues.counts(node) == [1] * len(queues.urls)

    current.start()
    cluster.wait_whole()
    aside = current.data_dir / "damaged-1"
    wait_for_doctor(lagging, 1, f"Run `levada recover {aside} --data")
    eventually(lambda: metric(lagging, "levada_member_diverged_directories") == 1)
    with recovered(cluster, aside) as new:
        queues.assert_complete(new.nodes[0])
    shutil.move(aside, tmp_path)
    wait_for_doctor(lagging, 0)


def terms(node):
    return [partition["term"] for partition in node.document("/_levada/status")["partitions"]]


def elect_again(first, second):
    """Raises the term of every partition, if the third node is not running."""
    kill(first, second)
    first.launch()
    second.start()
    first.wait_ready()


def lose_writes_during_a_pause(cluster, directory, elections):
    """Leaves the second node paused. Returns the queues, and that node's terms."""
    node, current, lagging = cluster.nodes
    queues = Queues(current)
    lagging.kill()
    queues.send(current)
    old = snapshot(node, directory / "snapshot")
    for _ in range(elections):
        elect_again(node, current)
    queues.send(current, 5)
    paused_terms = terms(current)
    current.pause()
    node.kill()
    revert(node, old)
    lagging.launch()
    node.start()
    lagging.wait_ready()
    return queues, paused_terms


def test_a_node_that_was_paused_during_the_loss_reports_it_too(cluster, tmp_path):
    node, current, lagging = cluster.nodes
    _, paused_terms = lose_writes_during_a_pause(cluster, tmp_path, elections=0)
    # On a slow machine, the snapshot itself causes elections. The next test covers that case.
    while any(term <= paused for term, paused in zip(terms(node), paused_terms, strict=True)):
        elect_again(node, lagging)
    current.resume()
    wait_for_log(current, FENCED)
    current.wait_ready()
    wait_for_doctor(lagging, 1, "has lost acknowledged writes")


@pytest.mark.slow
def test_the_cluster_continues_if_the_paused_node_has_a_higher_term(cluster, tmp_path):
    node, current, lagging = cluster.nodes
    queues, paused_terms = lose_writes_during_a_pause(cluster, tmp_path, elections=3)
    assert any(term < paused for term, paused in zip(terms(node), paused_terms, strict=True))
    sqs_client(lagging.endpoint).create_queue(QueueName="later")
    ids = name(node), name(lagging)
    current.resume()
    wait_for_log(current, FENCED)
    current.wait_ready()
    cluster.wait_whole()
    assert (name(node), name(lagging)) == ids
    assert sqs_client(current.endpoint).get_queue_url(QueueName="later")
    wait_for_doctor(lagging, 1, "has lost acknowledged writes")
    with recovered(cluster, current.data_dir / "damaged-1") as new:
        queues.assert_complete(new.nodes[0])


@pytest.mark.parametrize("size", [3, pytest.param(5, marks=pytest.mark.slow)])
def test_doctor_names_the_recovery_if_two_replicas_of_a_partition_are_reverted(size, tmp_path):
    with Cluster(size) as cluster:
        first, second, *others = cluster.nodes
        queues = Queues(first)
        snapshots = [(node, snapshot(node, tmp_path / f"snapshot-{node.number}")) for node in (first, second)]
        queues.send(first, 3)
        for node in (first, second):
            wait_until_remembered(node, others)
        kill(first, second)
        for node, old in snapshots:
            revert(node, old)
            node.launch()
        for node in (first, second):
            eventually(lambda node=node: "levada recover" in (node.text("/health/ready") or ""), said=cluster.logs)
        assert "cluster replace" not in wait_for_doctor(others[0], 1, "run `levada recover`")
        assert all(node.stop() for node in cluster.nodes)
        with recovered(cluster, *(node.data_dir for node in cluster.nodes)) as new:
            queues.assert_complete(new.nodes[0])


def test_snapshots_of_all_nodes_from_different_times_stop_with_the_command(cluster, tmp_path):
    queues, snapshots = Queues(cluster.nodes[0]), []
    for node in cluster.nodes:
        queues.send(node)
        wait_until_remembered(node, [each for each in cluster.nodes if each is not node])
        snapshots.append(snapshot(node, tmp_path / f"snapshot-{node.number}"))
    kill(*cluster.nodes)
    for node, old in zip(cluster.nodes, snapshots, strict=True):
        revert(node, old)
    for node in reversed(cluster.nodes):
        node.launch()
    for node in cluster.nodes[:2]:
        eventually(lambda node=node: "run `levada recover`" in (node.text("/health/ready") or ""), said=cluster.logs)
    assert all(node.stop() for node in cluster.nodes)
    with recovered(cluster, *(node.data_dir for node in cluster.nodes)) as new:
        queues.assert_complete(new.nodes[0])


def test_a_volume_from_a_copy_that_has_run_elsewhere_does_not_displace_the_cluster(cluster, tmp_path):
    node, second, third = cluster.nodes
    queues = Queues(second)
    kill(*cluster.nodes)
    originals = [snapshot(each, tmp_path / f"original-{each.number}") for each in cluster.nodes]
    cluster.start()
    Queues(second, 14).send(second, 3)
    kill(*cluster.nodes)
    staging = snapshot(node, tmp_path / "staging")
    for each, original in zip(cluster.nodes, originals, strict=True):
        revert(each, original)
    cluster.start()
    queues.send(second)
    ids = name(second), name(third)
    node.kill()
    revert(node, staging)
    node.start()
    cluster.wait_whole()
    assert (name(second), name(third)) == ids
    queues.assert_complete(node)
