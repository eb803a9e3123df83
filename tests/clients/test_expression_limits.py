"""Users' patterns and templates are evaluated within limits of size and work."""

import functools
import json

import pytest
from support import costly
from support.aws import arn_of, client, eventually, receive_all, receive_one, refused
from support.guarded import fresh
from support.hosted import FunctionHost, deploy, log_messages
from support.limited import limited_node
from support.logs import LogGroup


@pytest.mark.parametrize("check", costly.CHECKS)
def test_a_costly_request_gets_a_response_within_little_memory(check):
    with limited_node(150) as node:
        check(functools.partial(client, endpoint=node.endpoint))


def test_compiled_rules_grow_only_with_their_text():
    with limited_node(100) as node:
        events, sqs = client("events", node.endpoint), client("sqs", node.endpoint)
        url = sqs.create_queue(QueueName="q", Attributes={"VisibilityTimeout": "600"})["QueueUrl"]
        for number in range(100):
            events.put_rule(Name=str(number), EventPattern=costly.wide_pattern(number))
        transformer = {"InputPathsMap": {"a": "$" + ".a" * 127}, "InputTemplate": '"' + "<a>" * 2_700 + '"'}
        for rule in ("97", "98", "99"):
            events.put_targets(Rule=rule, Targets=[{"Id": name, "Arn": arn_of(sqs, url), "InputTransformer": transformer} for name in "abcde"])
        events.put_targets(Rule="0", Targets=[{"Id": "a", "Arn": arn_of(sqs, url)}])
        events.put_events(Entries=[{"Source": "s", "DetailType": "t", "Detail": '{"v": 0}'}])
        assert json.loads(receive_one(sqs, url)["Body"])["detail"] == {"v": 0}
        # A rule's targets are compiled when it first matches. This event matches every rule.
        events.put_events(Entries=[{"Source": "s", "DetailType": "t", "Detail": '{"v": 99}'}])
        assert [message["Body"] for message in receive_all(sqs, url, 16)].count('""') == 15
        with refused("InvalidEventPatternException", "limit of 16384 bytes"):
            events.put_rule(Name="paths", EventPattern=json.dumps({"k" * 2_000: {str(number): [1] for number in range(60)}}))


def test_functions_that_share_a_subscribed_log_group_do_not_loop(tmp_path):
    code = """
import base64, gzip, json
def handler(event, context):
    for each in json.loads(gzip.decompress(base64.b64decode(event["awslogs"]["data"])))["logEvents"]:
        print("got", each["message"].strip())
"""
    with limited_node(150) as node, FunctionHost(tmp_path, [node.endpoint]):
        logs, functions = client("logs", node.endpoint), client("lambda", node.endpoint)
        group = LogGroup(logs)
        for _ in range(2):
            name = deploy(functions, {"app.py": code}, LoggingConfig={"LogGroup": group.name})
            group.subscribe(f"arn:aws:lambda:us-east-1:000000000000:function:{name}", "marker", fresh())

        def received():
            return sorted(line.strip() for line in log_messages(logs, group.name) if line.startswith("got"))

        # Each round makes the filters read past the output of the previous one.
        for number in range(3):
            group.put(f"marker {number}")
            eventually(lambda number=number: received().count(f"got marker {number}") == 2, timeout_s=60)
        assert received() == [f"got marker {number // 2}" for number in range(6)]
