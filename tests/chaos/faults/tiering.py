"""Failures of the object store of tiered storage, and of nodes during an upload."""

import contextlib
import os
import random
import time
from pathlib import Path

from support.nodes import Node

from chaos.faults.base import Fault

UPLOAD_TIMEOUT_S = 20
# Only a PUT leaves this much unread data on a connection.
UPLOAD_BYTES_MIN = 16 << 10


class StoreKill(Fault):
    """The store is killed and restarted."""

    name, weight, needs = "store-kill", 2, ("tiering",)

    def draw(self, source: random.Random) -> None:
        self.hold_s = source.uniform(3, 15)

    def describe(self) -> str:
        return f"the store for {self.hold_s:.1f} s"

    def inject(self) -> None:
        self.world.s3.stop()

    def heal(self) -> None:
        self.world.s3.start()


class StorePause(StoreKill):
    """The store is frozen, so that requests hang and take effect late."""

    name = "store-pause"

    def inject(self) -> None:
        self.world.s3.pause()

    def heal(self) -> None:
        self.world.s3.resume()


class UploadKill(Fault):
    """A node is killed with a PUT in flight. The store is frozen until then, so that the upload cannot complete."""

    name, weight, needs = "upload-kill", 2, ("tiering",)

    def describe(self) -> str:
        return f"an uploading node for {self.hold_s:.1f} s"

    def inject(self) -> None:
        self.world.s3.pause()
        self.world.tiered_stream.fill_block()
        deadline = time.monotonic() + UPLOAD_TIMEOUT_S
        while not (uploader := self.uploader()) and time.monotonic() < deadline:
            time.sleep(0.2)
        self.number: int = (uploader or self.node).number
        self.notes.append(f"n{self.number} had {'a' if uploader else 'no'} PUT in flight")
        self.interrupt()
        self.world.s3.resume()

    def interrupt(self) -> None:
        self.node.kill()

    def heal(self) -> None:
        self.start(self.node)

    def uploader(self) -> Node | None:
        """A node whose PUT is waiting in the store's receive queue."""
        senders = {
            remote
            for local, remote, unread, _ in connections(self.world.s3.process.pid)
            if local.endswith(f":{self.world.s3.port:04X}") and unread >= UPLOAD_BYTES_MIN
        }
        nodes = (node for node in self.world.nodes if senders and node.alive())
        return next((node for node in nodes if senders & local_addresses(node.process.pid)), None)


class UploadPause(UploadKill):
    """The node is frozen instead, and continues its upload as a deposed leader."""

    name, weight = "upload-pause", 1

    def interrupt(self) -> None:
        self.node.pause()

    def heal(self) -> None:
        self.node.resume()


def connections(pid: int) -> list[tuple[str, str, int, str]]:
    """The local address, remote address, unread bytes and inode of each TCP socket in a process's network namespace."""
    rows = map(str.split, Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:])
    return [(row[1], row[2], int(row[4].partition(":")[2], 16), row[9]) for row in rows]


def local_addresses(pid: int) -> set[str]:
    """The local addresses of a process's own TCP sockets."""
    files = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            files.add(os.readlink(descriptor))
    return {local for local, _, _, inode in connections(pid) if f"socket:[{inode}]" in files}


KINDS = (StoreKill, StorePause, UploadKill, UploadPause)
