"""Uploaded functions under `enforce`, across failures, restores and upgrades, and in the documented examples."""

import json
import os
import re
import subprocess
import threading
from pathlib import Path

import pytest
from support.aws import arn_of, receive_all
from support.backups import RETRIES, restored, small_cluster
from support.boto import client
from support.guarded import KEYS, User, may
from support.hosted import PATH, RUN_FUNCTIONS, FunctionHost, deploy, execution_role, invoke, log_messages, returning, zipped
from support.keys import ROOT
from support.operate import levada
from support.operate import name as node_name
from support.programs import eventually

DOCS = Path(__file__).parents[2] / "docs"
ENFORCE = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
BASIC = "service-role/AWSLambdaBasicExecutionRole"
FORWARD = """
import os, boto3
sqs = boto3.client("sqs", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
def handler(event, context):
    for record in event["Records"]:
        sqs.send_message(QueueUrl=os.environ["TARGET"], MessageBody=record["body"])
        print(record["body"])
"""


def root(node, service):
    return client(service, node.endpoint, *ROOT, retries=dict(RETRIES))


def wait_for_host(node):
    eventually(lambda: "hosting the functions" in node.log_text())


def test_functions_survive_a_node_failure_and_a_restore(tmp_path):
    with small_cluster(3, ENFORCE) as cluster:
        first, _, last = cluster.nodes
        api, iam, sqs, logs = (root(last, service) for service in ["lambda", "iam", "sqs", "logs"])
        source = sqs.create_queue(QueueName="source", Attributes={"VisibilityTimeout": "20"})["QueueUrl"]
        target = sqs.create_queue(QueueName="target")["QueueUrl"]
        role = execution_role(iam, service="sns.amazonaws.com")
        name = deploy(api, {"app.py": FORWARD}, Role=role, Timeout=20, Environment={"Variables": {"TARGET": target}})
        operator, event = User(last, may("lambda:ServeFunction")), {"Records": [{"body": "before"}]}
        keys = dict(zip(KEYS, operator.key, strict=True))
        rejected = levada("functions", "host", "--cache", tmp_path, endpoint=last.endpoint, check=False, environment=keys)
        assert "lambda:HostFunctions" in rejected.stderr
        operator.grant(may("lambda:HostFunctions"))

        with FunctionHost(tmp_path, cluster.endpoints, "--concurrency=1", key=operator.key) as host:
            assert "cannot be assumed by Lambda" in invoke(api, name, event, fails=True)["errorMessage"]
            role = execution_role(iam)
            api.update_function_configuration(FunctionName=name, Role=role)
            assert "AccessDenied" in invoke(api, name, event, fails=True)["errorMessage"]
            host.says("logs:CreateLogGroup")
            for policy in [BASIC, "AmazonSQSFullAccess"]:
                iam.attach_role_policy(RoleName=role.split("/")[-1], PolicyArn=f"arn:aws:iam::aws:policy/{policy}")
            invoke(api, name, event)
            api.create_event_source_mapping(FunctionName=name, EventSourceArn=arn_of(sqs, source))

            first.kill()
            sqs.send_message(QueueUrl=source, MessageBody="after")
            assert {message["Body"] for message in receive_all(sqs, target, 2, 120)} == {"before", "after"}
            eventually(lambda: "after\n" in log_messages(logs, f"/aws/lambda/{name}"))
        name = deploy(api, returning("os.getpid(), os.getppid()"), Role=role)
        levada("backup", tmp_path / "backup", "--allow-plaintext-secrets", endpoint=last.endpoint, environment=KEYS)

    # A sandbox would have its own process IDs.
    with restored(tmp_path / "backup", environment=ENFORCE | RUN_FUNCTIONS | {"LEVADA_FUNCTION_SANDBOX": "off"}) as node:
        wait_for_host(node)
        pids = invoke(root(node, "lambda"), name)
    # Killing the node stops its host and the function.
    eventually(lambda: not any(os.path.exists(f"/proc/{pid}/cwd") for pid in pids))


@pytest.mark.slow
def test_a_host_on_a_lagging_node_runs_updated_code(tmp_path):
    with small_cluster(3) as cluster, FunctionHost(tmp_path, cluster.endpoints[2:], "--concurrency=1"):
        current, _, lagging = cluster.nodes
        levada("cluster", "drain", node_name(lagging), endpoint=current.endpoint)
        api = root(current, "lambda")
        name = deploy(api, returning(0))
        assert invoke(api, name) == 0
        for value in range(1, 4):
            # The node resumes with both the update and the invocation waiting for it.
            lagging.pause()
            api.update_function_code(FunctionName=name, ZipFile=zipped(returning(value)))
            threading.Timer(0.3, lagging.resume).start()
            assert invoke(api, name) == value


@pytest.mark.slow
def test_an_event_runs_once_after_a_long_cold_start(tmp_path):
    runs, started = tmp_path / "runs", tmp_path / "started"
    with small_cluster() as cluster, FunctionHost(tmp_path, cluster.endpoints, "--max-processes=1", "--sandbox=off"):
        api = root(cluster.nodes[0], "lambda")
        blocker = deploy(api, returning(f"os.mkdir('{started}'), time.sleep(75)", "os, time"), Timeout=120)
        name = deploy(api, returning(f"open('{runs}', 'a').write(event)"), Timeout=5)
        api.invoke(FunctionName=blocker, InvocationType="Event")
        eventually(started.exists)
        api.invoke(FunctionName=name, InvocationType="Event", Payload='"a"')
        eventually(runs.exists, 180)
        # A duplicate would already be waiting for the host's only process.
        invoke(api, name, "b")
        invoke(api, name, "b")
        assert runs.read_text() == "abb"


def run_page(page, node, directory, languages="sh|bash", **variables):
    blocks = re.findall(rf"^```(?:{languages})\n(.*?)^```$", (DOCS / page).read_text(), re.MULTILINE | re.DOTALL)
    script = "".join(blocks).replace("http://127.0.0.1:4566", node.endpoint)
    environment = {"PATH": PATH, "HOME": str(directory), "AWS_EC2_METADATA_DISABLED": "true"} | variables
    return subprocess.check_output(["bash", "-euc", script], cwd=directory, env=environment, text=True, timeout=900)


def check_tutorial(output, node):
    assert "received a test event" in output
    logs, expected = root(node, "logs"), {f"received {text}\n" for text in ["an order", "a headline", "a click", "a report"]}
    eventually(lambda: expected <= set(log_messages(logs, "/aws/lambda/reader")))


@pytest.mark.slow
def test_the_documented_examples(tmp_path):
    with small_cluster(1, RUN_FUNCTIONS) as cluster:
        [node] = cluster.nodes
        assert "hello from greeter" in run_page("services/lambda-host.md", node, tmp_path)
        check_tutorial(run_page("guides/lambda-tutorial.md", node, tmp_path), node)


@pytest.mark.slow
def test_the_tutorial_on_three_nodes_under_enforce(tmp_path):
    with small_cluster(3, ENFORCE) as cluster, FunctionHost(tmp_path, cluster.endpoints, key=ROOT):
        node, credentials = cluster.nodes[2], tmp_path / "credentials"
        created = levada("auth", "root-key", "--account", "111111111111", "--json", endpoint=node.endpoint, environment=KEYS)
        publisher = json.loads(created.stdout)
        profile = "[{}]\naws_access_key_id={}\naws_secret_access_key={}\n".format
        credentials.write_text(profile("default", *ROOT) + profile("publisher", publisher["access_key_id"], publisher["secret_access_key"]))
        variables = {"AWS_DEFAULT_REGION": "us-east-1", "AWS_SHARED_CREDENTIALS_FILE": str(credentials)}
        check_tutorial(run_page("guides/lambda-tutorial.md", node, tmp_path, "sh", **variables), node)
