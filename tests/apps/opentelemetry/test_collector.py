"""The OpenTelemetry Collector accepts Levada's spans, also after it was killed."""

import os

import pytest
from support.nodes import Cluster, free_ports
from support.programs import eventually

(PORT,) = free_ports(1)
TRACE, PARENT = "6955b9001122334455667788990a0b0c", "0102030405060708"


@pytest.fixture
def node():
    cluster = Cluster(1)
    cluster.nodes[0].environment["LEVADA_TRACE_OTLP_ENDPOINT"] = f"http://127.0.0.1:{PORT}"
    with cluster:
        yield cluster.nodes[0]


def test_spans_arrive_whenever_the_collector_runs(node, sqs, start):
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    context = {"traceparent": {"DataType": "String", "StringValue": f"00-{TRACE}-{PARENT}-01"}}
    for outages in (1, 2):
        sqs.send_message(QueueUrl=url, MessageBody="during the outage")
        eventually(lambda count=outages: node.log_text().count("failed to export spans") == count)
        collector = start(os.environ["COLLECTOR_BIN"], "--config=collector.yaml", PORT=str(PORT))
        collector.says("Everything is ready")
        sent = sqs.send_message(QueueUrl=url, MessageBody="order", MessageAttributes=context)["MessageId"]
        for text in (TRACE, PARENT, "accepted orders", "messaging.system: Str(aws_sqs)", f"messaging.message.id: Str({sent})"):
            collector.says(text)
        eventually(lambda count=outages: node.log_text().count("the export of spans has resumed") == count)
        collector.kill()
    assert sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]["ApproximateNumberOfMessages"] == "4"
