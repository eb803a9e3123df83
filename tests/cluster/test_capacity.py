"""Nodes with little memory and small volumes reject growth, restart when full, and resume after a deletion.

The slow cases need a release build. Run them with `-s` to see what each kind has stored.
"""

import contextlib
import itertools
import re
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from chaos import disks
from support.limited import RELEASE_FREED_MEMORY
from support.memory_limit import memory_limit
from support.nodes import Cluster, NotReady
from support.operate import eventually, levada
from support.sqs import ServiceError
from support.state_kinds import ACCOUNT, KINDS, Api, count_messages, send

MIB = 1 << 20
WRITERS = 6
QUIET = "444455556666"
# The uses of memory that are not state.
TRANSIENT_USES = {"caches", "connections", "other", "requests", "responses", "routes"}
LIMITED = 2


def gauges(node, name):
    found = re.findall(
        rf'^{name}(?:{{\w+="([^"]+)"}})? (\d+)$', node.text("/metrics"), re.MULTILINE
    )
    return {label: int(value) for label, value in found}


class Filler:
    """Fills units of some kinds in turn, and remembers what was acknowledged."""

    def __init__(self, cluster, kinds):
        self.cluster, self.kinds, self.numbers = cluster, kinds, itertools.count()
        self.stored, self.errors = {}, Counter()
        self.apis = [
            Api(node.endpoint)
            for node in cluster.nodes * (WRITERS // len(cluster.nodes))
        ]

    def kind(self, number):
        return self.kinds[number % len(self.kinds)]

    def add_unit(self, api):
        """Returns the error that has stopped it, if any."""
        number = next(self.numbers)
        try:
            for count in self.kind(number).fill(api, f"unit-{number}"):
                self.stored[number] = self.stored.get(number, 0) + count
        except (ServiceError, ClientError) as error:
            self.errors[re.sub(r"\d{3,}", "N", str(error))] += 1
            return str(error)
        return None

    def fill(self, patience_s):
        """Writes until `patience_s` after the first rejection for capacity."""
        rejected_at = []

        def write(api):
            while not rejected_at or time.monotonic() < rejected_at[0] + patience_s:
                if error := self.add_unit(api):
                    assert self.errors.total() < 2_000 or rejected_at, self.errors
                    if "nearly full" in error:
                        rejected_at.append(time.monotonic())
                    time.sleep(0.1)

        with ThreadPoolExecutor(len(self.apis)) as pool:
            list(pool.map(write, self.apis))

    def for_each(self, numbers, action):
        def run(index):
            return [
                action(self.apis[index], number)
                for number in numbers[index :: len(self.apis)]
            ]

        with ThreadPoolExecutor(len(self.apis)) as pool:
            list(pool.map(run, range(len(self.apis))))

    def verify(self):
        def check(api, number):
            # Deliveries may still be on their way.
            eventually(
                lambda: (
                    self.kind(number).count(api, f"unit-{number}")
                    >= self.stored[number]
                ),
                said=number.__str__,
            )

        self.for_each([number for number, count in self.stored.items() if count], check)

    def delete_half(self):
        doomed = [
            number
            for kind in self.kinds
            for number in [n for n in self.stored if self.kind(n) is kind][::2]
        ]
        self.for_each(
            doomed, lambda api, number: self.kind(number).delete(api, f"unit-{number}")
        )
        for number in doomed:
            del self.stored[number]

    def restart(self):
        assert all(node.alive() for node in self.cluster.nodes), self.cluster.logs()
        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            node.launch()
        for node in self.cluster.nodes:
            node.wait_for("/health/serving", 180)
        self.apis = [Api(api.endpoint) for api in self.apis]

    def recover(self):
        self.restart()
        self.delete_half()
        eventually(
            lambda: not any(self.add_unit(api) for api in self.apis),
            180,
            lambda: self.errors,
            1,
        )
        self.verify()
        assert all(node.alive() for node in self.cluster.nodes), self.cluster.logs()


@contextlib.contextmanager
def small_nodes(tmp_path, memory_mib, volume_mib=None, count=3):
    cluster = Cluster(count)
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes if volume_mib else []:
            volume = stack.enter_context(
                disks.Disk(tmp_path / f"disk-{node.number}", volume_mib * MIB)
            )
            node.environment["LEVADA_DATA_DIR"] = str(volume.path / "data")
        peaks = stack.enter_context(memory_limit(cluster.nodes, memory_mib * MIB))
        stack.callback(
            lambda: print(
                "peak resident MiB:", [peak // MIB for peak in peaks.values()]
            )
        )
        stack.callback(cluster.close)
        stack.callback(lambda: print(cluster.logs(12)))
        yield cluster


@pytest.mark.slow
@pytest.mark.parametrize(
    "names", [[name] for name in KINDS] + [list(KINDS)], ids=[*KINDS, "mixed"]
)
def test_a_full_cluster_restarts_and_resumes(tmp_path, names):
    if reason := disks.why_not(tmp_path):
        pytest.skip(reason)
    with small_nodes(tmp_path, 512, 900) as cluster:
        filler = Filler(cluster.start(), [KINDS[name] for name in names])
        filler.fill(10)
        uses = {
            use: size // MIB
            for use, size in gauges(cluster.nodes[0], "levada_memory_bytes").items()
            if size >= MIB
        }
        print(
            f"{len(filler.stored)} units, {sum(filler.stored.values())} entries, MiB: {uses}, {filler.errors}"
        )
        filler.recover()


def test_only_the_account_that_has_filled_the_memory_is_rejected(tmp_path):
    with small_nodes(tmp_path, 256) as cluster:
        for node in cluster.nodes:
            # The quick build has no jemalloc.
            node.environment["MALLOC_MMAP_THRESHOLD_"] = RELEASE_FREED_MEMORY[
                "MALLOC_MMAP_THRESHOLD_"
            ]
        node = cluster.start().nodes[0]
        uses = gauges(node, "levada_memory_bytes")
        assert uses.keys() - TRANSIENT_USES == {kind.use for kind in KINDS.values()}
        heavy, quiet = Api(node.endpoint), Api(node.endpoint, QUIET)
        heavy.sqs("CreateQueue", QueueName="backlog")
        send(heavy, "backlog", [{}] * 10)
        filler = Filler(cluster, [KINDS["indexes"], KINDS["small-backlogs"]])

        def is_limited():
            filler.fill(1)
            time.sleep(1)
            return all(
                gauges(node, "levada_memory_level")[""] == LIMITED
                for node in cluster.nodes
            )

        eventually(is_limited, 120, lambda: filler.errors)
        with pytest.raises(
            ServiceError,
            match="^503 .*memory is nearly full. This account uses the most",
        ):
            send(heavy, "backlog", [{}])
        rejected = gauges(node, "levada_capacity_rejections_total")["memory"]
        with pytest.raises(ServiceError, match="memory is nearly full"):
            heavy.sqs("CreateQueue", QueueName="another")
        assert gauges(node, "levada_capacity_rejections_total")["memory"] > rejected
        quiet.sqs("CreateQueue", QueueName="quiet")
        assert send(quiet, "quiet", [{}]) == 1
        [message] = heavy.sqs("ReceiveMessage", QueueUrl=heavy.url("backlog"))[
            "Messages"
        ]
        heavy.sqs(
            "DeleteMessage",
            QueueUrl=heavy.url("backlog"),
            ReceiptHandle=message["ReceiptHandle"],
        )
        heavy.sqs(
            "SetQueueAttributes",
            QueueUrl=heavy.url("backlog"),
            Attributes={"VisibilityTimeout": "100"},
        )
        assert count_messages(heavy, "backlog") == 9
        report = levada("doctor", endpoint=node.endpoint, check=False).stdout
        assert re.search(
            rf"Writes of account {ACCOUNT} are rejected.*Resources: table {ACCOUNT}/",
            report,
        ), report
        filler.recover()


@pytest.mark.slow
def test_the_follower_with_the_least_memory_sets_the_limit(tmp_path):
    cluster = Cluster(3)
    with memory_limit(cluster.nodes[2:], 512 * MIB), cluster:
        filler = Filler(cluster, [KINDS["large-items"]])
        filler.fill(5)
        assert gauges(cluster.nodes[0], "levada_memory_level")[""] == 0
        filler.recover()


@pytest.mark.slow
def test_a_node_that_missed_the_growth_catches_up_within_its_limit(tmp_path):
    with small_nodes(tmp_path, 512) as cluster:
        for node in cluster.nodes:
            node.environment["LEVADA_PARTITIONS"] = "1"
        filler, late = Filler(cluster.start(), [KINDS["large-items"]]), cluster.nodes[2]
        filler.fill(3)
        late.kill()
        filler.apis = [api for api in filler.apis if api.endpoint != late.endpoint]
        for _ in range(3):
            filler.delete_half()
            eventually(lambda: not filler.add_unit(filler.apis[0]))
            filler.fill(3)
        late.start(180)
        assert "receiving a snapshot" in late.log_text()
        filler.verify()


@pytest.mark.slow
def test_a_node_with_a_lowered_limit_says_how_much_it_needs():
    with Cluster(1) as cluster:
        [node], filler = cluster.nodes, Filler(cluster, [KINDS["indexes"]])
        while gauges(node, "levada_memory_state_bytes")[""] < 700 * MIB:
            assert not filler.add_unit(filler.apis[0])
        node.stop()
        with (
            memory_limit([node], 512 * MIB),
            pytest.raises(NotReady, match="needs about") as failure,
        ):
            node.start()
        to_start_mib = int(
            re.search(r"With (\d+) MiB, the node starts", str(failure.value))[1]
        )
        with memory_limit([node], to_start_mib * MIB):
            node.start()
            filler.apis = [Api(node.endpoint) for _ in filler.apis]
            assert "nearly full" in filler.add_unit(filler.apis[0])
            filler.verify()
            filler.delete_half()
            eventually(
                lambda: gauges(node, "levada_memory_state_bytes")[""] < 400 * MIB
            )
