"""Volume snapshots that return to their node, or are started as a second one."""

import shutil
import time

from support.volumes import revert, snapshot

from chaos.faults.base import Fault

# Longer than peers take to store that a node has advanced.
SNAPSHOT_AGE_S = 2.5


class Revert(Fault):
    """A node returns from a snapshot."""

    name = "revert"

    def inject(self):
        old = snapshot(self.node, self.world.directory / "snapshot")
        time.sleep(SNAPSHOT_AGE_S)
        self.crash()
        revert(self.node, old)
        shutil.rmtree(old)

    def crash(self):
        self.node.kill()

    def heal(self):
        self.start(*self.world.nodes)


class RevertBesideLag(Revert):
    """It returns together with a node that lags. The node that has all writes returns later."""

    name, serves = "revert-lagging", False

    def draw(self, source):
        self.lagging, self.current = source.sample([node for node in self.world.nodes if node is not self.node], 2)

    def crash(self):
        self.lagging.kill()
        time.sleep(self.settle_s)
        self.node.kill()
        self.current.kill()

    def inject(self):
        super().inject()
        self.start(self.node, self.lagging)


class Duplicate(Fault):
    """A copy of a node runs on the spare machine, and claims the original's address. The original may be down."""

    name = "duplicate"

    def draw(self, source):
        self.kills = source.random() < 0.5

    def inject(self):
        spare = self.world.spare()
        if self.kills:
            self.node.kill()
        snapshot(self.node, spare.data_dir)
        spare.environment["LEVADA_PEERS_ADDRESS"] = self.world.peer(self.node)
        spare.launch()

    def heal(self):
        spare = self.world.spare()
        assert spare.status("/health/serving") != 200, spare.log_tail()
        self.start(self.node)
        time.sleep(self.settle_s)
        spare.kill()
        spare.wipe()
        del spare.environment["LEVADA_PEERS_ADDRESS"]


KINDS = (Revert, RevertBesideLag, Duplicate)
