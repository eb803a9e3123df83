"""The fixture of partition format 5: a data directory with bucket objects and a FIFO queue that has three parts.

Never regenerate a released fixture. This one was written by running the following command in `tests`:

    python -m support.format_5_fixture fixtures/partition-format-5
"""

import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from chaos import shim
from support import fifo
from support.aws import client, sqs_client
from support.buckets import read
from support.nodes import Cluster, Node, free_ports
from support.operate import levada
from support.tiered_fixture import OMITTED, YEAR_2100_S

BUCKET, QUEUE = "objects", "spread.fifo"
# The checkpoints contain the data of the first stage, and the Raft log that of the second.
STAGES = ("checkpoint", "log")
MODES = {"group": fifo.HIGH_THROUGHPUT, "queue": fifo.QUEUE_SCOPE}


def content(stage: str) -> bytes:
    """Is large enough to be stored in a block, and compresses well."""
    return stage.encode() * 500_000


def create(node: Node) -> None:
    client("s3", node.endpoint).create_bucket(Bucket=BUCKET)
    fifo.create(sqs_client(node.endpoint), QUEUE.removesuffix(".fifo"))


def fill(node: Node, stage: str) -> None:
    """Stores an object, and one message per group in each deduplication scope."""
    client("s3", node.endpoint).put_object(Bucket=BUCKET, Key=stage, Body=content(stage))
    sqs = sqs_client(node.endpoint)
    for scope, mode in MODES.items():
        sqs.set_queue_attributes(QueueUrl=QUEUE, Attributes=mode)
        fifo.send_to_all(sqs, QUEUE, f"{stage}-{scope}")


def check(node: Node) -> None:
    """Asserts that the objects, the messages and their deduplication IDs are intact. Drains the queue."""
    s3, sqs = client("s3", node.endpoint), sqs_client(node.endpoint)
    assert all(read(s3, BUCKET, stage) == content(stage) for stage in STAGES)
    assert len(fifo.parts(node, f"/{QUEUE}")) == 3
    bodies = [f"{stage}-{scope}" for stage in STAGES for scope in MODES]
    sqs.set_queue_attributes(QueueUrl=QUEUE, Attributes=fifo.HIGH_THROUGHPUT)
    for body in ["new", *bodies]:
        fifo.send_to_all(sqs, QUEUE, body)
    messages = fifo.drain(sqs, QUEUE, (len(bodies) + 1) * len(fifo.GROUPS))
    assert fifo.bodies_by_group(messages) == {group: [*bodies, "new"] for group in fifo.GROUPS}


def write(target: Path, scratch: Path, create: Callable[[Node], None], fill: Callable[[Node, str], None]) -> None:
    """Writes the archive with a clock in 2100, so that nothing expires."""
    clock = shim.Shim(shim.build(scratch), scratch / "clock")
    clock.set(clock_offset_s=YEAR_2100_S - time.time())
    cluster = Cluster(3, partitions=3)
    for member in cluster.nodes:
        member.environment |= clock.environment()
    with cluster:
        first = cluster.nodes[0]
        create(first)
        fill(first, STAGES[0])
        levada("backup", "--to", scratch / "backup", endpoint=first.endpoint)
    # A restore writes checkpoints, and puts all parts on one node.
    node = Node(scratch / "node", free_ports(1)[0], environment=clock.environment())
    levada("restore", scratch / "backup", "--data", node.data_dir, environment=node.environment)
    try:
        fill(node.start(), STAGES[1])
        assert node.stop()
    finally:
        node.kill()
    target.mkdir()
    with tarfile.open(target / "data.tar.xz", "w:xz") as archive:
        archive.add(node.data_dir, arcname="data", filter=lambda entry: None if OMITTED.search(entry.name) else entry)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="levada-format-") as directory:
        write(Path(sys.argv[1]), Path(directory), create, fill)
