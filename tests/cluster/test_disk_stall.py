"""Nodes whose syncs hang."""

import re
import time

import pytest
from chaos import shim
from support.aws import client, receive_all, sqs_client
from support.functions import Running, wanted
from support.nodes import Cluster
from support.operate import address, eventually, leads, levada, name, refused

HANG = -1
RETRIES = {"total_max_attempts": 5}


@pytest.fixture
def cluster(tmp_path):
    cluster, library = Cluster(3), shim.build(tmp_path)
    for node in cluster.nodes:
        node.shim = shim.Shim(library, node.directory / "control")
        node.environment |= node.shim.environment() | {"LEVADA_PARTITIONS": "5"}
    with cluster:
        eventually(lambda: all(leads(node) == 2 for node in cluster.nodes))
        yield cluster


def is_stalled(node):
    return "\nlevada_disk_stalled 1\n" in node.text("/metrics", 60)


def test_an_idle_node_hands_over_and_returns_with_its_disk(cluster, tmp_path):
    hung, healthy, _ = cluster.nodes
    sqs = sqs_client(healthy.endpoint, retries=RETRIES)
    functions = client("lambda", healthy.endpoint, retries=RETRIES)
    functions.create_function(**wanted("worker"))
    urls = [sqs.create_queue(QueueName=f"q{n}")["QueueUrl"] for n in range(8)]
    for n in range(len(urls)):
        arn = f"arn:aws:sqs:us-east-1:000000000000:q{n}"
        functions.create_event_source_mapping(FunctionName="worker", EventSourceArn=arn)
    through_hung = sqs_client(hung.endpoint, retries=RETRIES)
    polled = through_hung.create_queue(QueueName="polled")["QueueUrl"]

    hung.shim.set(sync_delay_s=HANG)
    eventually(lambda: is_stalled(hung))
    assert hung.status("/health/ready", 60) == 503
    assert "disk has stalled" in hung.text("/health/ready", 60)
    eventually(lambda: leads(hung, healthy) == 0 and leads(hung) == 0, said=cluster.logs)
    healthy.wait_ready()
    doctor = levada("doctor", endpoint=healthy.endpoint, check=False)
    assert (doctor.returncode, re.findall(r"the disk of (\S+) has stalled", doctor.stdout)) == (1, [name(hung)])
    assert "majority" in refused("cluster", "remove", address(cluster.nodes[2]), endpoint=healthy.endpoint)
    sqs.send_message(QueueUrl=polled, MessageBody="forwarded")
    assert receive_all(through_hung, polled, 1)[0]["Body"] == "forwarded"
    for url in urls:
        sqs.send_message(QueueUrl=url, MessageBody=url)
    with Running(tmp_path / "function", healthy.endpoint, "worker") as running:
        eventually(lambda: {r["body"] for call in running.seen() for r in call["event"]["Records"]} == set(urls))

    hung.shim.set()
    hung.wait_ready()
    eventually(lambda: leads(hung) == 2 and not is_stalled(hung))


@pytest.mark.parametrize("count", [pytest.param(2, marks=pytest.mark.slow), 3])
def test_leaders_stay_when_a_majority_of_disks_hang(cluster, count):
    sqs = sqs_client(cluster.endpoints[0], retries=RETRIES)
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    hung = cluster.nodes[:count]
    for node in hung:
        node.shim.set(sync_delay_s=HANG)
    eventually(lambda: all(map(is_stalled, hung)))
    time.sleep(3)  # Several rounds of leader balancing.
    assert all(leads(node) for node in cluster.nodes)
    for node in hung:
        node.shim.set()
    cluster.start()
    sqs.send_message(QueueUrl=url, MessageBody="after")
    assert receive_all(sqs, url, 1)[0]["Body"] == "after"


@pytest.mark.slow
def test_no_message_is_lost_when_a_disk_hangs_under_load(cluster):
    hung, healthy, _ = cluster.nodes
    sqs = sqs_client(healthy.endpoint, retries=RETRIES)
    attributes = {"FifoQueue": "true", "ContentBasedDeduplication": "true"}
    urls = [sqs.create_queue(QueueName=f"q{n}.fifo", Attributes=attributes)["QueueUrl"] for n in range(5)]
    sent = []

    def send_until_handed_over():
        sent.append(str(len(sent)))
        for url in urls:
            sqs.send_message(QueueUrl=url, MessageBody=sent[-1], MessageGroupId="g")
        return leads(hung, healthy) == 0 and leads(hung) == 0

    hung.shim.set(sync_delay_s=HANG)
    eventually(send_until_handed_over)
    hung.shim.set()
    eventually(lambda: leads(hung) == 2)
    for url in urls:
        received = receive_all(sqs_client(hung.endpoint, retries=RETRIES), url, len(sent))
        assert [message["Body"] for message in received] == sent
