"""Finds the live part of a stopped node's Raft log, so that injected corruption does not miss it."""

import zlib

FILE_HEADER_BYTES = 69
BATCH_HEADER_BYTES = 16
CRC_BYTES = 4


def valid_bytes(path):
    """The end of a file's last valid batch. What follows is preallocated, or left from the file's previous use."""
    content, end = path.read_bytes(), FILE_HEADER_BYTES
    while True:
        length, footer = int.from_bytes(content[end : end + 7], "big"), int.from_bytes(content[end + 8 : end + 16], "big")
        if not BATCH_HEADER_BYTES <= footer < length - CRC_BYTES or end + length > len(content):
            return end
        checked, stored = content[end + footer : end + length - CRC_BYTES], content[end + length - CRC_BYTES : end + length]
        if zlib.crc32(checked) ^ int(path.stem) != int.from_bytes(stored, "little"):
            return end
        end += length


def newest(node):
    """The newest file, and its valid length."""
    path = max((node.data_dir / "log").glob("*.raftlog"))
    return path, valid_bytes(path)
