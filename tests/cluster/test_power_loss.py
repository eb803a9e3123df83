"""A single node's checkpoints survive a power failure, on a real file system."""

import pytest
from chaos import disks
from support import boto
from support.nodes import Cluster, Node, free_ports
from support.operate import levada


@pytest.fixture
def disk(tmp_path):
    if reason := disks.why_not(tmp_path):
        pytest.skip(reason)
    with disks.Disk(tmp_path / "disk") as mounted:
        yield mounted


@pytest.fixture
def node(tmp_path, disk):
    node = Node(tmp_path / "node", *free_ports(1), disk=disk.path)
    yield node
    node.kill()


def test_checkpoints_with_large_rows_survive_a_power_failure(node, disk, tmp_path):
    names = [f"queue-{number}" for number in range(40)]
    tags = {f"{number:0128}": "v" * 256 for number in range(50)}
    with Cluster(1, partitions=2) as source:
        sqs = boto.client("sqs", source.endpoints[0])
        for name in names:
            sqs.create_queue(QueueName=name, tags=tags)
        levada("backup", "--to", tmp_path / "backup", endpoint=source.endpoints[0])
    # A restore writes checkpoints, for which a running node would need 64 MiB of data.
    levada("restore", tmp_path / "backup", "--data", node.data_dir)

    disk.cut_power()
    disk.restore_power()

    sqs = boto.client("sqs", node.start().endpoint)
    for name in names:
        assert sqs.list_queue_tags(QueueUrl=sqs.get_queue_url(QueueName=name)["QueueUrl"])["Tags"] == tags
