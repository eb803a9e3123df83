"""Restarts in good order: SIGTERM, which hands leaders over, then the same binary again. One node, or each in turn."""

import time

from chaos.faults.base import RECOVERY_TIMEOUT_S, Fault


def stop(node):
    """Ends a node by SIGTERM, which it must obey by itself."""
    assert node.stop(), f"node {node.number} did not end by itself after SIGTERM\n{node.log_tail()}"


class Restart(Fault):
    """One node."""

    name, weight = "restart", 1

    def draw(self, source):
        self.hold_s = source.uniform(0, 1)

    def inject(self):
        stop(self.node)

    def heal(self):
        self.start(self.node)


class Rolling(Fault):
    """Each in turn, as an operator upgrades: the next when the last is ready and the cluster whole."""

    name, weight = "rolling", 1

    def draw(self, source):
        self.hold_s = 0
        self.between_s = source.uniform(0, 1)

    def describe(self):
        return "all, one after the other"

    def inject(self):
        for node in self.world.nodes:
            stop(node)
            node.start()
            self.world.wait_whole(RECOVERY_TIMEOUT_S)
            time.sleep(self.between_s)


class MixedVersions(Fault):
    """Some nodes are rolled back to the last release. One node is killed, and then they are upgraded again."""

    name, needs = "upgrade", ("old binary",)

    def draw(self, source):
        self.old = source.sample(self.world.nodes, source.randrange(1, len(self.world.nodes)))

    def describe(self):
        return f"nodes {[node.number for node in self.old]} run the last release, n{self.number} is killed"

    def switch(self, binary):
        for node in self.old:
            self.world.wait_whole(RECOVERY_TIMEOUT_S)
            node.upgrade(binary)

    def inject(self):
        self.switch(self.world.old_binary)
        self.node.kill()

    def heal(self):
        self.node.start(RECOVERY_TIMEOUT_S)
        self.switch(None)


KINDS = (Restart, Rolling, MixedVersions)
