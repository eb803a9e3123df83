"""Pipes to and from remote endpoints that reject records, are polled by many pipes, or are behind a slow link."""

import asyncio
import contextlib
import json
import threading
import time

import pytest
from support.balancer import Balancer
from support.endpoints import HttpEndpoint
from support.guarded import fresh, stream
from support.nodes import Cluster
from support.operate import eventually
from support.pipes import bodies, create_pipe, size
from support.remotes import remote_arn, remote_config
from support.tracing import Account


def remote_queue(name):
    return f"arn:aws-remote-central:sqs:us-east-1:000000000000:{name}"


def response(status=200, **members):
    return status, json.dumps(members), {}


def failed_entry(code, is_sender):
    return response(Failed=[{"Id": "0", "Code": code, "SenderFault": is_sender}])


@pytest.fixture(scope="module")
def scripted():
    with HttpEndpoint() as remote, Cluster(1, partitions=2, extra_config=remote_config("central", remote.url)) as edge:
        yield Account(edge.nodes), remote


def test_a_rejection_skips_its_record_and_an_outage_retains_it(scripted):
    edge, remote = scripted
    rejections = [(413, "too large", {}), response(400, __type="Unheard"), failed_entry("EmptyValue", True), failed_entry("Unheard", True)]
    outages = [
        (400, "plain HTTP was sent to an HTTPS port", {}),
        response(400, __type="com.amazonaws.sqs#QueueDoesNotExist"),
        response(400, __type="InvalidSignatureException"),
        response(400, __type="ThrottlingException"),
        response(403, __type="Unheard"),
        failed_entry("KMS.DisabledException", True),
        failed_entry("Unheard", False),
    ]
    errors, delivered = dict(enumerate(rejections + outages)), []

    def answer(request):
        [entry] = request.document["Entries"]
        number = int(entry["MessageBody"])
        if number in errors:
            return errors[number] if number < len(rejections) else errors.pop(number)
        delivered.append(number)
        return response(Successful=[{"Id": "0"}])

    remote.answer, source, count = answer, stream(edge.nodes[0]), len(errors)
    edge.aws("kinesis").put_records(StreamARN=source, Records=[{"PartitionKey": "key", "Data": str(number)} for number in range(count)])
    create_pipe(edge.aws("pipes"), source, remote_queue("orders"), {"MaximumRetryAttempts": 0, "BatchSize": 1})
    eventually(lambda: count - 1 in delivered)
    assert delivered == list(range(len(rejections), count))


def test_idle_queues_leave_sockets_for_deliveries(scripted):
    edge, remote = scripted
    long_polls, short_polls, waiting, done = set(), set(), {}, threading.Event()

    def answer(request):
        name = request.document["QueueUrl"].rsplit("/")[-1]
        if "Entries" in request.document:
            return response(Successful=[{"Id": "0"}])
        if request.document["WaitTimeSeconds"]:
            long_polls.add(name)
            done.wait()
        short_polls.add(name)
        return response(Messages=waiting.pop(name, []))

    remote.answer, pipes, source, target = answer, edge.aws("pipes"), edge.queue(), edge.queue()
    names = {fresh() for _ in range(40)}
    try:
        for name in names:
            create_pipe(pipes, remote_queue(name), target.arn, Name=name)
        eventually(lambda: short_polls == names)
        create_pipe(pipes, source.arn, remote_queue("orders"))
        source.send()
        eventually(lambda: size(source) == 0)
        waiting[min(names - long_polls)] = [{"MessageId": "1", "ReceiptHandle": "1", "Body": "late"}]
        assert bodies(target) == ["late"]
    finally:
        for name in names:
            pipes.delete_pipe(Name=name)
        done.set()


class SlowLink(Balancer):
    """All connections share a rate in each direction. The round trip takes at least 20 ms."""

    def __init__(self, nodes, bits_per_s):
        super().__init__(nodes)
        self.bytes_per_s, self.free_at = bits_per_s / 8, [0, 0]

    async def _accept(self, reader, writer):
        with contextlib.suppress(asyncio.CancelledError):
            there = await asyncio.open_connection(self.nodes[0].host, self.nodes[0].http_port)
            await asyncio.gather(self.copy(0, reader, there[1]), self.copy(1, there[0], writer))

    async def copy(self, direction, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while chunk := await reader.read(8_192):
                self.free_at[direction] = max(self.free_at[direction], time.monotonic()) + len(chunk) / self.bytes_per_s
                await asyncio.sleep(max(self.free_at[direction] - time.monotonic(), 0.01))
                writer.write(chunk)
                await writer.drain()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("direction", "sizes"),
    [("send", [25_000] * 300), ("send", [1_000_000] * 5), ("drain", [500_000] * 12), ("drain", [10] * 200 + [500_000] * 12)],
    ids=["send small", "send large", "drain large", "drain small, then large"],
)
def test_a_backlog_crosses_a_slow_link(direction, sizes):
    with (
        Cluster(1, partitions=1) as central,
        SlowLink(central.nodes, 1_000_000) as link,
        Cluster(1, partitions=1, extra_config=remote_config("central", link.endpoint)) as edge,
    ):
        local, remote = Account(edge.nodes), Account(central.nodes)
        sender, receiver = (local, remote) if direction == "send" else (remote, local)
        dead, target = sender.queue(), receiver.queue()
        source = sender.queue(RedrivePolicy=dead.redrive_policy(1))
        for length in sizes:
            source.call("send_message", MessageBody="x" * length)
        create_pipe(local.aws("pipes"), *(remote_arn("central", queue.arn) if queue.account is remote else queue.arn for queue in (source, target)))
        start = time.monotonic()
        while size(source) and time.monotonic() < start + 200:
            time.sleep(0.5)
        print(f"The payload used {sum(sizes) / link.bytes_per_s / (time.monotonic() - start):.0%} of the link.")
        assert [size(queue) for queue in (source, dead, target)] == [0, 0, len(sizes)]
