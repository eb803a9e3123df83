"""The rules and the dashboard for Prometheus ask for what a node tells."""

import json
import re
import urllib.request
from pathlib import Path

from support.nodes import Cluster
from support.operate import levada
from support.sqs import Client

FILES = Path(__file__).resolve().parents[2] / "cluster-configs/prometheus"


def test_each_name_and_label_is_on_the_page(tmp_path):
    with Cluster(1) as cluster:
        endpoint = cluster.nodes[0].endpoint
        # Queue, quota and backup metrics have series only once those features are used.
        client = Client(endpoint)
        client.call("SendMessage", QueueUrl=client.call("CreateQueue", QueueName="orders")["QueueUrl"], MessageBody="hello")
        client.close()
        levada("quotas", "set", "000000000000", "--requests-per-second", "1000", endpoint=endpoint)
        levada("backup", tmp_path / "backup", endpoint=endpoint)
        with urllib.request.urlopen(f"{endpoint}/metrics", timeout=10) as answer:
            page = answer.read().decode()
    told = {line.split("{")[0].split()[0]: line for line in page.splitlines() if line and not line.startswith("#")}
    # A metric without any series has only its header.
    told = dict.fromkeys(re.findall(r"^# TYPE (\w+) (?:counter|gauge)$", page, re.MULTILINE), "") | told
    dashboard = (FILES / "dashboard.json").read_text()
    assert json.loads(dashboard)["panels"]
    for text in (dashboard.replace('\\"', '"'), (FILES / "alerts.yml").read_text()):
        for name, labels in re.findall(r"(levada_\w+)(?:\{([^}]*)\})?", text):
            assert name in told, name
            for label in re.findall(r"(\w+)=", labels):
                assert f"{label}=" in told[name], (name, label)
