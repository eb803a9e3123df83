"""Clients of HTTP/2 that give up half way, or do not take what they asked for.

These tests run against a node of their own, because they measure its memory.
"""

import contextlib
import json
import urllib.parse

import pytest
from h2.events import ResponseReceived, StreamReset
from h2.exceptions import StreamClosedError
from support.aws import receive_all, sqs_client
from support.http2 import Http2
from support.limited import RELEASE_FREED_MEMORY
from support.nodes import Cluster

MIB = 1_048_576
NO_ERROR, CANCEL = 0, 8
FORM = [("content-type", "application/x-www-form-urlencoded")]


def _json(action):
    return [("content-type", "application/x-amz-json-1.0"), ("x-amz-target", f"AmazonSQS.{action}")]


@pytest.fixture(scope="module")
def node():
    cluster = Cluster(1)
    cluster.nodes[0].environment |= RELEASE_FREED_MEMORY
    with cluster:
        yield cluster.nodes[0]


@pytest.fixture
def sqs(node):
    return sqs_client(node.endpoint)


@pytest.mark.parametrize("code", [NO_ERROR, CANCEL])
@pytest.mark.parametrize("says_length", [True, False])
def test_half_a_message_is_not_stored(node, sqs, code, says_length):
    url = sqs.create_queue(QueueName=f"half-{code}-{says_length}")["QueueUrl"]
    form = urllib.parse.urlencode({"Action": "SendMessage", "QueueUrl": url, "MessageBody": "half " * 2_000}).encode()
    with Http2(node.endpoint) as client:
        for sent in (len(form) // 2, len(form) - 1):
            stream = client.begin(FORM, length=len(form) if says_length else None)
            client.send(stream, form[:sent], end=False)
            client.reset(stream, code)
        # One that is whole, behind them on the same connection.
        stream = client.begin(FORM, length=len(form))
        client.send(stream, form)
        client.wait_for(ResponseReceived)
    assert [message["Body"] for message in receive_all(sqs, url, 1)] == ["half " * 2_000]
    assert "Messages" not in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1)


def test_answers_that_nobody_takes_end(node, sqs):
    """Fifty receives of 10 MB each, of which the client takes 64 KiB together."""
    url = sqs.create_queue(QueueName="unread", Attributes={"VisibilityTimeout": "0"})["QueueUrl"]
    for _ in range(10):
        sqs.send_message(QueueUrl=url, MessageBody="x" * (MIB - 100))
    sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10)
    before = node.resident_bytes()
    body = json.dumps({"QueueUrl": url, "MaxNumberOfMessages": 10}).encode()
    with Http2(node.endpoint) as client:
        for _ in range(50):
            client.send(client.begin(_json("ReceiveMessage"), length=len(body)), body)
        client.wait_for(ResponseReceived, count=2)
        # Those that found no room are told so; the others are reset when nothing was taken of them for 30 s.
        answers = client.wait_for(ResponseReceived, count=50, timeout_s=60)
        grown = node.resident_bytes() - before
        assert grown < 150 * MIB, f"{grown / MIB:.0f} MiB"
        taken = sum(dict(answer.headers)[":status"] == "200" for answer in answers)
        assert 1 < taken < 50
        client.wait_for(StreamReset, timeout_s=60)
        # The connection itself is as good as before.
        body = json.dumps({"QueueUrl": url}).encode()
        client.send(client.begin(_json("PurgeQueue"), length=len(body)), body)
        client.wait_for(ResponseReceived, count=51)


def test_bodies_that_never_end_are_bounded_for_a_connection(node, sqs):
    before = node.resident_bytes()
    part = b'{"MessageBody":"' + b"x" * 120_000
    with Http2(node.endpoint) as client:
        # The client notices a reset only if it waits for a window in the middle of that stream.
        with contextlib.suppress(StreamClosedError):
            for _ in range(900):
                client.send(client.begin(_json("SendMessage"), length=MIB), part, end=False)
        throttled = client.wait_for(ResponseReceived)
        assert dict(throttled[0].headers)[":status"] == "400"
        assert client.wait_for(StreamReset)
        grown = node.resident_bytes() - before
        assert grown < 120 * MIB, f"{grown / MIB:.0f} MiB"
        # Another client has room.
        url = sqs.create_queue(QueueName="others")["QueueUrl"]
        sqs.send_message(QueueUrl=url, MessageBody="y" * 500_000)
