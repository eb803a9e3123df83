"""Runs the backlogs, the churn and the restarts on three nodes, and samples the nodes."""

import functools
import itertools
import threading
import time
import traceback
from collections import Counter

from support.boto import client
from support.sqs import ACCESS_KEY, SECRET_KEY

from soak import samples
from soak.backlog import BATCH, Backlog

SAMPLE_S = 10
SAMPLES_MIN = 20
PROGRESS_S = 300
# The FIFO queue has this fraction of the standard queue's backlog and rate.
FIFO_DIVISOR = 10


class Soak:
    def __init__(self, cluster, options):
        self.cluster, self.options = cluster, options
        self.samples, self.restart_minutes, self.errors, self.cycles = [], [], [], Counter()
        self.stopping = threading.Event()
        # Held during a restart and during a cycle, so that every error of a cycle is a fault.
        self.all_nodes_up = threading.Lock()
        self.victims = itertools.cycle(itertools.product(("stop", "kill"), cluster.nodes[1:]))
        self.kinds = itertools.cycle(options.kinds)
        self.connectors = [self.connector(node) for node in cluster.nodes]
        self.backlogs = {
            Backlog(cluster.endpoints, "backlog", options.backlog): options.rate,
            Backlog(cluster.endpoints, "backlog.fifo", options.backlog // FIFO_DIVISOR): options.rate / FIFO_DIVISOR,
        }

    @staticmethod
    def connector(node):
        """Clients retry, because their idle connections break when a node restarts."""
        create = functools.partial(client, endpoint=node.endpoint, retries={"total_max_attempts": 5})
        root = functools.cache(lambda service: create(service, access_key=ACCESS_KEY, secret_key=SECRET_KEY))
        return lambda service, *key: create(service, access_key=key[0], secret_key=key[1]) if key else root(service)

    def minutes(self):
        return (time.monotonic() - self.started) / 60

    def run(self):
        for backlog in self.backlogs:
            backlog.fill()
        self.started = time.monotonic()
        duration_s = self.options.minutes * 60
        tasks = [(backlog.step, BATCH / rate) for backlog, rate in self.backlogs.items()]
        tasks += [(self.churn, self.options.churn_seconds), (self.restart, self.options.restart_minutes * 60)]
        tasks += [(self.sample, min(SAMPLE_S, duration_s / SAMPLES_MIN)), (self.print_progress, PROGRESS_S)]
        threads = [threading.Thread(target=self.repeat, args=task, daemon=True) for task in tasks]
        for thread in threads:
            thread.start()
        try:
            self.stopping.wait(duration_s)
        finally:
            self.stopping.set()
        for thread in threads:
            thread.join()
        for backlog in self.backlogs:
            self.attempt(functools.partial(backlog.consume_down_to, 0))

    def repeat(self, task, interval_s):
        due = time.monotonic() + interval_s
        while not self.stopping.wait(max(0, due - time.monotonic())):
            self.attempt(task)
            due = max(due + interval_s, time.monotonic())

    def attempt(self, task):
        """An error fails the run at its end, so that the samples are complete."""
        try:
            task()
        except Exception:
            self.errors.append(f"minute {self.minutes():.1f}: {traceback.format_exc()}")
            print(self.errors[-1], flush=True)

    def churn(self):
        kind, number = next(self.kinds), self.cycles.total()
        self.cycles[kind.__name__] += 1
        with self.all_nodes_up:
            kind(self.connectors[self.cycles[kind.__name__] % len(self.connectors)], f"soak-{number}")

    def restart(self):
        method, node = next(self.victims)
        with self.all_nodes_up:
            self.restart_minutes.append(self.minutes())
            getattr(node, method)()
            node.start()
            self.cluster.wait_whole()

    def sample(self):
        stable, *others = self.cluster.nodes
        if not stable.alive():
            self.stopping.set()
            raise AssertionError(f"node {stable.number} has exited\n{stable.log_tail()}")
        self.samples.append(samples.measure(stable, self.minutes()))
        for node in others:
            try:
                self.samples.append(samples.measure(node, self.minutes()))
            except (FileNotFoundError, ProcessLookupError, KeyError):
                continue  # The node is restarting.
        samples.write_csv(self.samples, self.options.dir / "samples.csv")

    def stable_samples(self):
        return [sample for sample in self.samples if sample.node == self.cluster.nodes[0].number]

    def totals(self):
        sent = sum(backlog.sent for backlog in self.backlogs)
        return f"{sent:,} messages, {self.cycles.total():,} resource cycles, {len(self.restart_minutes)} restarts, {len(self.errors)} errors"

    def print_progress(self):
        last = self.stable_samples()[-1]
        use = f"{last.memory_mib:.0f} MiB of memory, {last.open_files} open files, {last.disk_mib:.0f} MiB on disk"
        print(f"minute {self.minutes():.0f} of {self.options.minutes:g}: {self.totals()}; {use}", flush=True)
