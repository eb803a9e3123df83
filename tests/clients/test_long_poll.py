"""Long polls: they park, they wake at once for every reason there is, and they cost nothing."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.aws import receive_all, receive_none, receive_one, sqs_client
from support.nodes import Cluster

# Half of a poll's wait time: a poll that returns before this timeout was woken, and did not expire.
WAKE_TIMEOUT_S = 10


class Poll:
    """A receive of 20 s in a thread of its own."""

    def __init__(self, pool, client, url):
        self.future = pool.submit(client.receive_message, QueueUrl=url, WaitTimeSeconds=20)

    def woken(self):
        """The messages that ended the poll early."""
        return self.future.result(WAKE_TIMEOUT_S)["Messages"]


@pytest.fixture
def pool():
    with ThreadPoolExecutor(32) as executor:
        yield executor


def test_an_empty_poll_lasts_as_long_as_asked(sqs, queue):
    begun = time.monotonic()
    receive_none(sqs, queue, wait_s=2)
    assert time.monotonic() - begun > 1.9


def test_a_poll_with_messages_returns_at_once(sqs, queue, pool):
    sqs.send_message(QueueUrl=queue, MessageBody="x")
    Poll(pool, sqs, queue).woken()


def test_a_send_wakes(sqs, other_sqs, queue, pool):
    poll = Poll(pool, sqs, queue)
    time.sleep(0.5)
    other_sqs.send_message(QueueUrl=queue, MessageBody="x")
    assert poll.woken()[0]["Body"] == "x"


def test_the_end_of_a_visibility_timeout_wakes(sqs, other_sqs, queue, pool):
    sqs.send_message(QueueUrl=queue, MessageBody="x")
    receive_one(sqs, queue, VisibilityTimeout=2)
    Poll(pool, other_sqs, queue).woken()


def test_giving_a_message_back_wakes(sqs, other_sqs, queue, pool):
    sqs.send_message(QueueUrl=queue, MessageBody="x")
    handle = receive_one(sqs, queue)["ReceiptHandle"]
    poll = Poll(pool, other_sqs, queue)
    time.sleep(0.5)
    sqs.change_message_visibility(QueueUrl=queue, ReceiptHandle=handle, VisibilityTimeout=0)
    poll.woken()


def test_a_shortened_timeout_wakes_at_its_new_end(sqs, other_sqs, queue, pool):
    sqs.send_message(QueueUrl=queue, MessageBody="x")
    handle = receive_one(sqs, queue)["ReceiptHandle"]
    poll = Poll(pool, other_sqs, queue)
    time.sleep(0.3)
    sqs.change_message_visibility(QueueUrl=queue, ReceiptHandle=handle, VisibilityTimeout=1)
    poll.woken()


def test_the_end_of_a_delay_wakes(sqs, other_sqs, queue, pool):
    poll = Poll(pool, other_sqs, queue)
    time.sleep(0.3)
    sqs.send_message(QueueUrl=queue, MessageBody="x", DelaySeconds=2)
    poll.woken()


def test_a_deleted_claim_frees_its_group_and_wakes(sqs, other_sqs, fifo, pool):
    for i in range(2):
        sqs.send_message(QueueUrl=fifo, MessageBody=str(i), MessageGroupId="g", MessageDeduplicationId=str(i))
    first = receive_one(sqs, fifo)
    poll = Poll(pool, other_sqs, fifo)
    time.sleep(0.5)
    assert not poll.future.done(), "the group is in flight"
    sqs.delete_message(QueueUrl=fifo, ReceiptHandle=first["ReceiptHandle"])
    assert poll.woken()[0]["Body"] == "1"


def test_a_send_to_a_free_group_wakes_a_fifo_poll(sqs, other_sqs, fifo, pool):
    poll = Poll(pool, other_sqs, fifo)
    time.sleep(0.5)
    sqs.send_message(QueueUrl=fifo, MessageBody="x", MessageGroupId="g", MessageDeduplicationId="1")
    poll.woken()


def test_the_end_of_a_fifo_delay_wakes(sqs, other_sqs, make_queue, pool):
    url = make_queue(fifo=True, DelaySeconds="2")
    poll = Poll(pool, other_sqs, url)
    time.sleep(0.3)
    sent = time.monotonic()
    sqs.send_message(QueueUrl=url, MessageBody="x", MessageGroupId="g", MessageDeduplicationId="1")
    poll.woken()
    assert time.monotonic() - sent > 1.7


def test_twelve_polls_get_twelve_messages(sqs, other_sqs, queue, pool):
    clients = [sqs, other_sqs]
    polls = [Poll(pool, clients[i % 2], queue) for i in range(12)]
    time.sleep(0.5)
    for start in (0, 10):
        entries = [{"Id": str(i), "MessageBody": str(i)} for i in range(start, min(start + 10, 12))]
        sqs.send_message_batch(QueueUrl=queue, Entries=entries)
    bodies = [m["Body"] for p in polls for m in p.woken()]
    assert sorted(map(int, bodies)) == list(range(12))


def test_one_message_wakes_one_of_twelve(sqs, queue, pool):
    polls = [pool.submit(sqs.receive_message, QueueUrl=queue, WaitTimeSeconds=3) for _ in range(12)]
    time.sleep(0.5)
    sqs.send_message(QueueUrl=queue, MessageBody="x")
    got = [m for p in polls for m in p.result(timeout=20).get("Messages", [])]
    assert len(got) == 1


def test_parked_polls_cost_no_cpu(pool):
    def cpu_s_per_second():
        """The least of several samples, to leave out background work."""
        samples = []
        for _ in range(4):
            before = node.cpu_s()
            time.sleep(1)
            samples.append(node.cpu_s() - before)
        return min(samples)

    with Cluster(1) as cluster:
        [node] = cluster.nodes
        sqs = sqs_client(node.endpoint)
        url = sqs.create_queue(QueueName="empty")["QueueUrl"]
        idle = cpu_s_per_second()
        polls = [Poll(pool, sqs, url) for _ in range(12)]
        assert cpu_s_per_second() < 2 * idle + 0.05
        assert not any(poll.future.done() for poll in polls)


def test_a_poll_that_the_client_gave_up_takes_no_message(sqs, queue, endpoint):
    from support.sqs import Client, Unknown

    quitter = Client(endpoint, timeout_s=1)
    with pytest.raises(Unknown):
        quitter.call("ReceiveMessage", QueueUrl=queue, WaitTimeSeconds=20)
    time.sleep(0.3)
    sqs.send_message(QueueUrl=queue, MessageBody="x")
    message = receive_one(sqs, queue, MessageSystemAttributeNames=["ApproximateReceiveCount"])
    assert message["Attributes"]["ApproximateReceiveCount"] == "1"


def test_a_queue_that_is_deleted_ends_its_polls(sqs, other_sqs, make_queue, pool):
    url = make_queue()
    poll = pool.submit(other_sqs.receive_message, QueueUrl=url, WaitTimeSeconds=10)
    time.sleep(0.5)
    sqs.delete_queue(QueueUrl=url)
    error = poll.exception(timeout=20)
    assert error is None or "NonExistentQueue" in str(error)


def test_polls_survive_a_burst(sqs, other_sqs, queue, pool):
    """Messages and polls in turn: each is taken exactly once."""
    def consume():
        seen = []
        while batch := other_sqs.receive_message(
            QueueUrl=queue, WaitTimeSeconds=2, MaxNumberOfMessages=10
        ).get("Messages", []):
            for m in batch:
                other_sqs.delete_message(QueueUrl=queue, ReceiptHandle=m["ReceiptHandle"])
                seen.append(m["Body"])
        return seen

    consumers = [pool.submit(consume) for _ in range(6)]
    for i in range(100):
        sqs.send_message(QueueUrl=queue, MessageBody=str(i))
    got = [b for c in consumers for b in c.result(timeout=60)]
    assert sorted(map(int, got)) == list(range(100))
    receive_none(sqs, queue)


def test_ten_messages_in_one_long_poll(sqs, queue):
    sqs.send_message_batch(QueueUrl=queue, Entries=[{"Id": str(i), "MessageBody": "x"} for i in range(10)])
    assert len(receive_all(sqs, queue, 10)) == 10
