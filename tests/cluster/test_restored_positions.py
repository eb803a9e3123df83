"""Positions from the period that a restore or a recovery lost never refer to new data."""

import contextlib
import shutil

import pytest
from botocore.exceptions import ClientError
from support.aws import attributes, client, receive_all
from support.backups import small_cluster
from support.kinesis import iterator, read, read_to_end, wait_active
from support.operate import levada

NAME = "events"


@pytest.fixture
def node():
    with small_cluster() as cluster:
        yield cluster.nodes[0]


@pytest.fixture(params=["restore", "recover"])
def lost_period(request, node, tmp_path):
    """A context manager that undoes the writes in its block."""

    @contextlib.contextmanager
    def undo():
        if request.param == "restore":
            levada("backup", tmp_path / "source", endpoint=node.endpoint)
        else:
            node.kill()
            shutil.copytree(node.data_dir, tmp_path / "source")
            node.start()
        yield
        node.kill()
        node.wipe()
        levada(request.param, tmp_path / "source", "--data", node.data_dir)
        shutil.rmtree(tmp_path / "source")
        node.start()

    return undo


def test_a_reader_from_the_lost_period_reads_every_new_record(node, lost_period):
    def put(count):
        records = kinesis.put_records(StreamName=NAME, Records=[{"Data": b"x", "PartitionKey": "k"}] * count)["Records"]
        return [record["SequenceNumber"] for record in records]

    def after(number):
        return iterator(kinesis, NAME, kind="AFTER_SEQUENCE_NUMBER", StartingSequenceNumber=number)

    def numbers(result):
        return [record["SequenceNumber"] for record in result[0]]

    kinesis = client("kinesis", node.endpoint)
    kinesis.create_stream(StreamName=NAME, ShardCount=1)
    wait_active(kinesis, NAME)
    retained = put(2)
    # The second round restores a restored cluster.
    for _ in range(2):
        with lost_period():
            lost, latest = put(30), iterator(kinesis, NAME, kind="LATEST")
        early = after(lost[-1])
        new = put(20)
        assert int(new[0]) > int(lost[-1])
        for position in (early, latest, after(retained[-1]), after(lost[5]), after(lost[-1])):
            assert numbers(read(kinesis, position, 20)) == new
        retained += new
        assert numbers(read(kinesis, iterator(kinesis, NAME), len(retained))) == retained
    kinesis.split_shard(StreamName=NAME, ShardToSplit="shardId-000000000000", NewStartingHashKey="100")
    wait_active(kinesis, NAME)
    assert numbers(read_to_end(kinesis, after(lost[-1]))) == new


def test_a_receipt_handle_from_the_lost_period_deletes_nothing(node, lost_period):
    def send_and_receive(name):
        is_fifo = name.endswith(".fifo")
        url = sqs.create_queue(QueueName=name, Attributes={"FifoQueue": "true"} if is_fifo else {})["QueueUrl"]
        for n in range(10):
            ids = {"MessageGroupId": str(n), "MessageDeduplicationId": str(n)} if is_fifo else {}
            sqs.send_message(QueueUrl=url, MessageBody="x", **ids)
        return url, receive_all(sqs, url, 10, delete=False, AttributeNames=["All"])

    sqs = client("sqs", node.endpoint)
    sqs.create_queue(QueueName="standard")
    sqs.create_queue(QueueName="ordered.fifo", Attributes={"FifoQueue": "true"})
    with lost_period():
        lost = {name: send_and_receive(name)[1] for name in ("standard", "ordered.fifo", "created-later")}
    for name, messages in lost.items():
        url, new = send_and_receive(name)
        for message in messages:
            with contextlib.suppress(ClientError):
                sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        assert attributes(sqs, url)["ApproximateNumberOfMessagesNotVisible"] == "10", name
        if name.endswith(".fifo"):
            before, now = ([int(message["Attributes"]["SequenceNumber"]) for message in batch] for batch in (messages, new))
            assert max(before) < min(now)
