"""The checkpoints of data that a node holds in memory do not multiply that memory, and restore it intact."""

import random

import pytest
from support.aws import client
from support.incidents import KEY
from support.limited import RELEASE_FREED_MEMORY, status_bytes
from support.nodes import Cluster
from support.pipes import item, table

COUNT, SIZE = 1_000, 250_000


def text(number):
    return random.Random(number).randbytes(SIZE // 2).hex()


def items(node):
    """Stores the texts, and returns a function that reads one."""
    api = client("dynamodb", node.endpoint)
    name = api.create_table(**table())["TableDescription"]["TableName"]
    for number in range(COUNT):
        api.put_item(TableName=name, Item=item(number, text=text(number)))
    return lambda number: api.get_item(TableName=name, Key=item(number))["Item"]["text"]["S"]


def messages(node):
    """No message fills a block, so all stay in memory."""
    api = client("sqs", node.endpoint)
    urls = [api.create_queue(QueueName=str(number))["QueueUrl"] for number in range(COUNT)]
    for number, url in enumerate(urls):
        api.send_message(QueueUrl=url, MessageBody=text(number))
    return lambda number: api.receive_message(QueueUrl=urls[number], WaitTimeSeconds=20)["Messages"][0]["Body"]


@pytest.mark.slow
@pytest.mark.parametrize(("store", "settings"), [(items, {}), (items, KEY), (messages, {})], ids=["items", "encrypted", "messages"])
def test_checkpoints_stay_on_disk(store, settings):
    cluster = Cluster(1)
    [node] = cluster.nodes
    node.environment |= RELEASE_FREED_MEMORY | settings
    with cluster:
        empty, read = status_bytes(node, "VmRSS"), store(node)
        peak = status_bytes(node, "VmHWM")
        node.kill()
        node.start()
        copies = (max(peak, status_bytes(node, "VmHWM")) - empty) / (COUNT * SIZE)
        assert not [number for number in range(COUNT) if read(number) != text(number)]
        # A checkpoint is encrypted in memory before it is written.
        assert copies < (3 if settings else 2)
