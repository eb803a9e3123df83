"""Automatic repair and free-space checks, on real nodes."""

import contextlib
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from chaos import disks
from support.nodes import ROOT, Cluster, binary
from support.operate import address, eventually, levada, name, spare_node
from support.repair import unrepaired, wait_for_target, wait_repaired
from support.sqs import Client, ServiceError, Unknown

PARTITIONS = 5
UNDER_REPLICATED = "levada_partitions_under_replicated"


def configured(count=5, delay_s=3, zones="", **settings):
    cluster = Cluster(count)
    for node in cluster.nodes:
        node.environment |= {"LEVADA_PARTITIONS": str(PARTITIONS), "LEVADA_PEERS_REPAIR_AFTER_SECS": str(delay_s), **settings}
    for node, zone in zip(cluster.nodes, zones, strict=False):
        node.environment["LEVADA_PEERS_ZONE"] = zone
    return cluster


def status(node):
    return eventually(lambda: node.document("/_levada/status"))


def replica_sets(node):
    return {p["partition"]: set(p["set"]) for p in status(node)["partitions"][1:]}


def metric(node, metric_name):
    page = eventually(lambda: node.text("/metrics"))
    samples = [int(line.split()[-1]) for line in page.splitlines() if line.startswith(metric_name)]
    assert samples
    return sum(samples)


def doctor(node):
    return levada("doctor", endpoint=node.endpoint, check=False).stdout


def settle(cluster):
    wait_repaired(cluster.nodes)
    levada("cluster", "wait", endpoint=cluster.nodes[0].endpoint)
    cluster.wait_whole()


def call(node, action, **parameters):
    """Retries through elections."""

    def attempt():
        with contextlib.suppress(ServiceError, Unknown), contextlib.closing(Client(node.endpoint, timeout_s=30)) as client:
            return [client.call(action, **parameters)]

    return eventually(attempt, said=lambda: f"{action}\n{node.log_tail()}")[0]


def create_queues(node, prefix="queue"):
    """Creates as many FIFO queues as there are partitions; each goes to the emptiest partition."""
    attributes = {"FifoQueue": "true", "ContentBasedDeduplication": "true"}
    return [call(node, "CreateQueue", QueueName=f"{prefix}-{n}.fifo", Attributes=attributes)["QueueUrl"] for n in range(PARTITIONS)]


def send(node, urls, *bodies):
    for url in urls:
        for body in bodies:
            call(node, "SendMessage", QueueUrl=url, MessageBody=body, MessageGroupId="group")


def receive(node, url, **parameters):
    return call(node, "ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=20, **parameters).get("Messages", [])


def expect(node, urls, *bodies):
    for url in urls:
        received = []
        while len(received) < len(bodies):
            for message in eventually(lambda url=url: receive(node, url)):
                received.append(message["Body"])
                call(node, "DeleteMessage", QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        assert received == list(bodies)


def catalog_leader(live):
    return eventually(lambda: next((n for n in live if status(n)["partitions"][0]["leader"] == name(n)), None))


def test_five_nodes_survive_two_deaths_and_both_return():
    with configured() as cluster:
        settle(cluster)
        live = list(cluster.nodes)
        urls = create_queues(live[0])
        send(live[0], urls, "before")
        for death in ("first", "second"):
            victim = catalog_leader(live)
            victim.kill()
            live.remove(victim)
            send(live[0], urls, death)
            wait_repaired(live)
        eventually(lambda: all(metric(n, UNDER_REPLICATED) == 0 and metric(n, "levada_member_dead") == 2 for n in live))
        send(live[1], create_queues(live[0], "new"), "the catalog accepts writes")
        cluster.start()
        eventually(lambda: all(m["copies"] == 4 for m in status(live[0])["members"]), 180)
        settle(cluster)
        expect(victim, urls, "before", "first", "second")


def test_the_documented_commands(tmp_path):
    watch, remove = re.findall(r"```sh\n(.*?)```", (ROOT / "docs/operations/repair.md").read_text(), re.DOTALL)
    (tmp_path / "levada").symlink_to(binary())
    with configured(4) as cluster:
        settle(cluster)
        *live, victim = cluster.nodes
        env = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "LEVADA_ENDPOINT": live[0].endpoint, "NODE": name(victim)}
        victim.kill()
        eventually(lambda: metric(live[0], "levada_member_dead"))
        watched = subprocess.run(["bash", "-ec", watch], env=env, capture_output=True, text=True, timeout=180, check=False)
        assert watched.returncode == 1 and "PROBLEM" in watched.stdout, watched
        assert re.search(rf"^{env['NODE']} .* dead$", watched.stdout, re.MULTILINE)
        wait_repaired(live)
        eventually(lambda: f"levada cluster remove {env['NODE']}" in doctor(live[0]))
        subprocess.run(["bash", "-ec", remove], env=env, timeout=180, check=True)
        assert len(status(live[0])["members"]) == 3


@pytest.mark.slow
@pytest.mark.parametrize(("delay_s", "summary"), [(600, "unreachable for 600 s"), (0, "disabled")])
def test_a_rolling_restart_moves_no_data(delay_s, summary):
    with configured(delay_s=delay_s) as cluster:
        settle(cluster)
        before = replica_sets(cluster.nodes[0])
        for index, node in enumerate(cluster.nodes):
            other = cluster.nodes[index - 1]
            assert node.stop()
            eventually(lambda other=other: metric(other, UNDER_REPLICATED) == 3)
            eventually(lambda other=other: summary in levada("cluster", "status", endpoint=other.endpoint).stdout)
            assert replica_sets(other) == before
            node.start()
        settle(cluster)
        assert replica_sets(cluster.nodes[0]) == before


@pytest.mark.slow
def test_a_zone_dies_and_returns():
    zones = "aabbcc"
    with configured(6, zones=zones) as cluster:
        settle(cluster)
        zone_of = {name(node): zone for node, zone in zip(cluster.nodes, zones, strict=True)}
        live = cluster.nodes[2:]
        urls = create_queues(live[0])
        send(live[0], urls, "stored")

        def spans(count):
            return all(len({zone_of[node] for node in nodes}) == count for nodes in replica_sets(live[0]).values())

        cluster.nodes[0].kill()
        wait_repaired(cluster.nodes[1:])
        assert spans(3)
        eventually(lambda: set(status(live[0])["partitions"][0]["voters"]) == {name(n) for n in cluster.nodes[1:]})
        cluster.nodes[1].kill()
        wait_repaired(live)
        assert spans(2)
        cluster.start()
        eventually(lambda: spans(3), 180)
        settle(cluster)
        expect(cluster.nodes[0], urls, "stored")


@pytest.mark.slow
def test_a_target_serves_clients_and_its_death_redirects_the_move():
    with configured(LEVADA_PARTITIONS="1", LEVADA_PEERS_REPAIR_MIB_PER_SEC="1") as cluster:
        settle(cluster)
        backlog, polled, *_ = create_queues(cluster.nodes[0])
        bodies = [f"{n:04}" * 250_000 for n in range(30)]
        send(cluster.nodes[0], [backlog], *bodies)
        victim = next(node for node in cluster.nodes if name(node) in replica_sets(node)[1])
        victim.kill()
        live = [node for node in cluster.nodes if node is not victim]
        target = wait_for_target(live)
        with ThreadPoolExecutor() as pool:
            poll = pool.submit(receive, target, polled)
            target.wait_ready()
            eventually(lambda: all(metric(node, UNDER_REPLICATED) == 1 for node in live))
            send(target, [polled], "wakes the poll")
            assert [message["Body"] for message in poll.result()] == ["wakes the poll"]
        assert unrepaired(live), "the rate limit had no effect"
        target.kill()
        live.remove(target)
        eventually(lambda: replica_sets(live[0])[1] == {name(node) for node in live})
        levada("cluster", "remove", address(victim), endpoint=live[0].endpoint)
        wait_repaired(live)
        expect(live[0], [backlog], *bodies)


def test_a_target_stays_ready_without_a_current_membership():
    with configured(LEVADA_PARTITIONS="1", LEVADA_PEERS_REPAIR_MIB_PER_SEC="1") as cluster:
        settle(cluster)
        first, second, removed = (node for node in cluster.nodes if name(node) in replica_sets(node)[1])
        live = [node for node in cluster.nodes if node is not removed]

        def lead(node):
            levada("cluster", "transfer", "--partition=1", "--to", name(node), endpoint=node.endpoint)

        def voters(node):
            return status(node)["partitions"][1]["voters"] or ()

        lead(first)
        backlog, *_ = create_queues(first)
        bodies = [f"{n:04}" * 250_000 for n in range(10)]
        send(first, [backlog], *bodies)
        # In the log, these messages now precede the removal of one of their voters.
        levada("cluster", "remove", address(removed), endpoint=first.endpoint)
        wait_repaired(live)
        victim, target = sorted(set(live) - {first, second}, key=lambda node: name(node) not in voters(first))
        victim.kill()
        responses = set()

        def sample_until_promoted():
            response = target.text("/health/ready")
            if any(name(target) in voters(node) for node in (first, second)):
                return True
            responses.add(response)
            return False

        # The first leader has purged its log, and sends a snapshot. The second has not, so the target replays its log.
        eventually(lambda: status(target)["partitions"][1]["term"])
        sample_until_promoted()
        lead(second)
        eventually(sample_until_promoted, 180)
        assert "ready\n" in responses
        assert not [response for response in responses if re.search(r"is changing: .*p1", response)]
        expect(target, [backlog], *bodies)


@pytest.mark.slow
def test_three_nodes_are_repaired_by_adding_a_fourth():
    with configured(3) as cluster:
        *live, victim = cluster.nodes
        urls = create_queues(live[0])
        send(live[0], urls, "stored")
        victim.kill()
        eventually(lambda: "needs three live nodes" in doctor(live[0]))
        spare = spare_node(cluster)
        spare.environment = live[0].environment
        levada("cluster", "add", address(spare), endpoint=live[0].endpoint)
        spare.start()
        levada("cluster", "wait", endpoint=live[0].endpoint)
        wait_repaired([*live, spare])
        expect(spare, urls, "stored")


def is_rejected(node, url):
    with contextlib.closing(Client(node.endpoint)) as client:
        try:
            client.call("SendMessage", QueueUrl=url, MessageBody="probe", MessageGroupId="group")
        except (ServiceError, Unknown) as error:
            return "full" in str(error)
    return False


def test_free_space_is_checked_on_the_nodes_that_store_a_partition(tmp_path):
    if reason := disks.why_not(tmp_path):
        pytest.skip(reason)
    cluster = configured(4, LEVADA_PARTITIONS="1")
    with contextlib.ExitStack() as stack:
        disk_of = {node: stack.enter_context(disks.Disk(tmp_path / f"disk-{node.number}")) for node in cluster.nodes}
        for node, disk in disk_of.items():
            node.environment["LEVADA_DATA_DIR"] = str(disk.path / "data")
        settle(stack.enter_context(cluster))
        outsider, replica, *others = sorted(cluster.nodes, key=lambda node: name(node) in replica_sets(node)[1])
        first, second, probed, *_ = create_queues(outsider)
        send(outsider, [first], "stored")

        disk_of[replica].fill(128 << 20)
        disk_of[others[0]].fill(128 << 20)
        eventually(lambda: all(is_rejected(node, probed) for node in cluster.nodes))
        expect(outsider, [first], "stored")

        disk_of[others[0]].empty()
        eventually(lambda: metric(outsider, "levada_member_disk_full") == 1)
        disk_of[outsider].fill(128 << 20)
        eventually(lambda: metric(outsider, "levada_member_disk_full") == 2)
        replica.kill()
        send(outsider, [second], "through a full node")
        eventually(lambda: "no other node has enough free space" in doctor(others[0]))
        assert name(outsider) not in replica_sets(outsider)[1]

        disk_of[outsider].empty()
        wait_repaired([outsider, *others])
        expect(outsider, [second], "through a full node")
