"""The memory of routes that read streams depends on a node's budgets, not on the number of routes or shards."""

import pytest
from support.aws import arn_of, client, eventually, receive_one
from support.guarded import fresh, stream
from support.limited import limited_node, status_bytes
from support.pipes import create_pipe


def new_queue(node, **attributes):
    sqs = client("sqs", node.endpoint)
    url = sqs.create_queue(QueueName=fresh(), Attributes=attributes)["QueueUrl"]
    return url, arn_of(sqs, url)


def count(node, url):
    name = "ApproximateNumberOfMessages"
    return int(client("sqs", node.endpoint).get_queue_attributes(QueueUrl=url, AttributeNames=[name])["Attributes"][name])


def test_idle_shards_cost_a_pipe_almost_nothing():
    with limited_node(150) as node:
        source, (url, target) = stream(node, ShardCount=500), new_queue(node)
        before = status_bytes(node, "VmRSS")
        for _ in range(60):
            create_pipe(client("pipes", node.endpoint), source, target)
        client("kinesis", node.endpoint).put_record(StreamARN=source, PartitionKey="key", Data="x")
        eventually(lambda: count(node, url) == 60)
        assert status_bytes(node, "VmRSS") - before < 40 << 20


@pytest.mark.slow
def test_failing_pipes_stay_within_the_budget_and_let_a_healthy_one_deliver():
    with limited_node(500) as node:
        pipes, source = client("pipes", node.endpoint), stream(node)
        _, rejecting = new_queue(node, MaximumMessageSize="1024")
        for _ in range(999):
            create_pipe(pipes, source, rejecting)
        client("kinesis", node.endpoint).put_record(StreamARN=source, PartitionKey="key", Data="x" * 700_000)
        url, target = new_queue(node)
        create_pipe(pipes, source, target)
        eventually(lambda: count(node, url) == 1, timeout_s=300)
        assert len(receive_one(client("sqs", node.endpoint), url)["Body"]) > 700_000


@pytest.mark.slow
def test_rendered_output_stays_within_the_budget():
    with limited_node(500) as node:
        source = stream(node, ShardCount=100)
        records = [{"PartitionKey": str(key), "Data": "x" * 1_000} for key in range(1_500)]
        for start in range(0, len(records), 500):
            client("kinesis", node.endpoint).put_records(StreamARN=source, Records=records[start : start + 500])
        (_, rejecting), (url, dead) = new_queue(node, MaximumMessageSize="1024"), new_queue(node)
        settings = {"ParallelizationFactor": 10, "MaximumRetryAttempts": 0, "DeadLetterConfig": {"Arn": dead}}
        create_pipe(client("pipes", node.endpoint), source, rejecting, settings, TargetParameters={"InputTemplate": "<$.data>" * 1_000})
        eventually(lambda: count(node, url) == len(records), timeout_s=600)
