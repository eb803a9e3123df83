"""The development image under containerd, with the settings of the migration guide's Compose file."""

import json
import re
import tarfile
from urllib.request import urlopen

import pytest
import yaml
from support.aws import receive_all
from support.boto import client
from support.kubernetes.commands import apply, get, kubectl, resource, run
from support.nodes import ROOT, binary
from support.programs import eventually

pytestmark = pytest.mark.slow

COMPOSE = re.search(r"^```yaml\n(.*?)^```$", (ROOT / "docs/guides/migration.md").read_text(), re.M | re.S)[1]
SERVICE = yaml.safe_load(COMPOSE)["services"]["aws"]
# A message passes from the queue `python` through a function to `node`, and through another to `results`.
PIPELINE = """#!/bin/bash
set -euo pipefail
cd "$(mktemp -d)"
cat >app.py <<EOF
import boto3
def handler(event, context):
    boto3.client("sqs").send_message(QueueUrl="node", MessageBody=event["Records"][0]["body"].upper())
EOF
cat >app.mjs <<EOF
import { SQS } from "@aws-sdk/client-sqs";
export const handler = ({ Records }) => new SQS().sendMessage({ QueueUrl: "results", MessageBody: Records[0].body + "!" });
EOF
zip app.zip app.py app.mjs
aws sqs create-queue --queue-name results | jq -r .QueueUrl | awk 1 | sed 1q | grep results
for pair in python:python3.15 node:nodejs26.x; do
  name=${pair%:*}
  awslocal sqs create-queue --queue-name $name
  awslocal lambda create-function --function-name $name --runtime ${pair#*:} --handler app.handler --timeout 30 \\
    --zip-file fileb://app.zip --role arn:aws:iam::000000000000:role/any
  awslocal lambda create-event-source-mapping --function-name $name --event-source-arn arn:aws:sqs:us-east-1:000000000000:$name
done
"""


@pytest.fixture(scope="module")
def start(machine, tmp_path_factory):
    directory = tmp_path_factory.mktemp("image")
    with machine.on_host_network():
        run(ROOT / "scripts/package", "--program", binary(), "--to", directory, "dev-image")
    [archive] = directory.glob("*.tar")
    machine.load_image(archive)
    with tarfile.open(archive) as image:
        config = json.load(image.extractfile(json.load(image.extractfile("manifest.json"))[0]["Config"]))["config"]
    kubectl("create", "namespace", "levada")
    eventually(lambda: get("serviceaccounts")["items"])

    def start_pod(name, script, **settings):
        container = {
            "name": name,
            "image": SERVICE["image"],
            "imagePullPolicy": "Never",
            "volumeMounts": [{"name": "init", "mountPath": SERVICE["volumes"][0].split(":")[1]}],
            "readinessProbe": {"exec": {"command": config["Healthcheck"]["Test"][1:]}, "periodSeconds": 2, "timeoutSeconds": 30},
        }
        spec = {"restartPolicy": "Never", "containers": [container | settings], "volumes": [{"name": "init", "configMap": {"name": name}}]}
        apply(resource("ConfigMap", name, data={"init.sh": script}), resource("Pod", name, spec=spec))

        def settled():
            status = get("pod", name)["status"]
            return (status["phase"] == "Failed" or any(each["ready"] for each in status.get("containerStatuses", []))) and status

        status, log = eventually(settled, 300), kubectl("logs", name).stdout
        print(log)
        return status, log

    yield start_pod
    kubectl("delete", "namespace", "levada")


def test_a_message_reaches_the_functions_of_an_init_script(start):
    status, _ = start("compose", PIPELINE, env=[{"name": name, "value": value} for name, value in SERVICE["environment"].items()])
    endpoint = f"http://{status['podIP']}:4566"
    sqs = client("sqs", endpoint, "test", "test")
    for text in ("before", "after"):
        sqs.send_message(QueueUrl=f"{endpoint}/queue/python", MessageBody=text)
        assert [message["Body"] for message in receive_all(sqs, "results", 1, delete=False)] == [f"{text.upper()}!"]
        assert urlopen(f"{endpoint}/_levada/reset", b"").status == 200


def test_testcontainers_command_starts_a_node_that_runs_no_functions(start):
    status, log = start("testcontainers", "levada queues list", command=["sh", "-c", "/bin/bash -c /usr/local/bin/docker-entrypoint.sh"])
    assert "Ready.\n" in log and "functions do not run" in log
    assert json.load(urlopen(f"http://{status['podIP']}:4566/_localstack/health"))["services"]["sqs"] == "running"


def test_a_failing_script_stops_the_container(start):
    status, log = start("failing", "awslocal sqs get-queue-url --queue-name missing")
    assert status["phase"] == "Failed" and "NonExistentQueue" in log and "init.sh failed" in log
