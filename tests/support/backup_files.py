"""Reads and edits the files of a full backup."""

import functools
import operator
import shutil
from pathlib import Path

MANIFEST = "manifests/000000000001"
# Field numbers of the manifest.
PARTITIONS, PACKS, IS_CUT = 9, 10, 11
# Adding a multiple of the generator polynomial to a message changes none of its CRC32C checksums.
POLYNOMIAL = 0x1_05EC_76F1


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (POLYNOMIAL >> 1) * (crc & 1)
    return crc ^ 0xFFFFFFFF


def _varint(data: bytes, start: int) -> tuple[int, int]:
    """The value, and the offset after it."""
    end = next(at for at in range(start, len(data)) if data[at] < 0x80) + 1
    return sum((byte & 0x7F) << 7 * index for index, byte in enumerate(data[start:end])), end


def manifest_fields(backup: Path) -> dict[int, list[bytes]]:
    """The encoded Protobuf fields of the manifest, by number."""
    data, start = (backup / MANIFEST).read_bytes()[:-4], 0
    fields: dict[int, list[bytes]] = {}
    while start < len(data):
        tag, end = _varint(data, start)
        if tag & 7 == 1:
            end += 8
        else:
            value, end = _varint(data, end)
            end += value if tag & 7 == 2 else 0
        fields.setdefault(tag >> 3, []).append(data[start:end])
        start = end
    return fields


def copy_partitions(source: Path, target: Path, numbers: list[int]) -> None:
    """Replaces partitions of the backup `target` with those of `source`."""
    old, fields = manifest_fields(source), manifest_fields(target)
    for number in numbers:
        fields[PARTITIONS][number] = old[PARTITIONS][number]
    fields[PACKS] += old[PACKS]
    del fields[IS_CUT]
    shutil.copytree(source / "packs", target / "packs", dirs_exist_ok=True)
    data = b"".join(field for repeated in fields.values() for field in repeated)
    (target / MANIFEST).write_bytes(data + crc32c(data).to_bytes(4, "little"))


def garble(backup: Path, text: bytes) -> None:
    """Changes an ASCII text of six bytes or more wherever it occurs, such that it stays ASCII and all checksums remain valid."""
    masks = (functools.reduce(operator.xor, (POLYNOMIAL << bit for bit in range(16) if factor >> bit & 1)) for factor in range(1, 1 << 16, 2))
    mask = next(mask for mask in masks if mask.to_bytes(6, "little").isascii())
    garbled = (int.from_bytes(text, "little") ^ mask).to_bytes(len(text), "little")
    for path in (backup / "packs").iterdir():
        path.write_bytes(path.read_bytes().replace(text, garbled))
