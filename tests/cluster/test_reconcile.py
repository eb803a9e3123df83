"""A new cluster works although its partitions end at different times. The tests combine the files of two backups."""

import json
import time
from base64 import b64decode

import pytest
from support.aws import arn_of, client, receive_all, receive_none, sqs_client
from support.backup_files import copy_partitions
from support.firehose import Stream, kinesis_stream
from support.functions import Running, wanted
from support.operate import eventually, levada
from support.store import node_with


@pytest.fixture
def node(store):
    with node_with(store) as node:
        yield node


def back_up(node, name="early"):
    levada("backup", node.directory / name, endpoint=node.endpoint)


def roll_back(node, is_stale):
    """Restarts the node with the selected partitions as they were in the early backup."""
    back_up(node, "late")
    node.kill()
    report = json.loads(levada("recover", node.data_dir, "--data", node.directory / "report", "--json").stdout)
    early, late = node.directory / "early", node.directory / "late"
    stale = [partition["partition"] for partition in report["partitions"] if is_stale(partition)]
    assert stale
    copy_partitions(early, late, stale)
    node.wipe()
    levada("restore", late, "--data", node.data_dir)
    node.start()
    return [report["partitions"][number] for number in stale]


def holds(text):
    return lambda partition: any(text in name for name in partition["resources"])


@pytest.mark.parametrize("stale", ["/news", "/sink"])
def test_transfers_continue_if_one_side_is_older(node, stale):
    sqs, sns = sqs_client(node.endpoint), client("sns", node.endpoint)
    url, topic = sqs.create_queue(QueueName="sink")["QueueUrl"], sns.create_topic(Name="news")["TopicArn"]
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, url), Attributes={"RawMessageDelivery": "true"})
    back_up(node)
    sns.publish(TopicArn=topic, Message="old")
    receive_all(sqs, url, 1)
    [partition] = roll_back(node, holds(stale))
    assert holds("/news")(partition) != holds("/sink")(partition)
    sns.publish(TopicArn=topic, Message="new")
    assert [message["Body"] for message in receive_all(sqs, url, 1)] == ["new"]


def test_resources_work_if_the_catalog_is_older(node):
    sqs, sns, kinesis = (client(service, node.endpoint) for service in ("sqs", "sns", "kinesis"))
    deleted, delayed = (sqs.create_queue(QueueName=name)["QueueUrl"] for name in ("deleted", "delayed"))
    topic = sns.create_topic(Name="news")["TopicArn"]
    kinesis_stream(kinesis, "clicks", "PROVISIONED")
    back_up(node)
    sqs.send_message(QueueUrl=sqs.create_queue(QueueName="orphan")["QueueUrl"], MessageBody="private")
    sqs.delete_queue(QueueUrl=deleted)
    sqs.set_queue_attributes(QueueUrl=delayed, Attributes={"DelaySeconds": "900"})
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, delayed))
    kinesis.update_shard_count(StreamName="clicks", TargetShardCount=2, ScalingType="UNIFORM_SCALING")
    kinesis.get_waiter("stream_exists").wait(StreamName="clicks", WaiterConfig={"Delay": 1})
    roll_back(node, lambda partition: partition["partition"] == 0)

    other = sqs_client(node.endpoint, access_key="111122223333")
    url = other.create_queue(QueueName="orphan")["QueueUrl"]
    receive_none(other, url)
    for caller, queue in ((other, url), (sqs, deleted), (sqs, delayed)):
        caller.send_message(QueueUrl=queue, MessageBody="new")
        assert [message["Body"] for message in receive_all(caller, queue, 1)] == ["new"]
    sns.publish(TopicArn=topic, Message="new")
    assert kinesis.put_record(StreamName="clicks", Data=b"new", PartitionKey="k")["ShardId"] == "shardId-000000000000"


@pytest.mark.parametrize("shards", ["older", pytest.param("missing", marks=pytest.mark.slow)])
def test_workers_deliver_new_records_if_their_checkpoints_are_ahead(node, store, tmp_path, shards):
    kinesis, functions = client("kinesis", node.endpoint), client("lambda", node.endpoint)
    if shards == "missing":
        back_up(node)
    arn = kinesis_stream(kinesis, "clicks", "PROVISIONED")
    firehose = Stream(node, store, shards)
    firehose.create()
    firehose.put(b"first\n")
    functions.create_function(**wanted("reader"))
    functions.create_event_source_mapping(FunctionName="reader", EventSourceArn=arn, StartingPosition="TRIM_HORIZON")
    if shards == "older":
        back_up(node)

    def deliver(text, count):
        with Running(tmp_path / text, node.endpoint, "reader") as running:
            kinesis.put_records(StreamName="clicks", Records=[{"Data": text, "PartitionKey": "k"}] * count)
            firehose.put(*[f"{text}\n"] * count)
            assert b64decode(running.wait_seen()[0]["event"]["Records"][0]["kinesis"]["data"]).decode() == text
            eventually(lambda: firehose.lines().count(text) == count)
            firehose.drain()

    deliver("old", 5)
    roll_back(node, holds("stream "))
    # Producers must wait for the workers to start, which no API reports.
    time.sleep(3)
    deliver("new", 1)
