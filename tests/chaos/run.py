"""A run: load, faults one after the other as the seed deals them, and everything accounted for now and then."""

import random
import time
from contextlib import nullcontext

from support import panics
from support.workload import Load

from chaos.catalog import Catalog
from chaos.cellar import Cellar
from chaos.deliveries import Deliveries
from chaos.events import Events
from chaos.faults import KINDS, Course, family_of
from chaos.faults.base import carry_through
from chaos.functions import Functions
from chaos.leases import Leases
from chaos.pipes import Pipes, echo_server
from chaos.probe import Probe
from chaos.tiered import TieredStream

DRAIN_TIMEOUT_S = 180
# Load without a fault at the beginning, to compare with.
CALM_S = 5
# Above this delay between a producer's sends, all other clients slow down in proportion.
SLOWDOWN_FROM_S = 0.025


class Run:
    """One course of faults over a world. `wrong` holds what broke, `done` the outcomes."""

    def __init__(self, world, history, seed, names, say=print, drain_every=10, cellar_mb=0, even=False, think_s=0.01):
        self.world, self.history, self.seed, self.say = world, history, seed, say
        self.drain_every, self.cellar_mb, self.even, self.think_s = drain_every, cellar_mb, even, think_s
        self.names = [name for name in names if world.has(KINDS[name].needs)]
        self.left_out = [name for name in names if name not in self.names]
        self.done, self.wrong = [], []
        self.last_fault = None

    def go(self, minutes=None, count=None):
        """Runs until the time is over or so many faults were done, whichever is asked for."""
        endpoints = self.world.endpoints
        cellar = Cellar(endpoints, self.cellar_mb)
        cellar.fill()
        self.say(f"{len(cellar.kept)} messages lie in the cellar")
        self._torment(minutes, count, endpoints, cellar)
        if not self.wrong:
            self.wrong = cellar.count()
            self.history.mark("cellar", kept=len(cellar.kept), found=len(cellar.found), wrong=self.wrong)
            self.say(f"{len(cellar.found)} messages found in the cellar, {len(self.wrong)} wrong")

    def _torment(self, minutes, count, endpoints, cellar):
        end = time.monotonic() + minutes * 60 if minutes is not None else float("inf")
        course = Course(self.names, random.Random(self.seed), self.even)
        slowdown = max(1, self.think_s / SLOWDOWN_FROM_S)
        with (
            Load(
                endpoints,
                "chaos",
                seed=self.seed,
                think_s=self.think_s,
                history=self.history,
                stream=True,
                topics=True,
            ) as load,
            Catalog(endpoints, "register", self.history, seed=self.seed, slowdown=slowdown) as catalog,
            Leases(endpoints, "lease", self.history, seed=self.seed, slowdown=slowdown) as leases,
            self._objects(slowdown, load) as objects,
            Deliveries(endpoints, self.world.bucket, self.world.directory, self.seed, slowdown, objects) as deliveries,
            Functions(endpoints, self.world.directory, slowdown) as functions,
            self._hosted(slowdown, load) as hosted,
            Events(endpoints, slowdown) as events,
            echo_server(self.world.bucket[0]) as echo_url,
            Pipes(endpoints, slowdown, echo_url) as pipes,
            self._backups(slowdown, cellar, objects, deliveries, [events, pipes], [functions, hosted]) as self.world.backups,
            TieredStream(self.world, load, slowdown) if self.world.s3 else nullcontext() as tiered,
            Probe(self.world.directory / "probe", self.history) as self.probe,
        ):
            self.world.tiered_stream, self.world.hosted_function = tiered, hosted
            time.sleep(CALM_S)
            self._see_fifo_partition(load)
            since, until = time.monotonic() - CALM_S + 1, time.monotonic()
            calm, p99 = load.pauses(since, until), load.p99(since, until)
            self.say(f"without a fault: standard {calm[0]:.3f} s, FIFO {calm[1]:.3f} s between two sends at most")
            self.say(f"without a fault: p99 {p99[0] * 1000:.0f} and {p99[1] * 1000:.0f} ms")
            self.history.mark("calm", standard_p99_s=p99[0], fifo_p99_s=p99[1])
            try:
                while time.monotonic() < end and not self.wrong and (count is None or len(self.done) < count):
                    self._one(course.next(self.world), load)
                    self.wrong = load.violations() + catalog.crashed + leases.crashed + deliveries.crashed
                    self.wrong += functions.crashed + events.crashed + pipes.crashed + self._panics()
                    if not self.wrong and len(self.done) % self.drain_every == 0:
                        self._drain(load)
                        load.resume()
                if not self.wrong:
                    self._drain(load)
                if not self.wrong and self.world.backups:
                    self.wrong = self.world.backups.verify()
                if not self.wrong:
                    self._deliver(deliveries)
                if not self.wrong:
                    self._handle(functions)
                if not self.wrong:
                    self._verify_numbers("events", "rules and log filters", events)
                if not self.wrong:
                    self._verify_numbers("pipes", "schedules, table streams and pipes", pipes)
                if not self.wrong and hosted:
                    self._verify_hosted(hosted)
                if not self.wrong and objects:
                    self._verify_objects(objects)
                if not self.wrong and tiered:
                    self._verify_tiering(tiered)
            except (AssertionError, OSError) as error:  # a node that did not come back, a command that failed
                self.wrong = [f"{type(error).__name__}: {error}", *load.violations(), *self._panics()]
            self.summary = load.summary()

    def _one(self, fault, load):
        self.say(f"{fault.name}: {fault.describe()}")
        self.last_fault = fault
        outcome = carry_through(fault, load, self.history)
        if stall := self.probe.between(outcome.began, outcome.ended):
            outcome.notes.append(stall)
        outcome.notes += [f"{path.name} was set aside" for path in self.world.tidy()]
        self.done.append(outcome)
        self.say(outcome.row())

    def _panics(self):
        """Storage libraries report a full or damaged disk by a panic, which the node handles. Any other is a failure."""
        hit_disk = self.last_fault and family_of(self.last_fault.name) in ("disk", "damage", "outage")
        return [found for found in panics.take() if not (hit_disk and ("/raft-engine-" in found or "/sled-" in found))]

    def _drain(self, load):
        began = time.monotonic()
        self.wrong = load.drain(DRAIN_TIMEOUT_S)
        self.history.mark("drained", wrong=self.wrong)
        self.say(f"drained in {time.monotonic() - began:.1f} s: {len(self.wrong)} wrong")

    def _deliver(self, deliveries):
        self.wrong, found = deliveries.count()
        self.history.mark("deliveries", kept=len(deliveries.kept), found=found, wrong=self.wrong)
        self.say(f"{len(deliveries.kept)} records acknowledged, {found} in the bucket, {len(self.wrong)} wrong")

    def _handle(self, functions):
        self.wrong, found = functions.count()
        self.history.mark("functions", kept=len(functions.acknowledged), found=found, wrong=self.wrong)
        self.say(f"{len(functions.acknowledged)} records acknowledged, {found} handled by the function, {len(self.wrong)} wrong")

    def _verify_numbers(self, name, title, workload):
        self.wrong, expected, found = workload.count()
        self.history.mark(name, kept=expected, found=found, wrong=self.wrong)
        self.say(f"{title}: {expected} deliveries expected, {found} found, {len(self.wrong)} wrong")

    def _backups(self, slowdown, cellar, objects, deliveries, producers, functions):
        if "restore" not in self.names:
            return nullcontext()
        from chaos.backups import Backups  # only this fault needs boto3

        return Backups(self.world, slowdown, cellar, objects, deliveries, producers, list(filter(None, functions)), self.say)

    def _hosted(self, slowdown, load):
        if not self.world.has_host:
            return nullcontext()
        from chaos.hosted import HostedFunction  # only this option needs boto3

        return HostedFunction(self.world.endpoints, self.world.directory, slowdown, load.crashed)

    def _verify_hosted(self, hosted):
        self.say("waiting for the hosted function")
        result = hosted.verify()
        self.wrong = result["wrong"]
        self.history.mark("hosted", **result)

    def _objects(self, slowdown, load):
        if not self.world.has_buckets:
            return nullcontext()
        from chaos.objects import Objects  # only this option needs boto3

        return Objects(self.world.endpoints, self.seed, slowdown, load.crashed)

    def _verify_objects(self, objects):
        self.say("reading the objects and their notifications")
        result = objects.verify()
        self.wrong = result["wrong"]
        self.history.mark("objects", **result)

    def _verify_tiering(self, tiered):
        self.say("replaying the tiered streams")
        result = tiered.verify()
        self.wrong = result["wrong"]
        self.history.mark("tiering", **result)

    def _see_fifo_partition(self, load):
        deadline = time.monotonic() + DRAIN_TIMEOUT_S
        while load.fifo_partition is None:
            if time.monotonic() > deadline:
                raise AssertionError("no FIFO message was ever received")
            time.sleep(0.1)
        self.world.fifo_partition = load.fifo_partition
