"""Pipes between two clusters that enforce permissions."""

import asyncio
import contextlib
import itertools
import re
import subprocess
import time
from collections import defaultdict

import pytest
from botocore.exceptions import ClientError
from support import nodes
from support.backups import back_up, restored
from support.balancer import Balancer
from support.guarded import KEYS, User, denied, fresh, may, stream
from support.keys import ROOT
from support.kinesis import iterator
from support.nodes import Cluster
from support.operate import eventually, name
from support.pipes import at, bodies, create_pipe, item, messages, schedule, size, streamed_table
from support.remotes import remote_arn, remote_config
from support.tracing import ENFORCE, ORDER, Account

GROUPS = 20
ATTRIBUTES = {"text": {"DataType": "String.custom", "StringValue": "a&b=é"}, "bytes": {"DataType": "Binary", "BinaryValue": b"\0\xff"}}


class Link(Balancer):
    """While it is cut, new connections hang, and responses on open ones are lost."""

    is_cut = False

    async def _accept(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            await (reader.read() if self.is_cut else super()._accept(reader, writer))

    async def _answer(self, there_reader, writer):
        with contextlib.closing(writer):
            while (chunk := await there_reader.read(65_536)) and not self.is_cut:
                writer.write(chunk)


@contextlib.contextmanager
def sites(count):
    def enforcing(cluster):
        for node in cluster.nodes:
            node.environment |= ENFORCE
        return cluster

    with enforcing(Cluster(count, partitions=4)) as central, Link(central.nodes) as link:
        config = remote_config("central", link.endpoint, ROOT) + remote_config("wrong", link.endpoint, (ROOT[0], "wrong-secret"))
        with enforcing(Cluster(count, partitions=4, extra_config=config)) as edge:
            edge.wait_whole()
            yield Account(edge.nodes), link, Account(central.nodes)


@pytest.fixture(scope="module")
def pair():
    with sites(1) as (edge, _, central):
        yield edge, central


def central_arn(arn):
    return remote_arn("central", arn)


@pytest.mark.parametrize("route", ["to a queue", "to a topic", "from a queue"])
def test_a_message_arrives_unchanged(pair, route):
    edge, central = pair
    source, target = (site.queue(fresh() + ".fifo") for site in (pair[::-1] if route == "from a queue" else pair))
    ends = [central_arn(queue.arn) if queue.account is central else queue.arn for queue in (source, target)]
    if route == "to a topic":
        topic = central.aws("sns").create_topic(Name=target.name, Attributes={"FifoTopic": "true"})["TopicArn"]
        central.aws("sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=target.arn, Attributes={"RawMessageDelivery": "true"})
        ends[1] = central_arn(topic)
    create_pipe(edge.aws("pipes"), *ends)
    for text in ('{ "a": "<é>&" }\r\n', '"' * (250_000 if route == "to a topic" else 1_048_000)):
        source.call("send_message", MessageBody=text, MessageAttributes=ATTRIBUTES, MessageGroupId="group", MessageDeduplicationId=fresh())
        [message] = messages(target)
        assert (message["Body"], message["MessageAttributes"], message["Attributes"]["MessageGroupId"]) == (text, ATTRIBUTES, "group")
    eventually(lambda: size(source) == 0)


@pytest.mark.parametrize("is_drained", [False, True])
def test_every_message_that_a_fifo_source_accepted_arrives(pair, is_drained):
    def fifo(site, **attributes):
        queue = site.queue(fresh() + ".fifo")
        queue.call("set_queue_attributes", Attributes={"ContentBasedDeduplication": "true"} | attributes)
        return queue

    edge, central = pair
    source_site, target_site = pair[::-1] if is_drained else pair
    sources, target = [fifo(source_site, DeduplicationScope="messageGroup") for _ in range(2)], fifo(target_site)
    for source in sources:
        # The last message is a producer's retry, which the source discards.
        for group in "abb":
            source.call("send_message", MessageBody="equal", MessageGroupId=group)
        create_pipe(edge.aws("pipes"), *[central_arn(queue.arn) if queue.account is central else queue.arn for queue in (source, target)])
    eventually(lambda: not any(map(size, sources)))
    assert size(target) == 4


def test_a_record_keeps_its_bytes_and_partition_key(pair):
    (edge, central), (source, target) = pair, (stream(site.nodes[0]) for site in pair)
    create_pipe(edge.aws("pipes"), source, central_arn(target))
    data, kinesis = [b"", bytes(range(256)) * 4_000, b"last"], central.aws("kinesis")
    edge.aws("kinesis").put_records(StreamARN=source, Records=[{"PartitionKey": "é k", "Data": each} for each in data])
    start, expected = iterator(kinesis, target.split("/")[1]), [("é k", each) for each in data]
    eventually(lambda: [(each["PartitionKey"], each["Data"]) for each in kinesis.get_records(ShardIterator=start)["Records"]] == expected)


def test_only_listed_accounts_and_permitted_users_can_use_an_endpoint(pair):
    edge, central = pair
    other, local, remote = edge.other("111122223333"), edge.queue().arn, central_arn(central.queue().arn)
    for direction in (1, -1):
        with pytest.raises(ClientError, match="not configured for account 111122223333"):
            create_pipe(other.aws("pipes"), *[other.queue().arn, remote][::direction], RoleArn=other.role("pipes"))
        with denied(remote):
            create_pipe(User(edge.nodes[0], may("pipes:*", "iam:PassRole"), may("sqs:*", on="arn:aws:sqs:*:*:*"))("pipes"), *[local, remote][::direction])


def test_wrong_credentials_are_reported_without_the_secret(pair):
    edge, central = pair
    source, pipes = edge.queue(), edge.aws("pipes")
    pipe = create_pipe(pipes, source.arn, remote_arn("wrong", central.queue().arn))
    steps = edge.steps(source.send(), "denied")
    reason = pipes.describe_pipe(Name=pipe)["StateReason"]
    assert "Signature" in reason and size(source) == 1
    assert "wrong-secret" not in str([reason, steps, edge.nodes[0].log_text()])


def test_the_guide_forwards_and_drains(tmp_path):
    guide = (nodes.ROOT / "docs/guides/forwarding.md").read_text()
    config, commands = ("".join(re.findall(rf"```{language}\n(.*?)```", guide, re.S)) for language in ("toml", "sh"))
    (tmp_path / "central.key").write_text("secret\n")
    with Cluster(1, partitions=2) as central:
        config = config.replace("https://central.example.com", central.endpoints[0]).replace("/etc/levada", str(tmp_path))
        sales, jobs = map(Account(central.nodes).queue, ("sales.fifo", "jobs"))
        with Cluster(1, extra_config=config) as edge:
            subprocess.run(["bash", "-ec", commands.replace("http://127.0.0.1:4566", edge.endpoints[0])], check=True)
            jobs.send()
            Account(edge.nodes).queue("sales.fifo").send(MessageGroupId="1", MessageDeduplicationId="1")
            assert bodies(sales) == bodies(Account(edge.nodes).queue("jobs")) == [ORDER]


def test_a_backup_has_pending_schedules_changes_and_checkpoints(pair, tmp_path):
    edge, _ = pair
    (table, arn), queue = streamed_table(edge.aws("dynamodb")), edge.queue()
    pipe = create_pipe(edge.aws("pipes"), arn, queue.arn, TargetParameters={"InputTemplate": "<$.dynamodb.Keys.id.S>"})
    edge.aws("dynamodb").put_item(TableName=table, Item=item("delivered"))
    assert bodies(queue) == ["delivered"]
    edge.aws("pipes").stop_pipe(Name=pipe)
    edge.aws("dynamodb").put_item(TableName=table, Item=item("change"))
    edge.aws("scheduler").create_schedule(**schedule(queue.arn, at(3), Input="schedule"))
    back_up(edge.nodes[0], tmp_path, environment=KEYS)
    # The schedule becomes due while the copy is not running.
    assert bodies(queue) == ["schedule"]
    with restored(tmp_path, environment=ENFORCE) as node:
        queue.account = Account([node])
        queue.account.aws("pipes").start_pipe(Name=pipe)
        assert sorted(bodies(queue, 2)) == ["change", "schedule"]


@pytest.mark.parametrize("cut_s", [3, pytest.param(600, marks=pytest.mark.slow)])
def test_every_record_arrives_in_order_after_a_cut(cut_s):
    with sites(3) as (edge, link, central):
        dead, shards = edge.queue("dead.fifo"), stream(edge.nodes[0], ShardCount=2)
        uplink, downlink = edge.queue("up.fifo", RedrivePolicy=dead.redrive_policy(5)), central.queue("down.fifo")
        targets = [central.queue("up.fifo"), central.queue("records.fifo"), edge.queue("down.fifo")]
        routes = [(uplink.arn, central_arn(targets[0].arn)), (shards, central_arn(targets[1].arn)), (central_arn(downlink.arn), targets[2].arn)]
        pipes = [create_pipe(edge.aws("pipes"), *route) for route in routes]
        numbers, retries = itertools.count(), {"total_max_attempts": 10}
        kinesis, clients = edge.aws("kinesis", retries=retries), [site.aws("sqs", retries=retries) for site in (edge, central)]

        def produce(seconds):
            for _ in range(seconds * 3):
                batch = {str(number): str(number % GROUPS) for number in itertools.islice(numbers, 10)}
                entries = [{"Id": text, "MessageBody": text, "MessageDeduplicationId": text, "MessageGroupId": group} for text, group in batch.items()]
                for sqs, queue in zip(clients, (uplink, downlink), strict=True):
                    assert not sqs.send_message_batch(QueueUrl=queue.url, Entries=entries).get("Failed")
                records = [{"Data": text, "PartitionKey": group} for text, group in batch.items()]
                assert kinesis.put_records(StreamARN=shards, Records=records)["FailedRecordCount"] == 0
                time.sleep(1 / 3)

        produce(1)
        link.is_cut = True
        produce(cut_s)
        eventually(lambda: all("remote endpoint central" in edge.aws("pipes").describe_pipe(Name=pipe)["StateReason"] for pipe in pipes))
        assert size(uplink) >= cut_s * 30
        link.is_cut = False
        produce(1)
        edge.run("cluster", "drain", str(name(edge.nodes[0])))
        edge.nodes[1].upgrade()

        total = next(numbers)
        for target in targets:
            # In the order of first arrival.
            groups = defaultdict(dict)
            while missing := total - sum(map(len, groups.values())):
                for message in messages(target, min(missing, 500)):
                    groups[int(message["Attributes"]["MessageGroupId"])][int(message["Body"])] = None
            assert {group: list(seen) for group, seen in groups.items()} == {group: list(range(group, total, GROUPS)) for group in range(GROUPS)}
        assert size(dead) == 0
