"""Bits that flip in the files of a stopped node. The others are a majority, so it must be whole again by itself."""

import os

from support import log_files

from chaos.faults.base import Fault

SECTOR_BYTES = 512


class Damage(Fault):
    """kill -9 of one node, and 1 to 8 bits of one file under `folder` are flipped before it starts again."""

    folder = ""

    def draw(self, source):
        self.hold_s = source.uniform(0, 2)
        self.which = source.random()
        self.places = [(source.random(), source.randrange(8)) for _ in range(source.randrange(1, 9))]

    def describe(self):
        return f"{len(self.places)} bits under {self.folder}/ of n{self.number}"

    def files(self):
        return sorted(p for p in (self.node.data_dir / self.folder).rglob("*") if p.is_file() and p.stat().st_size)

    def inject(self):
        self.node.kill()
        files = self.files()
        if not files:
            self.notes.append("there was no file")
            return
        path = files[int(self.which * len(files))]
        size = written_bytes(path)
        with open(path, "r+b") as file:
            for where, bit in self.places:
                offset = int(where * size)
                byte = os.pread(file.fileno(), 1, offset)[0]
                os.pwrite(file.fileno(), bytes([byte ^ 1 << bit]), offset)
        self.notes.append(f"{path.relative_to(self.node.data_dir)}, {size} bytes")

    def heal(self):
        self.start(self.node)


def written_bytes(path):
    """The size of a file without its unused end, in which a flipped bit would prove nothing."""
    if path.suffix in (".raftlog", ".rewrite"):
        return min(log_files.valid_bytes(path), path.stat().st_size)
    content = path.read_bytes().rstrip(b"\0")
    return max(1, len(content))


class DamagedLog(Damage):
    """In the Raft log."""

    name, weight, folder = "flip-log", 1, "log"

    def files(self):
        # A file that is reserved for later use holds no entries.
        return [path for path in super().files() if path.suffix in (".raftlog", ".rewrite")]


class DamagedRewrite(Damage):
    """In the newest file to which the log has moved old entries and votes."""

    name, weight, folder = "flip-rewrite", 1, "log"

    def files(self):
        return [path for path in super().files() if path.suffix == ".rewrite"][-1:]


class DamagedBlocks(Damage):
    """In the segments that hold payloads."""

    name, weight, folder = "flip-blocks", 1, "blocks"


class DamagedCheckpoints(Damage):
    """In the page files, the manifests and their index."""

    name, weight, folder = "flip-checkpoint", 1, "checkpoints"


class TruncatedLog(Damage):
    """The newest log file loses up to half of its batches."""

    name = "truncate-log"

    def describe(self):
        return f"the newest log file of n{self.number}"

    def inject(self):
        self.node.kill()
        self.damage(*log_files.newest(self.node))

    def damage(self, path, size):
        os.truncate(path, int(size * (1 + self.which) / 2))


class MisdirectedWrite(TruncatedLog):
    """A sector from the end of the newest log file is written over an earlier one."""

    name = "misdirect-log"

    def damage(self, path, size):
        source = max(size - SECTOR_BYTES, 0)
        with open(path, "r+b") as file:
            sector = os.pread(file.fileno(), SECTOR_BYTES, source)
            os.pwrite(file.fileno(), bytes(SECTOR_BYTES), source)
            os.pwrite(file.fileno(), sector, int(self.which * source))


KINDS = (DamagedLog, DamagedRewrite, DamagedBlocks, DamagedCheckpoints, TruncatedLog, MisdirectedWrite)
