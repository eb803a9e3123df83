"""Helpers for tests of reverted disks, copied directories and cut links."""

import os
import re
from concurrent.futures import ThreadPoolExecutor

from support.aws import attributes, sqs_client
from support.operate import eventually, levada

KEY = {"LEVADA_ENCRYPTION_KEY": "5a" * 32}
RETRIES = {"total_max_attempts": 5}
# Runs each test that has the `secured` parameter with TLS between nodes and encryption at rest.
SECURED = [False, True] if os.environ.get("LEVADA_TEST_SECURED") else [False]


def secure(nodes, directory):
    """Enables TLS between nodes and encryption at rest."""
    levada("certs", "create", "--out", directory, "node")
    files = {"CERTIFICATE": "node.pem", "KEY": "node.key", "CA": "ca.pem"}
    for node in nodes:
        node.environment |= KEY | {f"LEVADA_PEERS_TLS_{name}": str(directory / file) for name, file in files.items()}


def metric(node, name):
    """The sum of a metric's series."""
    return sum(float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", node.text("/metrics") or "", re.MULTILINE))


def wait_until_remembered(node, peers):
    """Returns when the idle peers have stored a state of `node` that is later than this call."""
    for each in (node, *peers):
        syncs = metric(each, "levada_fsync_duration_seconds_count")
        eventually(lambda each=each, syncs=syncs: metric(each, "levada_fsync_duration_seconds_count") >= syncs + 2)


def doctor(node):
    return levada("doctor", "--cluster-only", endpoint=node.endpoint, check=False)


def wait_for_doctor(node, code, text=""):
    results = []

    def agrees():
        results[:] = [doctor(node)]
        return results[0].returncode == code and text in results[0].stdout

    eventually(agrees, said=lambda: results[0].stdout)
    return results[0].stdout


def wait_for_log(node, text):
    eventually(lambda: text in node.log_text(), said=node.log_tail)


class Queues:
    """FIFO queues, each in one partition, and the number of messages that each has acknowledged."""

    def __init__(self, node, count=12):
        sqs, fifo = sqs_client(node.endpoint, retries=RETRIES), {"FifoQueue": "true"}
        self.urls = [sqs.create_queue(QueueName=f"q{n}.fifo", Attributes=fifo)["QueueUrl"] for n in range(count)]
        self.sent = 0

    def send(self, node, count=1, retries=RETRIES):
        sqs = sqs_client(node.endpoint, retries=retries)

        def send_to(url):
            for number in range(self.sent, self.sent + count):
                sqs.send_message(QueueUrl=url, MessageBody=str(number), MessageGroupId="g", MessageDeduplicationId=str(number))

        with ThreadPoolExecutor(len(self.urls)) as pool:
            list(pool.map(send_to, self.urls))
        self.sent += count

    def counts(self, node):
        sqs = sqs_client(node.endpoint, retries=RETRIES)
        return [int(attributes(sqs, url)["ApproximateNumberOfMessages"]) for url in self.urls]

    def assert_complete(self, node):
        eventually(lambda: self.counts(node) == [self.sent] * len(self.urls), said=lambda: (self.sent, self.counts(node)))
