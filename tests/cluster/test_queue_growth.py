"""A busy queue gains a partition when a node is added."""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

from support.aws import attributes, receive_one
from support.backups import back_up, restored, small_cluster
from support.keys import client
from support.operate import address, eventually, levada, spare_node
from support.sqs import Client


def parts(node, queue):
    return json.loads(levada("queues", "show", queue, "--json", endpoint=node.endpoint).stdout)["partitions"]


def send(node, url, batches):
    entries = [{"Id": str(n), "MessageBody": "x"} for n in range(10)]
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
