"""Outages that outlast the repair delay, so that replicas move to other nodes and back."""

import random
import time

from support import repair
from support.nodes import Node

from chaos.faults.aim import CATALOG
from chaos.faults.base import RECOVERY_TIMEOUT_S, Fault


class Death(Fault):
    """A node stays down until its replicas have moved. Sometimes it returns with an empty disk."""

    name, weight = "death", 2
    needs: tuple[str, ...] = ("five nodes",)

    def draw(self, source: random.Random) -> None:
        self.loses_disk = source.random() < 0.25
        self.other = source.choice([node for node in self.world.nodes if node is not self.node])

    def describe(self) -> str:
        return f"n{self.number} until repaired"

    def live_nodes(self) -> list[Node]:
        return [node for node in self.world.nodes if node is not self.node and node.alive()]

    def wait_repaired(self) -> None:
        started = time.monotonic()
        repair.wait_repaired(self.live_nodes(), RECOVERY_TIMEOUT_S)
        self.notes.append(f"repaired after {time.monotonic() - started:.1f} s")

    def inject(self) -> None:
        self.node.kill()
        self.wait_repaired()

    def heal(self) -> None:
        if self.loses_disk:
            self.node.wipe()
            self.notes.append(f"n{self.number} lost its disk")
        self.start(*self.world.nodes)


class TwoDeaths(Death):
    """A second node dies after the first repair. The last three nodes must end up with every partition."""

    name = "two-deaths"

    def describe(self) -> str:
        return f"n{self.number}, then n{self.other.number}, each until repaired"

    def inject(self) -> None:
        super().inject()
        self.other.kill()
        self.wait_repaired()


class KillDuringRepair(Death):
    """The catalog's leader or the target of a move is killed during a repair, and restarted."""

    name, serves = "repair-kill", False

    def draw(self, source: random.Random) -> None:
        super().draw(source)
        self.kills_leader = source.random() < 0.5
        self.down_s = source.uniform(0, 12)

    def describe(self) -> str:
        victim = "the catalog's leader" if self.kills_leader else "a target"
        return f"n{self.number} until repaired; {victim} for {self.down_s:.1f} s"

    def inject(self) -> None:
        self.node.kill()
        target = repair.wait_for_target(self.live_nodes(), RECOVERY_TIMEOUT_S)
        victim = (self.world.leader_of(CATALOG) if self.kills_leader else target) or self.other
        victim.kill()
        self.notes.append(f"killed n{victim.number}")
        time.sleep(self.down_s)
        self.start(victim)
        self.wait_repaired()


class ReturnDuringRepair(Death):
    """The dead node returns as soon as its replicas start to move."""

    name, weight = "repair-return", 1

    def describe(self) -> str:
        return f"n{self.number} until the repair starts"

    def inject(self) -> None:
        self.hold_s = 0
        self.node.kill()
        repair.wait_for_target(self.live_nodes(), RECOVERY_TIMEOUT_S)


class LongPause(Death):
    """A node is frozen until its replicas have moved, and resumes as a stale leader."""

    name, weight = "long-pause", 1

    def inject(self) -> None:
        self.node.pause()
        self.wait_repaired()

    def heal(self) -> None:
        self.node.resume()


class LongOneWay(Death):
    """A node's packets to its peers are dropped until its replicas have moved. Clients still reach the node."""

    name, weight, needs = "long-one-way", 1, ("five nodes", "network")

    def inject(self) -> None:
        for peer in self.live_nodes():
            self.world.network.cut(self.number, peer.number)
        self.wait_repaired()

    def heal(self) -> None:
        self.world.network.mend()


KINDS = (Death, TwoDeaths, KillDuringRepair, ReturnDuringRepair, LongPause, LongOneWay)
