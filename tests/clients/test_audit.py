"""What the audit log holds, even of callers who do not wait for their answers, and how it is looked up."""

import json
import socket
import time

import boto3
import pytest
from support.aws import refused, sqs_client
from support.nodes import Cluster, Node, Patience, free_ports
from support.sqs import Client

CALLS = 50


@pytest.fixture
def node(tmp_path):
    made = Node(tmp_path / "n1", free_ports(1)[0])
    made.environment["LEVADA_AUDIT_FILE"] = str(made.directory / "audit.jsonl")
    made.start()
    yield made
    made.kill()


def test_who_hangs_up_is_written_down_all_the_same(node):
    for number in range(CALLS):
        body = json.dumps({"QueueName": f"q{number}"})
        head = (
            f"POST / HTTP/1.1\r\nhost: {node.host}\r\nx-amz-target: AmazonSQS.CreateQueue\r\n"
            f"content-type: application/x-amz-json-1.0\r\ncontent-length: {len(body)}\r\n\r\n"
        )
        with socket.create_connection((node.host, node.http_port)) as connection:
            connection.sendall((head + body).encode())
            # Each leaves a little later: some before their call is under way, others in the middle of it.
            time.sleep(number / 10_000)
    # A stop in good order waits for what is under way.
    client = Client(node.endpoint)
    made = {url.rsplit("/", 1)[1] for url in client.call("ListQueues", MaxResults=1000).get("QueueUrls", [])}
    client.close()
    assert node.stop(), node.log_tail()
    records = [json.loads(line) for line in (node.directory / "audit.jsonl").read_text().splitlines()]
    written = {record["requestParameters"]["queueName"] for record in records}
    assert made, "none of the calls was carried out"
    assert made <= written, f"made, and by nobody: {sorted(made - written)}"


def test_what_was_done_is_looked_up_at_any_node(tmp_path):
    """The stream has the events of all nodes, and a page leads to the next."""
    cluster = Cluster(3, tmp_path, partitions=6)
    for node in cluster.nodes:
        node.environment["LEVADA_AUDIT_STREAM"] = "audit"
    with cluster:
        first, second, _ = cluster.nodes
        for n in range(5):
            sqs_client((first, second)[n % 2].endpoint).create_queue(QueueName=f"q{n}")
        trail = boto3.client("cloudtrail", endpoint_url=second.endpoint, region_name="us-east-1", aws_access_key_id="any", aws_secret_access_key="any")
        wanted = [{"AttributeKey": "EventName", "AttributeValue": "CreateQueue"}]
        patience = Patience(20)
        while len(trail.lookup_events(LookupAttributes=wanted)["Events"]) < 5:
            assert not patience.is_over(), trail.lookup_events()
            time.sleep(0.05)
        pages = trail.get_paginator("lookup_events").paginate(LookupAttributes=wanted, PaginationConfig={"PageSize": 2})
        events = [event for page in pages for event in page["Events"]]
        assert {event["Resources"][0]["ResourceName"] for event in events} == {f"q{n}" for n in range(5)}
        assert [event["EventTime"] for event in events] == sorted((event["EventTime"] for event in events), reverse=True)
        assert json.loads(events[0]["CloudTrailEvent"])["eventSource"] == "sqs.amazonaws.com"
        (found,) = trail.lookup_events(LookupAttributes=[{"AttributeKey": "ResourceName", "AttributeValue": "q3"}])["Events"]
        assert found["EventName"] == "CreateQueue" and found["ReadOnly"] == "false"
        with refused("InvalidNextTokenException"):
            trail.lookup_events(NextToken="x")
