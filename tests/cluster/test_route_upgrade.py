"""Routes that release 0.3.0 left in progress continue from their positions.

Each route delivers two records, and is then stopped by a failing target with a third in flight. A fourth follows the upgrade.
"""

import base64
import json
from collections import Counter

import pytest
from support import released
from support.kinesis import wait_active
from support.nodes import Cluster
from support.operate import eventually, levada
from support.routes import (
    Bucket, DeliveryStream, Function, LogGroup, Pipe, Queue, Server, Site, Stream, StreamDelivery, StreamPipe, Table, TablePipe, each, tokens_in,
)

pytestmark = pytest.mark.parametrize("released_binary", [released.FORMAT_6], indirect=True)

# Exceeds Firehose's longest delay between retries.
TIMEOUT_S = 180
CONFIG = '[delivery.lambda]\nendpoint = "{url}"\n'
ROUTES = [
    (Queue, Function), (Stream, Function), (Table, Function), (Pipe, Function), (StreamPipe, Function), (TablePipe, Function),
    (DeliveryStream, Bucket), (StreamDelivery, Bucket), (LogGroup, Stream), (Table, Stream),
]


class Route:
    def __init__(self, site, source, target, is_resharded=False):
        self.name = f"{source.__name__} to {target.__name__}" + " after a reshard" * is_resharded
        self.source, self.target, self.is_resharded, self.log = source(site), target(site), is_resharded, []
        self.source.connect(self.target)

    def reshard(self):
        stream = getattr(self.source, "source", self.source)
        if self.is_resharded:
            stream.api.update_shard_count(StreamName=stream.name, TargetShardCount=2, ScalingType="UNIFORM_SCALING")
            wait_active(stream.api, stream.name)

    def fail(self, is_failing):
        """A Deny retains the records that the target has already received."""
        self.target.fail(is_failing) if isinstance(self.target, Function) else self.target.deny(is_failing)

    def arrivals(self):
        """The records at the target, with their repetitions. A stream returns only new payloads, and other targets return all."""
        self.log = self.log * isinstance(self.target, Stream) + [token for data in self.target.payloads() for token in tokens_in(data)]
        return self.log

    def wait_for(self, tokens):
        eventually(lambda: set(tokens) <= set(self.arrivals()), TIMEOUT_S, lambda: f"{self.name}: a record is missing")


class RecordingServer(Server):
    """Also records the tokens of the requests that it rejects."""

    def __init__(self):
        super().__init__()
        self.rejected = set()

    def respond(self, request):
        tokens = tokens_in(request.body)
        response = super().respond(request)
        if response[0] != 200:
            self.rejected.update(tokens)
        return response


def catch_up(cluster):
    """Collecting the topology brings a node's catalog up to date."""
    return [levada("doctor", endpoint=endpoint, check=False).stdout for endpoint in cluster.endpoints][-1]


def started(server, binary):
    cluster = Cluster(3, extra_config=CONFIG.format(url=server.url))
    for node in cluster.nodes:
        node.binary = binary
    return cluster


def test_routes_continue_after_their_checkpoints(released_binary):
    with RecordingServer() as server, started(server, released_binary) as cluster:
        site = Site(cluster.nodes[0], server)
        resharded = [(Stream, Function, True), (StreamPipe, Function, True), (StreamDelivery, Bucket, True)]
        routes = each(ROUTES + resharded, lambda kinds: Route(site, *kinds))

        def deliver(route):
            first = route.source.produce()
            route.reshard()
            tokens = [first, route.source.produce()]
            route.wait_for(tokens)
            return tokens

        confirmed = each(routes, deliver)
        each(routes, lambda route: route.fail(True))
        catch_up(cluster)
        waiting = each(routes, lambda route: route.source.produce())

        def unreported():
            report = catch_up(cluster)
            failures = "".join(line for line in report.splitlines() if "PROBLEM" in line)
            return [route.name for route in routes if route.target.name not in failures]

        # A delivery stream seals its batch before the first attempt.
        eventually(lambda: not unreported(), TIMEOUT_S, unreported, interval_s=0.5)
        # Delivery is at least once: the release itself repeats a record if the route moves before its checkpoint is stored.
        retried, earlier_counts = set(server.rejected), [Counter(route.arrivals()) for route in routes]
        released.migrate(cluster)
        new = each(routes, lambda route: route.source.produce())
        each(routes, lambda route: route.fail(False))

        for route, earlier, before, *after in zip(routes, earlier_counts, confirmed, waiting, new, strict=True):
            route.wait_for(after)
            counts = Counter(route.arrivals())
            assert [counts[token] for token in before] == [earlier[token] + (token in retried) for token in before], route.name
            if isinstance(route.target, Bucket):
                assert [counts[token] for token in before + after] == [1] * 4, route.name


class Handler(Server):
    """A function that fails on the record `poison` until it is cured, and counts records in its window's state."""

    def __init__(self):
        super().__init__()
        self.is_cured, self.processed, self.failures, self.states = False, [], [], []

    def respond(self, request):
        event = request.document
        records = [base64.b64decode(record["kinesis"]["data"]).decode() for record in event.get("Records", [])]
        if "poison" in records and not self.is_cured:
            self.failures.append(records)
            return 500
        self.processed += records
        state = {"count": event.get("state", {}).get("count", 0) + len(records)}
        self.states.append((event.get("window"), state["count"]))
        return 200, json.dumps({"state": state}), {}


def map_stream(cluster, server, records, **settings):
    """The mapping's first read returns all `records`. Returns a function that puts another."""

    def put(key, data):
        stream.api.put_record(StreamName=stream.name, PartitionKey=key, Data=data)

    site = Site(cluster.nodes[0], server)
    stream, function = Stream(site), Function(site)
    for record in records:
        put(*record)
    function.map(stream, StartingPosition="TRIM_HORIZON", **settings)
    return put


def test_lanes_that_passed_a_failing_batch_do_not_repeat_their_records(released_binary):
    with Handler() as server, started(server, released_binary) as cluster:
        records = [("blocked", "poison"), ("blocked", "behind"), *((f"{number}-customer", str(number)) for number in range(24))]
        put = map_stream(cluster, server, records, ParallelizationFactor=4)
        # A retry takes longer than the other lanes' checkpoints.
        eventually(lambda: len(server.processed) >= 8, TIMEOUT_S)
        failures = len(server.failures)
        eventually(lambda: len(server.failures) > failures + 1, TIMEOUT_S)
        assert "behind" not in server.processed
        released.migrate(cluster)
        put("blocked", "new")
        server.is_cured = True

        expected = [data for _, data in records] + ["new"]
        eventually(lambda: set(expected) <= set(server.processed), TIMEOUT_S, lambda: server.processed)
        assert sorted(server.processed) == sorted(expected)
        assert [record for record in server.processed if record.isalpha()] == ["poison", "behind", "new"]


def test_a_tumbling_window_retains_its_state(released_binary):
    with Handler() as server, started(server, released_binary) as cluster:
        # Windows follow the arrival time, so the upgrade can take any time.
        records = ["first", "second", "poison", "behind"]
        map_stream(cluster, server, [("key", record) for record in records], TumblingWindowInSeconds=900, BatchSize=1)
        eventually(lambda: server.failures, TIMEOUT_S)
        released.migrate(cluster)
        server.is_cured = True

        eventually(lambda: "behind" in server.processed, TIMEOUT_S)
        assert server.processed == records
        # The records can straddle the end of a window, so add the final count of each.
        assert sum({json.dumps(window): count for window, count in server.states}.values()) == 4
