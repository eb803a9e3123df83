"""Helpers for tests of the scrubber: its status, and damage to the files of a node."""

import json
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from support.keys import client
from support.nodes import Cluster, Node
from support.operate import eventually, levada

HEADER_BYTES, ALIGNMENT, LINKED = 72, 512, 1 << 31
# A node writes a checkpoint after this many bytes.
CHECKPOINT_BYTES = 64 << 20
FAST = {"LEVADA_SCRUB_MIB_PER_SEC": "1024", "LEVADA_SCRUB_TIERED_MIB_PER_SEC": "1024"}


@dataclass(frozen=True, order=True)
class Block:
    """A block in a segment file. `key` is its partition, log and first position."""

    key: tuple[int, int, int]
    path: Path
    offset: int
    length: int
    is_linked: bool

    def damage_payload(self) -> None:
        flip(self.path, self.offset + HEADER_BYTES + self.length // 2)

    def damage_header(self) -> None:
        flip(self.path, self.offset + 20)


def flip(path: Path, offset: int) -> None:
    """Inverts one byte in place."""
    with path.open("r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0xFF]))


def _blocks_in(path: Path) -> Iterator[Block]:
    data = path.read_bytes()
    for offset in range(0, len(data) - HEADER_BYTES, ALIGNMENT):
        if data.startswith(b"LVDBLOCK", offset):
            log, first, length, partition, _, count = struct.unpack_from("<QQQIII", data, offset + 24)
            yield Block((partition, log, first), path, offset, length, bool(count & LINKED))


def blocks(node: Node) -> list[Block]:
    """The newest copy of each block in a node's segment files, in the order of their keys."""
    paths = sorted((node.data_dir / "blocks").glob("*.blocks"))
    return sorted({block.key: block for path in paths for block in _blocks_in(path)}.values())


def scrub(node: Node, *flags: str, succeeds: bool = True) -> Any:
    """Runs `levada scrub`, and returns the state of each node."""
    done = levada("scrub", *flags, "--json", endpoint=node.endpoint, check=False)
    assert done.returncode == (0 if succeeds else 1), done.stdout + done.stderr
    return json.loads(done.stdout)["nodes"]


def scrubber(node: Node, target: str = "disk") -> Any:
    """The state of this node's scrubber for `target`."""
    own = node.document("/_levada/status")["node"]
    return next(state[target] for state in scrub(node, "status") if state["node"] == own)


def findings(node: Node, target: str = "disk") -> list[tuple[str, str]]:
    """The resource and condition of each finding."""
    return [(finding["resource"], finding["condition"]) for finding in (scrubber(node, target) or {}).get("findings", [])]


def fill_until_checkpoint(cluster: Cluster) -> None:
    """Writes the object `filler` to the bucket `filler`, so that the nodes of a one-partition cluster store all earlier data."""
    s3 = client(cluster.nodes[0], "s3")
    s3.create_bucket(Bucket="filler")
    s3.put_object(Bucket="filler", Key="filler", Body=bytes(CHECKPOINT_BYTES))
    for node in cluster.nodes:
        eventually(lambda node=node: (node.data_dir / "checkpoints/pages/1.manifest").exists())
