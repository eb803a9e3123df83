"""Long polls that are already waiting when a message is sent (ADR 71)."""

import time
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from support.aws import sqs_client
from support.nodes import Cluster

WAIT_S = 20


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, partitions=3) as started:
        yield started


@pytest.fixture(scope="module")
def clients(cluster):
    return [sqs_client(endpoint) for endpoint in cluster.endpoints]


@pytest.fixture
def pool():
    with ThreadPoolExecutor(9) as executor:
        yield executor


def receive(client, url, **options):
    return client.receive_message(QueueUrl=url, AttributeNames=["All"], **options).get("Messages", [])


def start_poll(pool, client, url, **options):
    poll = pool.submit(receive, client, url, WaitTimeSeconds=WAIT_S, **options)
    assert not wait([poll], timeout=0.1).done
    return poll


def proposals(cluster):
    lines = [line for node in cluster.nodes for line in node.text("/metrics").splitlines()]
    return sum(float(line.split()[-1]) for line in lines if line.startswith("levada_commit_duration_seconds_count"))


@pytest.mark.parametrize("name", ["shared", "shared.fifo"])
def test_one_proposal_stores_and_claims_a_message(cluster, clients, pool, name):
    fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"} if name.endswith(".fifo") else {}
    url = clients[0].create_queue(QueueName=name, Attributes=fifo)["QueueUrl"]

    def proposals_for(client, body):
        poll = start_poll(pool, client, url, VisibilityTimeout=600)
        before = proposals(cluster)
        client.send_message(QueueUrl=url, MessageBody=body, MessageGroupId=body)
        assert [message["Body"] for message in poll.result()] == [body]
        return proposals(cluster) - before

    for node, client in enumerate(clients):
        # A poll may start late, and background work also writes proposals.
        assert any(proposals_for(client, f"{node}-{attempt}") == 1 for attempt in range(30))
    assert receive(clients[0], url) == []


def test_a_batch_is_divided_among_the_polls_of_all_nodes(clients, pool):
    url = clients[0].create_queue(QueueName="divided", Attributes={"VisibilityTimeout": "600"})["QueueUrl"]
    sizes = [(client, size) for client in clients for size in (2, 1)]
    polls = [start_poll(pool, client, url, MaxNumberOfMessages=size) for client, size in sizes]
    bodies = [str(number) for number in range(9)]
    clients[0].send_message_batch(QueueUrl=url, Entries=[{"Id": body, "MessageBody": body} for body in bodies])
    assert sorted(message["Body"] for poll in polls for message in poll.result()) == bodies


def test_a_poll_keeps_waiting_after_a_send_that_it_cannot_receive(clients, pool):
    client = clients[0]
    url = client.create_queue(QueueName="delayed")["QueueUrl"]
    poll = start_poll(pool, client, url, MaxNumberOfMessages=10, VisibilityTimeout=0)
    client.send_message(QueueUrl=url, MessageBody="later", DelaySeconds=900)
    client.set_queue_attributes(QueueUrl=url, Attributes={"VisibilityTimeout": "600"})
    client.send_message(QueueUrl=url, MessageBody="now")
    received = poll.result() + receive(clients[1], url, WaitTimeSeconds=WAIT_S)
    assert [(m["Body"], m["Attributes"]["ApproximateReceiveCount"]) for m in received] == [("now", "1"), ("now", "2")]


def test_a_poll_that_expires_during_the_commit_hides_no_message(cluster, clients, pool):
    client = clients[0]
    url = client.create_queue(QueueName="expiring", Attributes={"VisibilityTimeout": "600"})["QueueUrl"]
    poll = pool.submit(receive, client, url, WaitTimeSeconds=1)
    time.sleep(0.8)
    for node in cluster.nodes[1:]:
        node.pause()
    send = pool.submit(client.send_message, QueueUrl=url, MessageBody="x")
    time.sleep(0.4)
    for node in cluster.nodes[1:]:
        node.resume()
    send.result()
    received = poll.result() or receive(client, url, WaitTimeSeconds=WAIT_S)
    assert [message["Body"] for message in received] == ["x"]
