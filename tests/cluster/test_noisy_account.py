"""With default quotas, one account can neither exhaust three nodes nor keep another from working.

Run with `-s` on a release build to see the memory of the nodes and the latency of the other account.
"""

import contextlib
import functools
import json
import multiprocessing
import os
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from support import boto, costly
from support.aws import arn_of, eventually, receive_one
from support.guarded import KEYS
from support.keys import ROOT, client, new_user
from support.limited import CHART_LIMIT, CHART_MEMORY_BYTES, status_bytes
from support.logs import LogGroup
from support.models.largest import create, creating_actions, largest_request
from support.models.service import SERVICES, Resources, load_service
from support.nodes import Cluster, free_ports
from support.operate import levada
from support.released import FORMAT_5

pytestmark = pytest.mark.slow

NOISY, QUIET = "111122223333", "444455556666"
THROTTLED_ATTEMPTS_MAX = 20


def send_until(stop, clients, url, results):
    """Runs in its own process, so that the test's threads do not delay it."""
    seconds = []
    while not stop.wait(0.01):
        started = time.monotonic()
        clients[len(seconds) % len(clients)].send_message(QueueUrl=url, MessageBody="m")
        seconds.append(time.monotonic() - started)
    results.put(statistics.quantiles(seconds, n=100)[98] if len(seconds) > 1 else 0)


class Site:
    """A running cluster with two accounts besides the operator's."""

    def __init__(self, cluster):
        self.cluster, self.nodes = cluster, cluster.nodes
        self.noisy_key, self.quiet_key = self.root_key(NOISY), self.root_key(QUIET)
        self.quiet_url = client(self.nodes[0], "sqs", self.quiet_key).create_queue(QueueName="q")["QueueUrl"]
        self.log_group = LogGroup(client(self.nodes[0], "logs", self.quiet_key))
        self.log_group.put("event")
        self.url = self.noisy("sqs").create_queue(QueueName="q")["QueueUrl"]
        self.arn = arn_of(self.noisy("sqs"), self.url)

    def operate(self, *words):
        return json.loads(levada(*words, "--json", endpoint=self.nodes[0].endpoint, environment=KEYS).stdout)

    def root_key(self, account):
        key = self.operate("auth", "root-key", "--account", account)
        return key["access_key_id"], key["secret_access_key"]

    def noisy(self, service, node=0, **options):
        return boto.client(service, self.nodes[node].endpoint, *self.noisy_key, **options)

    def check_others(self):
        """The operator revokes a key, and the other account reads its logs."""
        iam = client(self.nodes[0], "iam")
        user, key = new_user(iam)
        iam.update_access_key(UserName=user, AccessKeyId=key[0], Status="Inactive")
        for node in self.nodes:
            assert node.status("/health/live") == 200
            with pytest.raises(ClientError, match="InvalidClientTokenId"):
                client(node, "sts", key).get_caller_identity()
        iam.delete_access_key(UserName=user, AccessKeyId=key[0])
        assert self.log_group.messages() == ["event"]

    def run(self, phase, *jobs):
        """Runs jobs concurrently, while the other accounts keep working without an error."""
        context = multiprocessing.get_context("fork")
        stop, results = context.Event(), context.SimpleQueue()
        clients = [client(node, "sqs", self.quiet_key) for node in self.nodes]
        sender = context.Process(target=send_until, args=(stop, clients, self.quiet_url, results))
        sender.start()
        started = time.monotonic()
        try:
            # The noisy clients share the nodes' cores only in this test.
            with ThreadPoolExecutor(len(jobs), initializer=lambda: os.nice(19)) as pool:
                futures = [pool.submit(job) for job in jobs]
                while not all(future.done() for future in futures):
                    time.sleep(2)
                    self.check_others()
                for future in futures:
                    future.result()
        finally:
            stop.set()
            sender.join()
        assert sender.exitcode == 0
        peak = max(status_bytes(node, "VmHWM") for node in self.nodes)
        print(f"{phase}: {time.monotonic() - started:.0f} s, send p99 {results.get() * 1000:.1f} ms, peak memory {peak >> 20} MiB")
        assert peak < CHART_MEMORY_BYTES

    def restart(self):
        for node in self.nodes:
            node.kill()
            node.binary = None
        for node in self.nodes:
            node.launch()
        for node in self.nodes:
            node.wait_ready(300)

    def check_delivery(self, source, detail="{}", **options):
        """Every node compiles the rules and delivers an event."""
        sqs = self.noisy("sqs")
        for node in range(len(self.nodes)):
            entry = {"Source": source, "DetailType": "t", "Detail": detail}
            assert self.noisy("events", node, **options).put_events(Entries=[entry])["FailedEntryCount"] == 0
            sqs.delete_message(QueueUrl=self.url, ReceiptHandle=receive_one(sqs, self.url)["ReceiptHandle"])


@contextlib.contextmanager
def started(count=3, binary=None):
    cluster = Cluster(count)
    for node in cluster.nodes:
        node.binary = binary
        node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
        node.environment |= {} if binary else CHART_LIMIT
    with cluster:
        yield Site(cluster)


@pytest.fixture
def site():
    with started() as site:
        site.run("baseline", lambda: time.sleep(10))
        yield site


def retry_if_throttled(response, attempts, **_):
    """Returns the seconds until a retry. The SDK's own retries would also hide server errors."""
    is_throttled = response and "Throttl" in response[1].get("Error", {}).get("Code", "")
    return 1 if is_throttled and attempts < THROTTLED_ATTEMPTS_MAX else None


def test_costly_requests(site):
    def connect_to(node, service):
        # A node throttles a request that has waited too long for one of its account's evaluation slots.
        noisy = site.noisy(service, node)
        noisy.meta.events.register("needs-retry", retry_if_throttled)
        return noisy

    def send_all(connect):
        for check in costly.CHECKS * 2:
            check(connect)

    for phase in ("costly requests", "after a restart"):
        connections = [functools.cache(functools.partial(connect_to, node)) for node in range(3)]
        site.run(phase, *[functools.partial(send_all, connections[node]) for node in [0] * 8 + [1, 2]])
        site.restart()


def test_large_rules(site):
    events = site.noisy("events")
    site.run("large rules", lambda: costly.fill(lambda number: costly.put_large_rule(events, str(number), site.arn), 2_000))
    site.restart()
    site.run("after a restart", lambda: site.check_delivery("0"))
    assert costly.fill(lambda _: costly.put_large_rule(events, "new", site.arn), 1) == 0
    site.root_key(NOISY)
    events.remove_targets(Rule="0", Ids=list("01234"))
    events.delete_rule(Name="0")
    costly.put_large_rule(events, "0", site.arn)


def test_wide_patterns(site):
    clients = [site.noisy("events", region=region) for region in ("us-east-1", "invented-1")]

    def put_rule(number):
        clients[number // 2_000].put_rule(Name=str(number), EventPattern=costly.wide_pattern(number % 100))
        if number == 0:
            clients[0].put_targets(Rule="0", Targets=[{"Id": "0", "Arn": site.arn}])

    site.run("wide patterns", lambda: costly.fill(put_rule, 4_000))
    for phase in ("compiling them", "after a restart"):
        site.run(phase, lambda: site.check_delivery("s", '{"v": 0}'))
        site.restart()


def test_every_kind_of_resource_at_its_largest(site):
    constants = {"account": NOISY, "role": f"arn:aws:iam::{NOISY}:role/example"}
    new_resources = functools.partial(Resources, site.nodes[0].endpoint, f"127.0.0.1:{free_ports(1)[0]}", site.noisy_key, **constants)
    kinds = [(service, action) for service in map(load_service, SERVICES) for action in creating_actions(service)]
    requests = {kind: largest_request(*kind, new_resources) for kind in kinds}

    def fill():
        is_full = False
        while not is_full:
            for kind, request in list(requests.items()):
                try:
                    create(new_resources(), *kind, request)
                except ClientError as error:
                    assert error.response["ResponseMetadata"]["HTTPStatusCode"] < 500, error
                    is_full |= "metadata_bytes" in str(error)
                    if not is_full:
                        print(error)
                        del requests[kind]

    site.run("every kind", fill)
    site.restart()
    site.run("after a restart", lambda: time.sleep(10))
    quota = site.operate("quotas", "show", NOISY)["accounts"][0]["quotas"]["metadata_bytes"]
    assert quota["usage"] == pytest.approx(quota["limit"], rel=0.05)


@pytest.mark.parametrize("released_binary", [FORMAT_5], indirect=True)
def test_a_catalog_that_the_previous_release_let_fill(released_binary):
    with started(1, released_binary) as site:
        iam = client(site.nodes[0], "iam")
        user, (key, _) = new_user(iam)
        clients = [site.noisy("events", region=region) for region in ("us-east-1", "invented-1")]
        costly.fill(lambda number: costly.put_large_rule(clients[number // 2_000], str(number), site.arn), 4_000, "is full")
        costly.fill(lambda number: iam.create_group(GroupName=str(number)), 4_000, "is full")
        site.restart()

        def revoke():
            with contextlib.suppress(iam.exceptions.LimitExceededException):
                return iam.delete_access_key(UserName=user, AccessKeyId=key)

        eventually(revoke)
        site.run("after the upgrade", lambda: site.check_delivery("0"), lambda: site.check_delivery("2000", region="invented-1"))
        # Rewrites enough bytes to cause a checkpoint of the whole catalog.
        site.run("a checkpoint", lambda: [clients[0].disable_rule(Name=str(number)) for number in range(500)], lambda: time.sleep(30))
        client(site.nodes[0], "events", site.quiet_key).put_rule(Name="new", ScheduleExpression="rate(1 day)")
        assert costly.fill(lambda _: costly.put_large_rule(clients[1], "new", site.arn), 1) == 0
        clients[0].remove_targets(Rule="0", Ids=list("01234"))
        clients[0].delete_rule(Name="0")
