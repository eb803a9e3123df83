"""The fixture of partition format 3: a data directory with each resource of `support.resources`.

Never regenerate a released fixture. This one was written by running the following command in `tests`:

    LEVADA_BIN=$(../scripts/build-released 644335f6) python -m support.format_3_fixture fixtures/partition-format-3
"""

import ast
import sys
import tarfile
import tempfile
import time
from functools import partial
from pathlib import Path

from chaos import shim
from support import resources
from support.aws import client
from support.nodes import Node, free_ports
from support.operate import levada
from support.store import Store
from support.tiered_fixture import OMITTED, YEAR_2100_S

# The class and the attributes of each resource, as a Python literal.
INDEX = "resources.txt"


def check(node: Node) -> None:
    """Asserts that every resource has its stored settings and can be updated."""
    connect = partial(client, endpoint=node.endpoint)
    for kind, attributes in ast.literal_eval((node.directory / INDEX).read_text()):
        resource = object.__new__(getattr(resources, kind))
        vars(resource).update(attributes)
        assert resource.read(connect) == resources.INITIAL, kind
        resource.update(connect, resources.INITIAL + 1)
        assert resource.read(connect) == resources.INITIAL + 1, kind


def write(target: Path, scratch: Path, store: Store) -> None:
    """Writes the archive with a clock in 2100, so that nothing expires. A restore puts the first stage into checkpoints."""
    clock = shim.Shim(shim.build(scratch), scratch / "clock")
    clock.set(clock_offset_s=YEAR_2100_S - time.time())
    environment, index = clock.environment() | store.environment | {"LEVADA_PARTITIONS": "3"}, []
    for stage in ("checkpoint", "log"):
        node = Node(scratch / stage, free_ports(1)[0], environment=environment)
        if stage == "log":
            levada("restore", scratch / "checkpoint/backup", "--data", node.data_dir, environment=environment)
        try:
            connect = partial(client, endpoint=node.start().endpoint)
            index += [(kind.__name__, vars(kind(connect, f"{kind.__name__}-{stage}"))) for kind in resources.KINDS]
            levada("backup", node.directory / "backup", endpoint=node.endpoint)
        finally:
            node.stop()
    (scratch / INDEX).write_text(repr(index))
    target.mkdir()
    with tarfile.open(target / "data.tar.xz", "w:xz") as archive:
        archive.add(scratch / INDEX, arcname=INDEX)
        archive.add(node.data_dir, arcname="data", filter=lambda entry: None if OMITTED.search(entry.name) else entry)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="levada-format-") as directory, Store() as store:
        write(Path(sys.argv[1]), Path(directory), store)
