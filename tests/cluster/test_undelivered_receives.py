"""A message that no consumer was given does not count as received. Clients use two nodes, and faults hit the third."""

import itertools
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest
from support.operate import eventually, leads
from support.separate_hosts import SeparateHosts, three_hosts
from support.sqs import Client, ServiceError, Unknown

SPREAD = {"FifoQueue": "true", "DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId"}
# Longer than the test, so a message that is not released stays hidden.
HIDDEN_S = 3600
# Each queue's attributes, visibility timeout and wait time. The short timeouts expire before an election ends.
QUEUES = {
    "short-polls": ({}, HIDDEN_S, 0),
    "long-polls": ({}, 1, 1),
    "no-timeout": ({}, 0, 0),
    "single.fifo": ({"FifoQueue": "true"}, 1, 1),
    "spread.fifo": (SPREAD, HIDDEN_S, 0),
}
# Longer than an election.
FAULT_S = 1.2
# Exceeds the node's request timeout, so that no response is lost at the client.
CLIENT_TIMEOUT_S = 60


class Load:
    """One producer and two consumers for each queue."""

    def __init__(self, cluster, has_redrive):
        self.endpoints = cluster.endpoints[:2]
        self.client = Client(self.endpoints[0], CLIENT_TIMEOUT_S)
        self.sent, self.seen = set(), {}
        self.numbers, self.dead_letter_urls = itertools.count(), []
        self.stop_sending, self.stop_receiving = threading.Event(), threading.Event()
        self.urls = {name: self.create(name, attributes, has_redrive) for name, (attributes, _, _) in QUEUES.items()}

    def create(self, name, attributes, has_redrive):
        if has_redrive:
            url = self.create(f"dead-{name}", attributes, False)
            self.dead_letter_urls.append(url)
            policy = {"deadLetterTargetArn": self.attribute(url, "QueueArn"), "maxReceiveCount": 1}
            attributes = {**attributes, "RedrivePolicy": json.dumps(policy)}
        return self.client.call("CreateQueue", QueueName=name, Attributes=attributes)["QueueUrl"]

    def attribute(self, url, name):
        return self.client.call("GetQueueAttributes", QueueUrl=url, AttributeNames=[name])["Attributes"][name]

    def produce(self, name):
        with closing(Client(self.endpoints[len(name) % 2], CLIENT_TIMEOUT_S)) as client:
            while not self.stop_sending.is_set():
                entries = []
                for number in itertools.islice(self.numbers, 10):
                    fifo = {"MessageGroupId": str(number % 50), "MessageDeduplicationId": str(number)} if name.endswith(".fifo") else {}
                    entries.append({"Id": str(number), "MessageBody": str(number), **fifo})
                with suppress(ServiceError):
                    response = client.call("SendMessageBatch", QueueUrl=self.urls[name], Entries=entries)
                    self.sent.update([entry["Id"] for entry in response["Successful"]])

    def consume(self, name, endpoint, timeout_s):
        url, wait_s = self.urls[name], QUEUES[name][2]
        options = {"MaxNumberOfMessages": 10, "VisibilityTimeout": timeout_s, "WaitTimeSeconds": wait_s, "AttributeNames": ["All"]}
        with closing(Client(endpoint, CLIENT_TIMEOUT_S)) as client:
            receipts = []
            while not self.stop_receiving.is_set():
                with suppress(ServiceError):
                    if receipts:
                        client.call("DeleteMessageBatch", QueueUrl=url, Entries=receipts)
                        receipts = []
                    for message in client.call("ReceiveMessage", QueueUrl=url, **options).get("Messages", []):
                        self.seen.setdefault(message["Body"], message["Attributes"]["ApproximateReceiveCount"])
                        receipts.append({"Id": str(len(receipts)), "ReceiptHandle": message["ReceiptHandle"]})

    def unseen(self):
        return self.sent.copy() - self.seen.copy().keys()

    def describe(self):
        with suppress(ServiceError, Unknown):
            self.client.close()
            dead = sum(int(self.attribute(url, "ApproximateNumberOfMessages")) for url in self.dead_letter_urls)
            return f"{len(self.unseen())} of {len(self.sent)} messages were never delivered; {dead} messages, delivered or not, are dead letters"
        return "the cluster is unavailable"


def lose_packets(cluster):
    for peer in (1, 2):
        cluster.hosts.cut(3, peer)
    time.sleep(FAULT_S)
    cluster.hosts.mend()


def pause(cluster):
    cluster.nodes[2].pause()
    time.sleep(FAULT_S)
    cluster.nodes[2].resume()


def kill(cluster):
    cluster.nodes[2].kill()
    cluster.nodes[2].start()


def deliver_all(cluster, faults, messages_min=0, has_redrive=True):
    """Injects the faults under load, until enough messages were sent. Waits until consumers have seen all of them."""
    load = Load(cluster, has_redrive)
    with closing(load.client), ThreadPoolExecutor(3 * len(QUEUES)) as pool:
        producers = [pool.submit(load.produce, name) for name in QUEUES]
        consumers = [
            pool.submit(load.consume, name, endpoint, timeout_s if has_redrive else HIDDEN_S)
            for name, (_, timeout_s, _) in QUEUES.items()
            for endpoint in load.endpoints
        ]
        try:
            for count, fault in enumerate(itertools.cycle(faults)):
                if count >= len(faults) and len(load.sent) >= messages_min:
                    break
                # A fault loses claims only if it hits a leader.
                eventually(lambda: leads(cluster.nodes[2]), said=cluster.logs)
                seen = len(load.seen)
                eventually(lambda seen=seen: len(load.seen) > seen + 300, said=cluster.logs)
                fault(cluster)
            load.stop_sending.set()
            for producer in producers:
                producer.result()
            eventually(lambda: not load.unseen() or any(consumer.done() for consumer in consumers), said=load.describe)
        finally:
            load.stop_sending.set()
            load.stop_receiving.set()
        for consumer in consumers:
            consumer.result()
        print(f"{count} faults: {load.describe()}")
    return load


@pytest.mark.parametrize(("rounds", "messages_min"), [(1, 0), pytest.param(10, 50_000, marks=pytest.mark.slow)], ids=["short", "full"])
def test_no_message_is_dead_lettered_unseen(rounds, messages_min):
    with three_hosts() as hosts, SeparateHosts(hosts) as cluster:
        load = deliver_all(cluster, [lose_packets, pause, kill] * rounds, messages_min)
        assert set(load.seen.values()) == {"1"}
