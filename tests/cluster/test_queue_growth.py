"""Standard queues share one partition per node, and gain others when the cluster or its load changes."""

import contextlib
import itertools
import json
from concurrent.futures import ThreadPoolExecutor

from support.aws import attributes, receive_one
from support.backups import back_up, restored, small_cluster
from support.keys import client
from support.operate import address, eventually, levada, spare_node
from support.sqs import Client


def parts(node, queue):
    return json.loads(levada("queues", "show", queue, "--json", endpoint=node.endpoint).stdout)["partitions"]


def send(node, url, batches, body="x"):
    entries = [{"Id": str(n), "MessageBody": body} for n in range(10)]
    with contextlib.closing(Client(node.endpoint, 60)) as sqs:
        return sum(len(sqs.call("SendMessageBatch", QueueUrl=url, Entries=entries)["Successful"]) for _ in range(batches))


def depth(node, url):
    counts = attributes(client(node, "sqs"), url)
    return int(counts["ApproximateNumberOfMessages"]) + int(counts["ApproximateNumberOfMessagesNotVisible"])


def test_a_busy_queue_spreads_to_a_new_node(tmp_path):
    with small_cluster(3, {"LEVADA_PARTITIONS": "8"}) as cluster, ThreadPoolExecutor(8) as pool:
        first = cluster.nodes[0]
        sqs = client(first, "sqs")
        url, _ = (sqs.create_queue(QueueName=name)["QueueUrl"] for name in ("busy", "idle"))
        sqs.send_message(QueueUrl=url, MessageBody="early")
        early = receive_one(sqs, url, 20, VisibilityTimeout=3600)

        fourth = spare_node(cluster)
        levada("cluster", "add", address(fourth), endpoint=first.endpoint)
        fourth.launch()
        levada("cluster", "wait", endpoint=first.endpoint)
        cluster.nodes.append(fourth.wait_ready())
        sent = []

        def has_grown():
            sent.extend(pool.map(lambda _: send(first, url, 10), range(8)))
            return len({part["leader"] for part in parts(fourth, "busy")} - {None}) == 4

        def uses_every_leader():
            sent.extend(send(node, url, 1) for node in cluster.nodes)
            return len({part["leader"] for part in parts(first, "busy") if part["waiting"]} - {None}) == 4

        eventually(has_grown, 120)
        eventually(uses_every_leader, 120, lambda: parts(first, "busy"))
        assert len(parts(first, "idle")) == 3
        client(fourth, "sqs").delete_message(QueueUrl=url, ReceiptHandle=early["ReceiptHandle"])
        eventually(lambda: depth(first, url) == sum(sent))

        back_up(first, tmp_path / "backup")
        sqs.purge_queue(QueueUrl=url)
        eventually(lambda: depth(fourth, url) == 0)
    with restored(tmp_path / "backup") as node:
        assert depth(node, url) == sum(sent)


def test_queues_share_partitions_and_older_queues_move_to_them():
    with small_cluster(3, {"LEVADA_PARTITIONS": "3"}) as cluster, ThreadPoolExecutor(48) as pool:
        first = cluster.nodes[0]
        sqs = client(first, "sqs")

        def create(name):
            sqs.create_queue(QueueName=name)
            return {part["partition"] for part in parts(first, name)}

        def waiting(name):
            return {part["partition"]: part["waiting"] for part in parts(first, name)}

        old, names = create("old"), (f"new-{n}" for n in itertools.count())
        levada("cluster", "partitions", "9", endpoint=first.endpoint)
        eventually(lambda: create(next(names)) == {7, 8, 9}, 60)
        assert [create(name) for name in ("a", "b", "idle")] == [{7, 8, 9}] * 3
        urls, sent = {name: sqs.get_queue_url(QueueName=name)["QueueUrl"] for name in ("old", "a")}, []

        def has_moved():
            before = waiting("old")
            # A queue moves only above a minimum rate, which sequential requests do not reach on a slow disk.
            small = [pool.submit(send, node, urls["old"], 1) for node in cluster.nodes * 12]
            large = [pool.submit(send, node, urls["a"], 1, "x" * 10_000) for node in cluster.nodes * 4]
            sent.extend(request.result() for request in small)
            assert all(request.result() == 10 for request in large)
            return {partition for partition, count in waiting("old").items() if count != before.get(partition)} == {7, 8, 9}

        eventually(has_moved, 120, lambda: parts(first, "old"), interval_s=1)
        assert (waiting("old").keys(), waiting("a").keys()) == (old | {7, 8, 9}, {7, 8, 9})
        received = 0
        while messages := sqs.receive_message(QueueUrl=urls["old"], MaxNumberOfMessages=10, VisibilityTimeout=3600).get("Messages"):
            received += len(messages)
        assert received == sum(sent)


def test_a_receive_prefers_the_partition_that_fills_it():
    with small_cluster(3) as cluster:
        near, far, _ = cluster.nodes
        sqs = client(near, "sqs")
        url = sqs.create_queue(QueueName="q")["QueueUrl"]
        eventually(lambda: len({part["leader"] for part in parts(near, "q")} - {None}) == 3, 60)
        send(far, url, 50)
        sizes = []
        for _ in range(40):
            sqs.send_message(QueueUrl=url, MessageBody="near")
            sizes.append(len(sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, VisibilityTimeout=3600)["Messages"]))
        # For a twelfth of the time, the rotation of partitions prefers the near one.
        assert sizes.count(10) > len(sizes) / 2, sizes
