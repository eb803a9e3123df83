"""Every kind of route in every scenario, on three nodes with the chart's memory limit, while another account keeps working.

Each cell has its own account. Run with `-s` on a release build to see the nodes' memory and the other account's latency.
"""

import os
import re
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from support.guarded import KEYS, may, may_not, policy
from support.keys import ROOT
from support.limited import CHART_LIMIT, CHART_MEMORY_BYTES, status_bytes
from support.nodes import Cluster
from support.operate import eventually, levada
from support.quotas import throttled
from support.route_cases import CASES, ENVELOPE_BYTES, KIB, MIB
from support.routes import Queue, Server, each
from support.tenants import Account, Bystander

ROUTES = int(os.environ.get("LEVADA_TEST_ROUTES", "1000"))
# Exceeds Firehose's longest delay between retries.
TIMEOUT_S = 180
QUOTA_BYTES, FULL_RECORD_BYTES = 2 * MIB, 250 * KIB
# Deliveries can fill an account to twice its quota. The slack is a sixteenth of that for moved records, and one write per node.
OVERDRAFT_BYTES = 2 * QUOTA_BYTES
SLACK_BYTES = OVERDRAFT_BYTES // 16 + 3 * FULL_RECORD_BYTES
# A lap of a loop has at most this many deliveries.
LAP_DELIVERIES_MAX = 4
# For how long something that must not happen is watched.
WATCH_S = 3
CONFIG = """
[sqs]
deleted_name_wait_secs = 0
[delivery.lambda]
endpoint = "{url}"
"""


class Cell:
    """The routes of one kind in one account."""

    def __init__(self, case, cluster, account, bystander):
        self.case, self.cluster, self.account, self.bystander = case, cluster, account, bystander
        self.sources, self.targets, self.expected = [], [], {}

    def connect(self, count, kind=None, others=(), template_copies=1):
        """Creates routes to `count` new targets, and to `others`."""
        case = self.case
        options = case.options | ({"InputTemplate": case.template * template_copies} if case.template else {})
        self.targets = each(range(count), lambda _: (kind or case.target)(self.account)) + list(others)
        self.sources = each(range(1 if case.shares_source else len(self.targets)), lambda _: case.source(self.account))
        self.routes = [(self.sources[index % len(self.sources)], target) for index, target in enumerate(self.targets)]
        each(self.routes, lambda route: route[0].connect(route[1], **options))

    def send(self, size=0):
        """Sends one record through each route."""
        self.account.catch_up()
        padding = "x" * (min(size, self.case.record_bytes - ENVELOPE_BYTES) - len("token-") - 16)
        tokens = dict(zip(self.sources, each(self.sources, lambda source: source.produce(padding)), strict=True))
        for source, target in self.routes:
            self.expected.setdefault(target, set()).add(tokens[source])

    def fail(self, is_failing):
        each(self.targets, lambda target: target.fail(is_failing))

    def deny(self, is_denied):
        """The Deny for a route with a role matches only the tag of the stored role."""
        if self.case.denied_by == "role":
            return self.account.restrict_role(*[may_not(f"{self.targets[0].service}:*")] * is_denied)
        condition = {"Condition": {"StringEquals": {"aws:PrincipalTag/team": "blocked"}}} if self.case.has_role and is_denied else {}
        for resource in self.sources if self.case.denied_by == "source" else self.targets:
            if resource.site is self.account:
                resource.deny(is_denied, **condition)

    def metric(self, pattern):
        return sum(int(value) for node in self.cluster.nodes for value in re.findall(rf"(?m)^{pattern} (\d+)$", node.text("/metrics")))

    def deliveries(self):
        """Without those of the other account's pipe."""
        return self.metric(r'levada_delivery_attempts_total\{(?!source="pipes",target="lambda").*result="delivered"\}')

    def waiting(self):
        """The targets that lack a record."""
        lacks = each(self.expected.items(), lambda entry: not (entry[1] <= entry[0].seen or entry[1] <= entry[0].received()))
        return [target for target, is_lacking in zip(self.expected, lacks, strict=True) if is_lacking]

    def failing_count(self):
        """The routes that doctor reports, including those that it only counts."""
        findings = self.account.doctor()
        assert len(findings) <= 60, "doctor's output is too long"
        omitted = [int(count) for finding in findings for count in re.findall(r"not listed \((\d+)\)", finding["text"])]
        return sum(omitted) + sum(finding["severity"] == "problem" for finding in findings)

    def assert_alive(self):
        for node in self.cluster.nodes:
            assert node.alive(), f"node {node.number} ended, or exceeded {CHART_MEMORY_BYTES >> 20} MiB\n{node.log_tail()}"

    def wait(self, check, what):
        def is_done():
            self.assert_alive()
            return check()

        timeout_s = TIMEOUT_S + len(self.targets) // 2
        return eventually(is_done, timeout_s, lambda: f"{what}\n{self.account.doctor()[:10]}\n{self.cluster.logs(10)}", 0.3 + len(self.targets) / 500)

    def assert_others_work(self):
        count = len(self.bystander.sent())
        self.wait(lambda: len(self.bystander.sent()) > count or not self.bystander.process.is_alive(), "the other account cannot send")
        sent = self.bystander.sent()
        self.wait(lambda: not self.bystander.missing(sent), "the other account's pipe does not deliver")

    def assert_reported(self):
        self.wait(lambda: self.failing_count() >= len(self.targets), "doctor does not report every route")
        self.assert_others_work()

    def assert_denied(self):
        def is_reported():
            assert len(self.waiting()) == len(self.targets), "a denied record was delivered"
            return self.failing_count() >= len(self.targets)

        self.wait(is_reported, "doctor does not report every route")
        self.assert_others_work()
        assert not any(self.expected[target] & target.received() for target in self.targets), "a denied record was delivered"
        if self.case.drops_denied:
            dropped = rf"levada_records_dropped_total\{{.*:{self.account.account}:.*\}}"
            self.wait(lambda: self.metric(dropped) == len(self.targets), "the drops were not counted")
            self.expected.clear()

    def assert_delivered(self):
        self.wait(lambda: not self.waiting(), "a record is missing")
        self.wait(lambda: not [text for text in self.account.problems() if "cannot deliver" in text or "to process" in text], "an error remains")


def many_routes(cell, count=ROUTES):
    """The targets fail at first, so that every route has its record at the same time."""
    cell.account.timeout_s += count // 50
    cell.connect(count)
    cell.fail(True)
    cell.send(cell.case.record_bytes)
    cell.assert_reported()
    cell.fail(False)
    cell.assert_delivered()


def loop(cell):
    def is_reported():
        if cell.case.loop_stops:
            return any("loop" in text for text in cell.account.problems())
        return f"account {cell.account.account} exceeded" in levada("doctor", endpoint=cell.cluster.endpoints[-1], environment=KEYS, check=False).stdout

    def is_limited():
        """A lap moves more bytes than the quota allows in this time."""
        before = cell.deliveries()
        time.sleep(WATCH_S)
        return cell.deliveries() - before <= (0 if cell.case.loop_stops else LAP_DELIVERIES_MAX)

    # A cold start must not repeat a lap.
    cell.account.timeout_s = 30
    start, before = cell.case.loop(cell.account), cell.deliveries()
    cell.account.catch_up()
    start.produce()
    cell.wait(lambda: cell.deliveries() > before + 2 * LAP_DELIVERIES_MAX, "the record does not circle")
    if not cell.case.loop_stops:
        cell.account.limit("bytes_per_second", 100)
    cell.wait(is_reported, "doctor does not report the loop")
    cell.wait(is_limited, "the loop continues at full speed")


def full_account(cell):
    """Records wait at their sources while the account fills. A pipe's template multiplies them."""
    account, filler = cell.account, Queue(cell.account)
    account.limit("stored_bytes", 1 << 40)
    cell.connect(12, template_copies=4)
    cell.fail(True)
    cell.send(FULL_RECORD_BYTES)
    cell.assert_reported()
    accepted = account.stored_bytes()
    each(range(3), lambda _: filler.send("x" * MIB))
    account.limit("stored_bytes", QUOTA_BYTES)
    cell.wait(lambda: throttled(filler.produce), "the account is not full")
    cell.wait(lambda: account.stored_bytes() >= accepted + 3 * MIB, "the usage is not measured")
    assert throttled(cell.sources[0].produce)
    full = account.stored_bytes()

    cell.fail(False)
    cell.wait(lambda: len(cell.waiting()) <= sum("stored_bytes" in text for text in account.problems()), "a route neither delivers nor reports the quota")
    cell.assert_others_work()
    time.sleep(WATCH_S)
    assert account.stored_bytes() <= max(full, OVERDRAFT_BYTES) + SLACK_BYTES
    account.limit("stored_bytes", 1 << 40)
    cell.assert_delivered()


def deny(cell):
    cell.connect(2, cell.case.guarded_target)
    cell.deny(True)
    cell.send()
    cell.assert_denied()
    cell.deny(False)
    cell.send()
    cell.assert_delivered()


def deleted_role(cell):
    """A Deny for the role outlasts it, and a grant of another account does not. A new role with another tag may deliver."""
    foreign = [Queue(cell.bystander.account)] if cell.case.target is Queue else []
    for queue in foreign:
        queue.set_policy(policy(may(queue.action, on=queue.arn, Principal={"AWS": cell.account.account})))
    cell.connect(1, cell.case.guarded_target, foreign)
    cell.deny(True)
    cell.account.delete_role()
    cell.send()
    cell.assert_denied()
    cell.account.create_role(team="allowed")
    cell.send()
    cell.assert_delivered()


def failing_target(cell):
    """Only one of the routes fails, and the other must not wait for it."""
    cell.connect(2)
    broken = cell.targets[0]
    broken.fail(True)
    cell.send()
    held = cell.expected.pop(broken)
    cell.wait(lambda: not cell.waiting(), "the healthy route does not deliver")
    cell.wait(lambda: any(broken.name in text for text in cell.account.problems()), "doctor does not name the target")
    assert not [text for text in cell.account.problems() if cell.targets[1].name in text]
    cell.assert_others_work()
    broken.fail(False)
    cell.expected[broken] = held
    cell.assert_delivered()


SCENARIOS = {scenario.__name__: scenario for scenario in (many_routes, loop, full_account, deny, deleted_role, failing_target)}


def enforce_memory_limit(cluster, stop):
    """Kills a node above the limit, as Kubernetes does."""
    while not stop.wait(0.1):
        for node in cluster.nodes:
            # A process that has ended has no memory in its status.
            with suppress(OSError, TypeError):
                if status_bytes(node, "VmHWM") > CHART_MEMORY_BYTES:
                    node.kill()


@pytest.fixture(scope="module")
def bystander(tmp_path_factory):
    with Server() as server:
        cluster, stop = Cluster(3, extra_config=CONFIG.format(url=server.url)), threading.Event()
        for node in cluster.nodes:
            node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
            node.environment |= CHART_LIMIT
            # Only the quick build uses glibc's allocator, which retains large freed blocks without this setting.
            node.environment["MALLOC_MMAP_THRESHOLD_"] = "131072"
        with cluster:
            threading.Thread(target=enforce_memory_limit, args=(cluster, stop), daemon=True).start()
            yield Bystander(Account(cluster, server, tmp_path_factory.mktemp("bystander")))
            stop.set()


def p99_ms(sent):
    return sorted(seconds for _, seconds in sent)[len(sent) * 99 // 100] * 1000


@contextmanager
def running(kind, bystander, directory, baseline_sends):
    cluster = bystander.account.cluster
    # An earlier cell may have ended a node.
    cluster.start()
    for node in cluster.nodes:
        # Resets the peak.
        Path(f"/proc/{node.pid}/clear_refs").write_text("5")
    cell, started = Cell(CASES[kind], cluster, Account(cluster, bystander.account.server, directory), bystander), time.monotonic()
    try:
        with bystander.sending(directory / "sent"):
            cell.wait(lambda: len(bystander.sent()) >= baseline_sends, "the other account cannot send")
            baseline = bystander.sent()
            yield cell
            cell.assert_others_work()
        peak_mib = max(status_bytes(node, "VmHWM") for node in cluster.nodes) >> 20
        latency = f"{p99_ms(baseline):.1f} ms before and {p99_ms(bystander.sent()[len(baseline):]):.1f} ms during the load"
        print(f"\n{kind}: {time.monotonic() - started:.0f} s, peak memory {peak_mib} MiB, other account's send p99 {latency}")
        assert peak_mib << 20 <= CHART_MEMORY_BYTES
    finally:
        cell.assert_alive()
        cell.account.close()


def test_every_kind_has_a_case(bystander):
    kinds = re.findall(r'(?m)^levada_route_memory_bytes\{budget="input",kind="(\w+)"\}', bystander.account.node.text("/metrics"))
    assert sorted(kinds) == sorted(CASES), "add the new kind of route to tests/support/route_cases.py"
    assert all(scenario in SCENARIOS and reason for case in CASES.values() for scenario, reason in case.exempt.items())


def test_a_few_pipes_with_large_records(bystander, tmp_path):
    with running("stream_pipe", bystander, tmp_path, 1) as cell:
        many_routes(cell, 3)


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "scenario"), [(kind, scenario) for scenario in SCENARIOS for kind in CASES if scenario not in CASES[kind].exempt])
def test_every_kind(kind, scenario, bystander, tmp_path):
    with running(kind, bystander, tmp_path, 200 if scenario == "many_routes" else 20) as cell:
        SCENARIOS[scenario](cell)
