"""Quotas hold for a whole cluster, in which no node has every partition."""

import itertools
import time

import pytest
from support.nodes import Cluster
from support.operate import eventually
from support.quotas import Tenant, throttled

BODY = "x" * 100_000


@pytest.fixture(scope="module")
def five():
    with Cluster(5) as cluster:
        yield cluster.nodes


@pytest.mark.parametrize("used", [1, 5])
def test_a_rate_is_shared_by_all_nodes(five, used):
    tenant, rate = Tenant(five[-1]), 10
    tenant.limit(requests_per_second=rate)
    clients = itertools.cycle([tenant("sts", node) for node in five[:used]])
    started = time.monotonic()
    for _ in range(rate):
        next(clients).get_caller_identity()
    accepted = rate
    while time.monotonic() - started < 3:
        accepted += not throttled(next(clients).get_caller_identity)
    # Independent nodes would accept five times the budget.
    assert rate < accepted <= 2 * rate * (time.monotonic() - started + 1)


def test_storage_and_connections_across_a_failure(five):
    tenant = Tenant(five[0])
    clients = [tenant("sqs", node) for node in five]
    urls = [clients[0].create_queue(QueueName=f"q{number}")["QueueUrl"] for number in range(6)]
    tenant.limit(stored_bytes="8MB", connections=5)
    sent = sum(not throttled(clients[n % 5].send_message, QueueUrl=urls[n % 6], MessageBody=BODY) for n in range(130))
    assert 80 <= sent <= 100

    def is_exact(node):
        return sent * len(BODY) < tenant.stored(node) < (sent + 1) * len(BODY)

    eventually(lambda: all(map(is_exact, five)))
    eventually(lambda: tenant.status("connections")["usage"] == 5)
    sixth = tenant("sts")
    assert throttled(sixth.get_caller_identity)
    five[4].kill()
    eventually(lambda: not throttled(sixth.get_caller_identity))
    tenant.limit(connections="unlimited")
    five[4].start()
    assert throttled(clients[4].send_message, QueueUrl=urls[0], MessageBody="x")
    eventually(lambda: all(map(is_exact, five)))
    for url in urls:
        clients[0].purge_queue(QueueUrl=url)
    eventually(lambda: tenant.stored() == 0)
    eventually(lambda: not throttled(clients[4].send_message, QueueUrl=urls[0], MessageBody="x"))


@pytest.mark.slow
def test_data_of_the_previous_release_counts(released_node):
    tenant = Tenant(released_node)
    url = tenant("sqs").create_queue(QueueName="q")["QueueUrl"]
    for _ in range(20):
        tenant("sqs").send_message(QueueUrl=url, MessageBody=BODY)
    released_node.upgrade()
    tenant.limit(stored_bytes="2MB")
    assert throttled(tenant("sqs").send_message, QueueUrl=url, MessageBody="x")
    released_node.stop()
    released_node.start()
    assert throttled(tenant("sqs").send_message, QueueUrl=url, MessageBody="x")
    assert 2_000_000 < tenant.stored() < 2_010_000
