"""The page of metrics as Prometheus's own tool judges it, on a node that has something of everything."""

import json
import subprocess
import urllib.request

import boto3
from support.endpoints import HttpEndpoint, confirmed
from support.tools import require


def page(endpoint):
    with urllib.request.urlopen(f"{endpoint}/metrics") as answer:
        return answer.read().decode()


def value(page, name):
    """Of a metric without labels."""
    (line,) = (line for line in page.splitlines() if line.startswith(f"{name} "))
    return float(line.split()[1])


def test_promtool_finds_nothing_to_say(endpoint, sqs, queue, sns, topic, kinesis, stream):
    sqs.send_message(QueueUrl=queue, MessageBody="x")
    kinesis.put_record(StreamName=stream, Data=b"x", PartitionKey="k")
    metrics = boto3.client(
        "cloudwatch", endpoint_url=endpoint, aws_access_key_id="k", aws_secret_access_key="s", region_name="us-east-1"
    )
    metrics.put_metric_data(Namespace="a", MetricData=[{"MetricName": "m", "Value": -1.5}])
    with HttpEndpoint() as hook:
        confirmed(sns, topic, "http", hook.url, hook)
        sns.publish(TopicArn=topic, Message="x")
        assert json.loads(hook.next().body)["Message"] == "x"
        text = page(endpoint)
    for name in ("levada_queue_messages", "levada_deliveries_total", "levada_reported_sum", "levada_partition_term"):
        assert f"\n{name}{{" in text
    done = subprocess.run([require("promtool"), "check", "metrics"], input=text, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_the_process_is_told_as_every_exporter_tells_it(node):
    text = page(node.endpoint)
    with open("/proc/uptime") as uptime, open("/proc/stat") as stat:
        booted = next(int(line.split()[1]) for line in stat if line.startswith("btime"))
        up_s = float(uptime.read().split()[0])
    started = value(text, "process_start_time_seconds")
    assert booted <= started <= booted + up_s + 1
    assert abs(booted + up_s - started - value(text, "levada_uptime_seconds")) < 3
    assert started == value(page(node.endpoint), "process_start_time_seconds")
    assert value(text, "process_resident_memory_bytes") > 1_000_000
    assert value(text, "process_cpu_seconds_total") > 0
    assert 0 < value(text, "process_open_fds") < value(text, "process_max_fds")
