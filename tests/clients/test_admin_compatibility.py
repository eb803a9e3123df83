"""The CLI and the node work with their counterparts of the last release, and admin documents keep their keys."""

import json
import re
import subprocess

import pytest
from support import released
from support.aws import client
from support.nodes import binary
from support.operate import eventually

ROLE = "arn:aws:iam::000000000000:role/any"
KINDS = ("queues", "topics", "streams", "firehose", "functions")
COMMANDS = [
    *(f"{kind} list" for kind in (*KINDS, "alarms", "video", "outbox")),
    *(f"{kind} show orders" for kind in KINDS),
    "alarms show orders-waits",
    "cluster status",
    "cluster rebalance --dry-run",
    "firehose preview orders record",
    "iam explain root sqs:SendMessage",
    "auth mode",
    "outbox show",
    "queues list --rates",
    "queues peek orders",
    "streams peek orders",
]
FAILURES = {"queues show missing": 1, "lease show missing": 1, "queues list --unknown": 2}
# Times, log positions, and the generated object name of a preview.
VOLATILE_KEY = re.compile(r"(^at_ms|now_ms|age_ms|_index|^object)$")
# Keys that only the newer CLI prints, if the node supports them.
ADDED_KEYS = {"lag"}


def run(cli, node, command, code=0):
    words = [cli, *command.split(), "--endpoint", node.endpoint]
    done = subprocess.run(words, capture_output=True, text=True, timeout=60, env={}, check=False)
    assert done.returncode == code, (command, done.stderr)
    return done.stdout


def key_paths(value):
    if isinstance(value, dict):
        return {(key, *path) for key, child in value.items() for path in {(), *key_paths(child)}}
    return set().union(*map(key_paths, value)) if isinstance(value, list) else set()


def stable_values(value, key=""):
    """A JSON document in which prose and time-dependent values are replaced by their types."""
    if isinstance(value, dict):
        return {name: stable_values(child, name) for name, child in value.items()}
    if isinstance(value, list):
        return [stable_values(child, key) for child in value]
    is_prose = isinstance(value, str) and " " in value
    return type(value) if is_prose or VOLATILE_KEY.search(key) else value


def without_additions(new, old):
    """A newer CLI prints null or [] for keys that an older node does not send."""
    if isinstance(new, dict) and isinstance(old, dict):
        new = {key: child for key, child in new.items() if key in old or key not in ADDED_KEYS}
        return {key: without_additions(child, old.get(key)) for key, child in new.items() if key in old or child not in (None, [])}
    if isinstance(new, list) and isinstance(old, list) and len(new) == len(old):
        return list(map(without_additions, new, old, strict=True))
    return new


def create_resources(node):
    sqs, sns, kinesis, functions = (client(name, node.endpoint) for name in ("sqs", "sns", "kinesis", "lambda"))
    sqs.create_queue(QueueName="dead")
    dead = "arn:aws:sqs:us-east-1:000000000000:dead"
    policy = json.dumps({"deadLetterTargetArn": dead, "maxReceiveCount": 3})
    url = sqs.create_queue(QueueName="orders", Attributes={"RedrivePolicy": policy}, tags={"a": "b"})["QueueUrl"]
    attributes = {"t": {"DataType": "String", "StringValue": "x"}, "b": {"DataType": "Binary", "BinaryValue": b"x"}}
    sqs.send_message(QueueUrl=url, MessageBody="hello", MessageAttributes=attributes)
    topic = sns.create_topic(Name="orders")["TopicArn"]
    sns.subscribe(TopicArn=topic, Protocol="email", Endpoint="ann@example.com")
    kinesis.create_stream(StreamName="orders", ShardCount=1)
    kinesis.get_waiter("stream_exists").wait(StreamName="orders", WaiterConfig={"Delay": 1})
    for data in (b"text", b"\xff"):
        kinesis.put_record(StreamName="orders", PartitionKey="k", Data=data)
    functions.create_function(FunctionName="orders", Role=ROLE, PackageType="Image", Code={"ImageUri": "orders"})
    functions.create_event_source_mapping(FunctionName="orders", EventSourceArn=dead, Enabled=False)
    client("kinesisvideo", node.endpoint).create_stream(StreamName="orders", DataRetentionInHours=1)
    client("firehose", node.endpoint).create_delivery_stream(
        DeliveryStreamName="orders", S3DestinationConfiguration={"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::logs"}
    )
    run(binary(), node, f"alarms ready --tell {topic}")
    eventually(lambda: "ann@" in run(binary(), node, "outbox list"))


@pytest.mark.parametrize("released_binary", [released.LAST], indirect=True)
def test_both_clis_agree_on_both_nodes(released_node, released_binary):
    def outputs(command, code=0):
        return [run(cli, released_node, command, code) for cli in (released_binary, binary())]

    def compare(command):
        def matching_keys():
            old, new = map(json.loads, outputs(f"{command} --json"))
            return stable_values(old) == stable_values(without_additions(new, old)) and key_paths(old)

        # The wording of text output may change, but the command must succeed.
        assert all(outputs(command)), command
        # An alarm can change state between two commands.
        return eventually(matching_keys, said=lambda: outputs(f"{command} --json"))

    def check_exit_codes():
        for command, code in FAILURES.items():
            outputs(command, code)

    create_resources(released_node)
    documented = {command: compare(command) for command in COMMANDS}
    check_exit_codes()
    released_node.upgrade()
    check_exit_codes()
    for command, keys in documented.items():
        assert keys <= compare(command), command
