"""Runs each program in examples/ against a real node."""

import json
import os
import subprocess
import sys

import pytest
from support.nodes import ROOT, Cluster, free_ports
from support.programs import Program
from support.tools import require


@pytest.fixture(scope="module")
def cluster():
    cluster = Cluster(1)
    cluster.nodes[0].environment |= {"LEVADA_RUN_FUNCTIONS": "true", "LEVADA_DOWNLOAD_SDKS": "false"}
    with cluster:
        yield cluster


@pytest.fixture
def run(cluster):
    def run(name, timeout_s=120, **variables):
        environment = os.environ | variables | {"LEVADA_ENDPOINT": cluster.endpoints[0]}
        command = [sys.executable, "-uB", ROOT / "examples" / f"{name}.py"]
        return subprocess.check_output(command, env=environment, text=True, timeout=timeout_s).splitlines()

    return run


def documents(lines):
    return [json.loads(line) for line in lines if not line.startswith("s3://")]


def test_fan_out(run):
    assert run("fan_out") == ["all: [1036, 1037, 1038, 1039]", "placed: [1036, 1039]", "canceled: [1037]", "declined: [1038]"]


def test_upload_events(run):
    *queues, _, function = run("upload_events")
    assert queues == ["thumbnails: ObjectCreated:Put cat.jpg", "search: ObjectCreated:Put cat.jpg"]
    assert function == "function: cat.jpg has 2048 bytes"


def test_topic_to_bucket(run):
    assert sorted(row["product"] for row in documents(run("topic_to_bucket"))) == ["eraser", "pencil", "ruler"]


def test_table_to_topic(run):
    assert documents(run("table_to_topic")) == [{"order": "1036", "was": "paid"}]


def test_forwarding(run, cluster):
    remotes = "[[" + (ROOT / "examples/forwarding.toml").read_text().partition("[[")[2]
    with Cluster(1, extra_config=remotes.replace("http://127.0.0.1:4566", cluster.endpoints[0])) as edge:
        problem, *sales = run("forwarding", EDGE_ENDPOINT=edge.endpoints[0])
    assert "does not exist" in problem and sales == [f"central: sale {number}" for number in "123"]


def test_large_payloads(run):
    received = "received 20,000,000 bytes, intact: True"
    assert run("large_payloads") == ["objects after sending: 2", received, received, "objects after deleting the messages: 0"]


@pytest.mark.slow
def test_step_scaling(run):
    lines = run("step_scaling", timeout_s=900)
    steps = [int(line.split()[-1]) for line in lines if line.startswith("workers")]
    assert steps in ([1, 4, 0], [1, 4, 1, 0])
    assert lines[-1] == "completed 400 jobs"


def test_trucks(run):
    *shards, result = run("trucks")
    assert len(shards) == 5 and all(int(line.split()[1]) > 0 for line in shards)
    assert result == "100 of 100 routes are complete and in order"


def test_mqtt_to_firehose(run, tmp_path):
    mosquitto = require("mosquitto", "/usr/sbin/mosquitto")
    port = str(free_ports(1)[0])
    # Without a configuration file, it listens only on the loopback interface.
    broker = Program([mosquitto, "-p", port], tmp_path / "mosquitto.log")
    try:
        broker.says(" running\n")
        rows = documents(run("mqtt_to_firehose", MQTT_PORT=port))
    finally:
        broker.kill()
    assert {row["topic"].split("/")[1]: row["payload"] for row in rows} == {"cellar": "12.5", "kitchen": "21.0", "roof": "-3.5"}
