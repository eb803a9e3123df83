"""Backups under load, which are restored and checked while the run continues."""

import random

from chaos.faults.base import Fault


class Restore(Fault):
    """A full or incremental backup, sometimes just after another node has crashed."""

    name, weight, needs = "restore", 1, ("buckets",)

    def draw(self, source: random.Random) -> None:
        self.is_incremental, self.is_degraded = source.random() < 0.5, source.random() < 0.3
        self.other = source.choice([node for node in self.world.nodes if node is not self.node])

    def describe(self) -> str:
        kind = "incremental" if self.is_incremental else "full"
        return f"{kind} backup at n{self.number}" + f", with n{self.other.number} down" * self.is_degraded

    def inject(self) -> None:
        self.world.backups.wait()
        if self.is_degraded:
            self.other.kill()
        self.world.backups.take(self.node, self.is_incremental)

    def heal(self) -> None:
        self.start(self.other)


KINDS = (Restore,)
