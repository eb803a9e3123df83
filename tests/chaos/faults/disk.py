"""Disks that are full or slow."""

import time

from support.sqs import Client, ServiceError, Unknown

from chaos.faults.base import Fault

# Below the 256 MiB that a node keeps in reserve.
LITTLE_BYTES = 128 << 20
# More than a log has preallocated.
FLOOD_BODY_BYTES, FLOOD_MESSAGES_MAX = 1 << 20, 100
FLOOD_CALL_TIMEOUT_S = 5
FLOOD_FAILURES_MAX = 10
# A process that has met the full disk just before there was room again is gone by then.
ENDING_S = 1


class NearlyFull(Fault):
    """One node has less free space than its reserve: it stops replicating, and the others keep accepting sends."""

    name, weight, needs = "disk-low", 1, ("disks",)

    def draw(self, source):
        self.hold_s = source.uniform(1, 15)

    def inject(self):
        self.world.disks[self.number].fill(LITTLE_BYTES)

    def heal(self):
        self.world.disks[self.number].empty()


class AllNearlyFull(Fault):
    """All nodes have less room than their reserve: sends are refused everywhere, and must be taken again afterwards."""

    name, weight, needs, serves = "disk-low-all", 1, ("disks",), False

    def describe(self):
        return f"all for {self.hold_s:.1f} s"

    def inject(self):
        for disk in self.world.disks.values():
            disk.fill(LITTLE_BYTES)

    def heal(self):
        for disk in self.world.disks.values():
            disk.empty()


class Full(Fault):
    """One node has no room at all: it stops replicating, or a write fails first and ends its process.

    Large messages use up the space that its log has preallocated.
    """

    name, weight, needs = "disk-full", 2, ("disks",)

    def inject(self):
        self.world.disks[self.number].fill(0)
        others = [n for n in self.world.nodes if n is not self.node]
        client = Client(others[0].endpoint, timeout_s=FLOOD_CALL_TIMEOUT_S)
        url = client.call("CreateQueue", QueueName="flood")["QueueUrl"]
        body, sent = "x" * FLOOD_BODY_BYTES, 0
        for attempts in range(FLOOD_MESSAGES_MAX):
            if not self.node.alive() or attempts - sent >= FLOOD_FAILURES_MAX:
                break
            try:
                client.call("SendMessage", QueueUrl=url, MessageBody=body)
                sent += 1
            except (ServiceError, Unknown):
                time.sleep(0.05)
        self.notes.append(f"{'ran on' if self.node.alive() else 'ended'} after {sent} MiB")
        client.close()

    def heal(self):
        self.world.disks[self.number].empty()
        self.node.ends_within(ENDING_S)
        self.start(self.node)
        # What was sent to fill the disk is not to fill it for ever.
        client = Client(self.world.nodes[self.number % len(self.world.nodes)].endpoint)
        client.call("DeleteQueue", QueueUrl=f"{self.node.endpoint}/000000000000/flood")
        client.close()


class Slow(Fault):
    """Every sync of one node takes 10 to 300 ms longer."""

    name, weight, needs = "disk-slow", 2, ("shim",)

    def draw(self, source):
        self.delay_s = source.uniform(0.01, 0.3)

    def describe(self):
        return f"syncs of n{self.number} take {self.delay_s * 1000:.0f} ms longer for {self.hold_s:.1f} s"

    def inject(self):
        self.world.shims[self.number].set(sync_delay_s=self.delay_s)

    def heal(self):
        self.world.shims[self.number].set()


class Hung(Slow):
    """No sync of one node completes, for long enough that it transfers its leaderships."""

    name, weight = "disk-hung", 1

    def draw(self, source):
        self.delay_s, self.hold_s = -1, source.uniform(8, 14)

    def describe(self):
        return f"syncs of n{self.number} hang for {self.hold_s:.1f} s"


KINDS = (NearlyFull, AllNearlyFull, Full, Slow, Hung)
