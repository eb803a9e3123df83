"""The fixture of partition format 4: a data directory, its tiered objects and a continuous backup.

Never regenerate a released fixture. To write one for a new format, run this in `tests`:

    python -m support.tiered_fixture fixtures/partition-format-N
"""

import re
import sys
import tarfile
import tempfile
import time
from pathlib import Path

from chaos import shim
from support.backups import continuous, wait_for_backup
from support.kinesis import iterator, kinesis_client, read, wait_active
from support.nodes import Node, free_ports
from support.operate import eventually, levada
from support.quotas import Tenant
from support.store import BUCKET, Store
from support.tiering import RECORD_BYTES, TIMEOUT_S, metric

STREAM, ACCOUNT, QUOTA_BYTES = "events", "111122223333", 10**9
# The backup and the directory's checkpoint contain the first records. The others are in its Raft log.
BACKUP_RECORDS, RECORDS = 2, 3
YEAR_2100_S = 4_102_444_800
# Preallocated files and secrets, which a node recreates.
OMITTED = re.compile(r"\.reserved$|/operator-token$|/sns")


def payload(number: int) -> bytes:
    """Fills a block, and compresses well."""
    return bytes([number + 1]) * RECORD_BYTES


def append(node: Node, number: int) -> None:
    """Writes a record and waits for its object."""
    kinesis_client(node.endpoint, ACCOUNT).put_record(StreamName=STREAM, PartitionKey="key", Data=payload(number))
    eventually(lambda: metric(node, "objects") == number + 1, TIMEOUT_S, node.log_tail)


def check(node: Node, count: int) -> None:
    """Asserts that the node has the quota and exactly `count` records."""
    kinesis = kinesis_client(node.endpoint, ACCOUNT)
    records, _ = read(kinesis, iterator(kinesis, STREAM), count, TIMEOUT_S)
    assert [record["Data"] == payload(n) for n, record in enumerate(records)] == [True] * count
    assert Tenant(node, ACCOUNT).status("stored_bytes")["limit"] == QUOTA_BYTES


def write(target: Path, scratch: Path, store: Store) -> None:
    """Writes the archive with a clock in 2100, so that nothing expires. Unlike SeaweedFS, moto accepts that clock."""
    clock = shim.Shim(shim.build(scratch), scratch / "clock")
    clock.set(clock_offset_s=YEAR_2100_S - time.time())
    settings = {"LEVADA_PARTITIONS": "2", "LEVADA_TIERING_URL": f"s3://{BUCKET}/source", "LEVADA_TIERING_LOCAL_BYTES": "0"}
    settings["LEVADA_TIERING_ENDPOINT"] = store.endpoint
    node = Node(scratch, free_ports(1)[0], environment=store.environment | clock.environment() | settings)
    try:
        kinesis = kinesis_client(node.start().endpoint, ACCOUNT)
        kinesis.create_stream(StreamName=STREAM, ShardCount=1)
        wait_active(kinesis, STREAM)
        Tenant(node, ACCOUNT).limit(stored_bytes=QUOTA_BYTES)
        with continuous(node, scratch / "backup", scratch / "backup.log") as program:
            for number in range(BACKUP_RECORDS):
                append(node, number)
                wait_for_backup(program)
        node.kill()
        node.wipe()
        # A restore writes checkpoints, for which a running node would need 64 MiB of data.
        node.environment["LEVADA_TIERING_URL"] = f"s3://{BUCKET}/objects"
        levada("restore", scratch / "backup", "--data", node.data_dir, environment=node.environment)
        node.start()
        for number in range(BACKUP_RECORDS, RECORDS):
            append(node, number)
        assert node.stop()
    finally:
        node.kill()
    for key, body in store.bodies("objects/").items():
        (scratch / key).parent.mkdir(parents=True, exist_ok=True)
        (scratch / key).write_bytes(body)
    target.mkdir()
    with tarfile.open(target / "data.tar.xz", "w:xz") as archive:
        for name in ("data", "objects", "backup"):
            archive.add(scratch / name, arcname=name, filter=lambda entry: None if OMITTED.search(entry.name) else entry)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="levada-format-") as directory, Store() as moto:
        write(Path(sys.argv[1]), Path(directory), moto)
