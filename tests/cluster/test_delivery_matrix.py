"""Every supported pair of source and target under every condition, on three nodes.

Records are sent through the first node, and the status is read from the last.
"""

import html
import re
import secrets
from contextlib import contextmanager

import pytest
from support import released
from support.guarded import ACCOUNT, guarded_cluster
from support.keys import ROOT
from support.nodes import Cluster, binary
from support.operate import eventually, levada
from support.quotas import Tenant, throttled
from support.remotes import remote_config
from support.routes import (
    Alarm, ApiDestination, Bucket, Bus, DefaultBus, DeliveryStream, Endpoint, Function, LogGroup, Pipe, Queue, Remote, RemoteStream, RemoteTopic,
    Rule, Schedule, Served, Server, Site, Stack, Stream, StreamPipe, Table, TablePipe, Topic, each,
)

TARGETS = {
    Topic: [Queue, Function, DeliveryStream, Endpoint],
    Rule: [Queue, Topic, Stream, DeliveryStream, Function, Bus, LogGroup],
    Bucket: [Queue, Topic, Function, DefaultBus],
    LogGroup: [Stream, DeliveryStream, Function],
    Function: [Queue, Topic, Function, Bus, Bucket],
    DeliveryStream: [Bucket, Endpoint],
    Alarm: [Topic, Function],
    Stack: [Topic],
    Queue: [Function],
    Stream: [Function],
}
# These require format 6. They run separately, because `levada doctor` lists at most 50 problems.
NEWER_TARGETS = {
    Rule: [ApiDestination],
    Schedule: [Queue, Topic, Stream, DeliveryStream, Function, Bus],
    Pipe: [Queue, Topic, Stream, DeliveryStream, Function, Bus, LogGroup, ApiDestination, Remote],
    StreamPipe: [Queue, RemoteStream],
    TablePipe: [Topic, RemoteTopic],
    Table: [Stream, Function],
}
# As on AWS, these drop a record that is denied or whose target is missing. All others retry it.
DROPPING = {(Topic, Queue), (Topic, Function), (Topic, Endpoint), (Stack, Topic)}
# Exceeds Firehose's longest delay between retries.
TIMEOUT_S = 180
CONFIG = """
[sqs]
deleted_name_wait_secs = 0
[kinesis]
limits = true
[delivery.lambda]
endpoint = "{url}"
"""


class Pair:
    def __init__(self, cluster, site, source, target):
        self.cluster, self.kinds = cluster, (source, target)
        self.source, self.target, self.tokens = source(site), target(site), set()
        self.source.connect(self.target)
        self.is_mapping = source in (Queue, Stream, Table) and target is Function
        self.fault, self.repair = None, lambda: None

    def send(self, padding=""):
        self.tokens.add(self.source.produce(padding))

    def deny(self):
        """Functions and delivery streams have no policy that can deny; test_delivery_guards.py uses roles for them."""
        resource = self.source if self.is_mapping else self.target
        if hasattr(resource, "set_policy"):
            resource.deny(True)
            self.fault, self.repair = "denied", lambda: resource.deny(False)

    def remove_target(self):
        """The default bus cannot be deleted, and a mapping ends with its function."""
        if not self.is_mapping and not isinstance(self.target, DefaultBus):
            self.target.delete()
            self.fault, self.repair = "not_found", self.target.create

    def throttle(self):
        """Only streams and servers outside the cluster throttle deliveries."""
        if isinstance(self.target, Served):
            if not self.is_mapping:
                self.target.delete()
            self.target.respond(429)
            self.fault, self.repair = "failed" if self.is_mapping else "throttled", lambda: self.target.respond(200)

    def hold(self):
        """Makes records wait at their source, if it retries."""
        if isinstance(self.target, DeliveryStream):
            self.remove_target()
        elif isinstance(self.target, Served):
            self.throttle()
        elif self.kinds not in DROPPING:
            self.deny()

    def metric(self, pattern):
        return sum(int(value) for node in self.cluster.nodes for value in re.findall(rf"(?m)^{pattern} (\d+)$", node.text("/metrics")))

    def attempts(self, result):
        # Firehose interprets the responses of each kind of endpoint itself. A synchronous invocation has one kind of error.
        result = "failed" if result != "delivered" and self.kinds in ((DeliveryStream, Endpoint), (Pipe, Function)) else result
        return self.metric(rf'levada_delivery_attempts_total\{{source="{self.source.service}",target="{self.target.service}",result="{result}"\}}')

    def dropped(self):
        return self.metric(rf"levada_records_dropped_total\{{.*{self.source.name}.*\}}")

    def console_status(self):
        page = self.cluster.nodes[-1].text(f"/console/topology?focus={self.source.name}")
        rows = [row for row in re.findall(r"<tr.*?</tr>", page, re.S) if self.source.name in row and self.target.name in row]
        return html.unescape(re.search(r'data-label="Status">(.*?)</td>', rows[0], re.S)[1]) if rows else ""

    def wait(self, check, what):
        def describe():
            kinds = [kind.__name__ for kind in self.kinds]
            counts = f"{self.attempts('delivered')} delivered, {self.dropped()} dropped"
            return f"{kinds}: {what}; {counts}; {self.console_status()}\n{self.cluster.logs(30)}"

        eventually(check, TIMEOUT_S, describe, interval_s=0.5)

    def assert_failing(self):
        self.wait(lambda: self.attempts(self.fault), f"no {self.fault} attempt")
        self.wait(lambda: 'class="refused"' in self.console_status() and "The destination does not exist" not in self.console_status(), "no error")
        if self.fault != "not_found":
            assert not self.tokens & self.target.received(), self.kinds
        if self.kinds in DROPPING and self.fault != "throttled":
            self.wait(self.dropped, "no drop was counted")
            self.tokens.clear()

    def assert_delivered(self):
        is_lossless = bool(self.tokens)
        if not is_lossless:
            self.send()
        if self.fault == "not_found" and isinstance(self.target, Bus):
            # The waiting event can reach the new bus before the bus has a rule.
            self.wait(lambda: self.attempts("delivered"), "the event was not retried")
            self.tokens = {self.source.produce()}
        self.wait(lambda: self.tokens <= self.target.received(), "a record is missing")
        assert not (is_lossless and self.dropped()), self.kinds
        # Only a failing stack is part of the topology.
        healthy = "^$" if isinstance(self.source, Stack) else "OK|On failure"
        self.wait(lambda: re.search(healthy, self.console_status()), "the error remains")

    def is_reported(self, report):
        lines = [line for line in report.splitlines() if "cannot deliver to" in line or "failing to process" in line]
        return any(self.source.name in line and self.target.name in line for line in lines)


@contextmanager
def connected(matrix, program=None):
    with Server() as server, guarded_cluster(LEVADA_PARTITIONS="2", LEVADA_SQS_DELETED_NAME_WAIT_SECS="0") as central:
        remotes = "" if program else remote_config("central", central.endpoints[0], ROOT)
        cluster = Cluster(3, extra_config=CONFIG.format(url=server.url) + remotes)
        for node in cluster.nodes:
            node.binary = program or binary()
        with cluster:
            site = Site(cluster.nodes[0], server, Site(central.nodes[0], server))
            kinds = [(source, target) for source, targets in matrix.items() for target in targets]
            yield cluster, each(kinds, lambda pair: Pair(cluster, site, *pair))


def doctor(cluster):
    """One line for each finding. The text output would group similar ones."""
    return levada("doctor", "--json", endpoint=cluster.nodes[-1].endpoint, check=False).stdout


def catch_up(cluster):
    """Collecting the topology brings a node's catalog up to date."""
    for node in cluster.nodes:
        levada("doctor", endpoint=node.endpoint, check=False)


def saturate_streams(_, pairs):
    def is_throttled(pair):
        pair.target.saturate()
        pair.send(" " + secrets.token_urlsafe(700_000))
        return pair.attempts("throttled")

    for pair in pairs:
        if isinstance(pair.target, Stream):
            pair.wait(lambda pair=pair: is_throttled(pair), "the stream did not throttle")


def fill_quota(cluster, pairs):
    """New data is rejected, while the records that wait must still be delivered, within the overdraft."""
    filler, tenant = Queue(pairs[0].source.site), Tenant(cluster.nodes[0], ACCOUNT)
    for _ in range(12):
        filler.send("x" * 250_000)
    tenant.limit(stored_bytes=10**9)
    eventually(lambda: tenant.stored() >= 3_000_000)
    tenant.limit(stored_bytes=tenant.stored() - 20_000)
    eventually(lambda: throttled(filler.produce))
    # The notifications of alarms and stacks are not subject to the quota.
    sources = [pair.source for pair in pairs if not isinstance(pair.source, (Alarm, Stack))]
    assert all(each(sources, lambda source: throttled(source.produce)))


def restart(cluster, _):
    for node in cluster.nodes:
        node.kill()
        node.start()
        cluster.wait_whole()


CONDITIONS = {
    "success": (None, None),
    "deny": (Pair.deny, None),
    "missing target": (Pair.remove_target, None),
    "throttling": (Pair.throttle, saturate_streams),
    "full quota": (Pair.hold, fill_quota),
    "restart": (Pair.hold, restart),
}


@pytest.mark.parametrize("condition", CONDITIONS)
@pytest.mark.parametrize("matrix", [TARGETS, NEWER_TARGETS], ids=["notifications", "pipes"])
def test_every_pair(condition, matrix):
    break_target, meanwhile = CONDITIONS[condition]
    with connected(matrix) as (cluster, pairs):
        if break_target:
            each(pairs, break_target)
        catch_up(cluster)
        each(pairs, Pair.send)
        broken = [pair for pair in pairs if pair.fault]
        each(broken, Pair.assert_failing)
        report = doctor(cluster)
        assert [pair.kinds for pair in pairs if pair.is_reported(report)] == [pair.kinds for pair in broken], report
        if meanwhile:
            meanwhile(cluster, pairs)

        each(broken, lambda pair: pair.repair())
        catch_up(cluster)
        waiting = pairs
        if meanwhile is fill_quota:
            # A pipe's local copy of a stream record frees no storage, so it waits for the quota.
            waiting = [pair for pair in pairs if isinstance(pair.source, (StreamPipe, TablePipe)) and not isinstance(pair.target, Remote)]
            each([pair for pair in pairs if pair not in waiting], Pair.assert_delivered)
            each(waiting, lambda pair: pair.wait(lambda: "stored_bytes" in pair.console_status(), "the quota was ignored"))
            Tenant(cluster.nodes[0], ACCOUNT).limit(stored_bytes=10**9)
        each(waiting, Pair.assert_delivered)
        # A restart resets the counters.
        each(broken if meanwhile is restart else pairs, lambda pair: pair.wait(lambda: pair.attempts("delivered"), "no metric"))
        report = doctor(cluster)
        assert not [pair.kinds for pair in pairs if pair.is_reported(report)], report


@pytest.mark.parametrize("released_binary", [released.FORMAT_5], indirect=True)
def test_records_that_an_earlier_release_left_waiting_are_delivered(released_binary):
    with connected(TARGETS, released_binary) as (cluster, pairs):
        # That release ignores most denials, and drops a queue's copy at once.
        waiting = [pair for pair in pairs if isinstance(pair.target, Served) or pair.kinds not in DROPPING | {(Bucket, DefaultBus)}]
        each(waiting, lambda pair: pair.throttle() if isinstance(pair.target, Served) else pair.remove_target())
        catch_up(cluster)
        each(pairs, Pair.send)
        eventually(lambda: len(re.findall("cannot deliver to|cannot be delivered|failing to process", doctor(cluster))) >= len(waiting) - 2)
        released.migrate(cluster)
        each(waiting, lambda pair: pair.repair())
        each(pairs, Pair.assert_delivered)
