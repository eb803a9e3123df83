"""The generated pages in docs/reference are current, and agree with running nodes."""

import contextlib
import difflib
import re
import subprocess

import botocore.session
import pytest
from codegen.model import Model
from codegen.reference.__main__ import PAGES
from support.aws import arn_of, client, eventually
from support.functions import wanted
from support.kinesis import wait_active
from support.models.service import load_service
from support.models.transport import Transport
from support.nodes import ROOT, Cluster, binary, free_ports
from support.operate import levada

# The generic transport cannot send rest-xml. test_s3_access.py calls every S3 action.
SERVICES = sorted(path.parent.name for path in ROOT.glob("crates/services/*/model.toml") if path.parent.name != "s3")
UNKNOWN_ACTION = re.compile("UnknownOperation|InvalidAction")
# SNS validates these requests first, so each has a valid request and its error. A sandbox number can never exist.
PHONE = {"PhoneNumber": "+12025550100"}
SANDBOX = {
    "CreateSMSSandboxPhoneNumber": (PHONE, "not supported"),
    "DeleteSMSSandboxPhoneNumber": (PHONE, "does not exist"),
    "VerifySMSSandboxPhoneNumber": (PHONE | {"OneTimePassword": "123456"}, "does not exist"),
}


def page(name):
    return (ROOT / "docs/reference" / f"{name}.md").read_text("utf-8")


@pytest.fixture(scope="module")
def own_node():
    with Cluster(1) as cluster:
        yield cluster.nodes[0]


@pytest.mark.parametrize("name", PAGES)
def test_page_is_current(name, monkeypatch):
    monkeypatch.setenv("LEVADA_BIN", str(binary()))
    diff = list(difflib.unified_diff(page(name).splitlines(), PAGES[name]().splitlines(), n=0, lineterm=""))
    assert not diff, "\n".join([f"{name}.md is out of date; run scripts/reference", *diff[:40]])


@pytest.mark.parametrize("name", SERVICES)
def test_node_serves_exactly_the_documented_actions(name, own_node):
    """Sends every action of AWS's models. test_model_validation.py sends valid requests for the supported ones."""
    models = load_service(name).model.config["models"]
    model = Model({"models": models})
    rows = re.findall(rf"^\| {model.metadata['serviceId']} \| `(\w+)` \| (\w+) \| (.*) \|$", page("actions"), re.MULTILINE)
    session = botocore.session.get_session()
    expected = [action for each in models for action in session.get_service_model(each).operation_names]
    assert sorted(action for action, _, _ in rows) == sorted(expected)

    protocol = min({"json", "query", "rest-json"} & set(model.metadata["protocols"]))
    mismatches = []
    with contextlib.closing(Transport(own_node, model, protocol)) as transport:
        for action, status, note in rows:
            operation = model.operations[action]
            operation.uri = re.sub(r"\{.*?\}", "1", operation.uri)
            operation.input = operation.input or next(key for key, shape in model.shapes.items() if shape.members)
            request, reason = SANDBOX.get(action, ({}, note))
            outcome = transport.send(operation, request)
            is_unsupported = bool(UNKNOWN_ACTION.search(outcome.code) or (reason and reason in outcome.message))
            if is_unsupported != (status == "Unsupported") or not (outcome.succeeded or outcome.is_client_error):
                mismatches.append(f"{action} is documented as {status}: {outcome}")
    assert not mismatches, "\n".join(mismatches)


def test_node_has_exactly_the_documented_policies(own_node):
    iam = client("iam", own_node.endpoint)
    sections = dict(re.findall(r"^`(arn:\S+)`\n\n((?:\|.*\n)+)", page("managed-policies"), re.MULTILINE))
    assert sections.keys() == set(iam.get_paginator("list_policies").paginate(Scope="AWS").search("Policies[].Arn"))
    for arn, table in sections.items():
        statements = iam.get_policy_version(PolicyArn=arn, VersionId="v1")["PolicyVersion"]["Document"]["Statement"]
        for statement, row in zip(statements, table.splitlines()[2:], strict=True):
            actions = statement.get("Action") or statement["NotAction"]
            assert re.findall("`(.*?)`", row.split("|")[2]) == ([actions] if isinstance(actions, str) else actions), arn


def produce_samples(endpoint):
    levada("quotas", "set", "000000000000", "--requests-per-second", 100_000, endpoint=endpoint)
    sqs, sns, kinesis = (client(name, endpoint) for name in ("sqs", "sns", "kinesis"))
    sqs.send_message(QueueUrl=sqs.create_queue(QueueName="orders")["QueueUrl"], MessageBody="x")
    client("cloudwatch", endpoint).put_metric_data(Namespace="a", MetricData=[{"MetricName": "m", "Value": 1}])

    kinesis.create_stream(StreamName="clicks", StreamModeDetails={"StreamMode": "ON_DEMAND"})
    wait_active(kinesis, "clicks")
    stream = kinesis.describe_stream_summary(StreamName="clicks")["StreamDescriptionSummary"]["StreamARN"]
    kinesis.create_queue(QueueName="clicks", StreamConfigurationList=[{"StreamARN": stream}])
    functions = client("lambda", endpoint)
    functions.create_function(**wanted("reader"))
    functions.create_event_source_mapping(FunctionName="reader", EventSourceArn=stream, StartingPosition="TRIM_HORIZON")

    # A notification for a deleted queue is dropped.
    topic, queue = sns.create_topic(Name="events")["TopicArn"], sqs.create_queue(QueueName="deleted")["QueueUrl"]
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, queue))
    sqs.delete_queue(QueueUrl=queue)
    sns.publish(TopicArn=topic, Message="x")


def test_samples_have_the_documented_labels(tmp_path):
    rows = re.findall(r"^\| `(\w+)` \| \w+ \|(.*?)\|", page("metrics"), re.MULTILINE)
    documented = {name: {frozenset(re.findall(r"\w+", labels))} for name, labels in rows}
    # It has samples only after a loss of data, which tests/cluster/test_scrub.py causes.
    observed = {"levada_scrub_lost": {frozenset({"target", "resource"})}}

    def scrape():
        for line in "".join(node.text("/metrics", 30) or "" for node in cluster.nodes).splitlines():
            if not line.startswith("#"):
                name = re.match(r"\w+", line)[0]
                family = name if name in documented else re.sub("_(sum|count|bucket)$", "", name)
                observed.setdefault(family, set()).add(frozenset(re.findall(r'(\w+)="[^"]*"', line)) - {"le"})
        return documented.keys() <= observed.keys()

    cluster = Cluster(3)
    for node in cluster.nodes:
        node.environment["LEVADA_PARTITIONS"] = "3"
    cluster.nodes[0].environment |= {"LEVADA_HTTP_TLS_SELF_SIGNED": "true", "LEVADA_HTTP_TLS_LISTEN": str(free_ports(1)[0])}
    with cluster, contextlib.ExitStack() as cleanup:
        produce_samples(cluster.endpoints[0])
        command = [binary(), "backup", tmp_path / "backup", "--continuous", "--endpoint", cluster.endpoints[0]]
        cleanup.callback(cleanup.enter_context(subprocess.Popen(command)).kill)
        # The comparison below names any metric that has no samples.
        with contextlib.suppress(AssertionError):
            eventually(scrape, 180, every_s=0.5)
    assert observed == documented, "update codegen/reference/metrics.toml or produce_samples, and run scripts/reference"
