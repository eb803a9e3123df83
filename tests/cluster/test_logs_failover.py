"""CloudWatch Logs on three nodes that enforce authentication."""

import pytest
from botocore.exceptions import ClientError
from support.aws import eventually, refused
from support.backups import back_up, restored, small_cluster
from support.functions import wanted
from support.guarded import KEYS, User, denied, fresh, may, may_not, policy, stream
from support.keys import ROOT, client
from support.logs import LogGroup, forwarded

ENFORCE = {
    "LEVADA_AUTH": "enforce",
    "LEVADA_ROOT_ACCESS_KEY": ROOT[0],
    "LEVADA_ROOT_SECRET_KEY": ROOT[1],
}


@pytest.fixture(scope="module")
def cluster():
    with small_cluster(3, ENFORCE) as cluster:
        yield cluster


def test_permissions_of_writers_and_subscribers(cluster):
    node = cluster.nodes[0]
    group, destination = LogGroup(client(node, "logs")), stream(node)
    user = User(
        node,
        may("logs:*", on=f"{group.arn}:*"),
        may_not("logs:DeleteLogGroup", on=group.arn),
    )
    user.grant(may_not("logs:PutLogEvents", on=f"{group.arn}:log-stream:b"))
    group.api = user("logs")
    group.put("allowed")
    for action, request in {
        "logs:PutLogEvents": lambda: group.put("denied", stream="b"),
        "logs:DeleteLogGroup": lambda: group.call("delete_log_group"),
        "logs:DescribeLogGroups": group.api.describe_log_groups,
        "logs:DescribeResourcePolicies": group.api.describe_resource_policies,
        "logs:FilterLogEvents": lambda: group.api.filter_log_events(
            logGroupName="absent"
        ),
        "iam:PassRole": lambda: group.subscribe(destination),
    }.items():
        with denied(action):
            request()
    user.grant(may("iam:PassRole"))
    with denied("kinesis:PutRecord"):
        group.subscribe(destination)

    functions = client(node, "lambda")
    function = functions.create_function(**wanted(fresh()))["FunctionArn"]
    with refused("InvalidParameterException", "permission to execute your function"):
        group.subscribe(function)
    grant = {
        "Action": "lambda:InvokeFunction",
        "Principal": "logs.us-east-1.amazonaws.com",
    }
    functions.add_permission(
        FunctionName=function, StatementId="logs", SourceArn=f"{group.arn}:*", **grant
    )
    group.subscribe(function)


def test_a_resource_policy_allows_a_rule_to_write(cluster):
    node = cluster.nodes[0]
    group, events = (
        LogGroup(client(node, "logs")),
        User(node, may("events:*"))("events"),
    )
    events.put_rule(Name="audit", EventPattern='{"source": ["shop"]}')
    target = {"Rule": "audit", "Targets": [{"Id": "log", "Arn": group.arn}]}
    with denied("logs:PutLogEvents"):
        events.put_targets(**target)
    statement = may(
        "logs:PutLogEvents",
        on=f"{group.arn}:*",
        Principal={"Service": "events.amazonaws.com"},
        Sid="Same",
    )
    for name in ("first", "second"):
        group.api.put_resource_policy(policyName=name, policyDocument=policy(statement))
    events.put_targets(**target)
    events.put_events(
        Entries=[{"Source": "shop", "DetailType": "order", "Detail": '{"id": 7}'}]
    )
    eventually(lambda: group.messages(filterPattern="{ $.detail.id = 7 }"), 60, 0.3)


def test_events_and_deliveries_survive_crashes_and_a_restore(cluster, tmp_path):
    first = cluster.nodes[0]
    group, destination = LogGroup(client(first, "logs")), stream(first)
    group.subscribe(destination)
    acknowledged = set()

    def put():
        message = fresh()
        try:
            group.put(message)
        except ClientError:
            return False
        acknowledged.add(message)
        return True

    def check(node):
        kinesis = client(node, "kinesis")
        eventually(
            lambda: acknowledged <= set(forwarded(kinesis, destination)), 90, 0.3
        )
        assert acknowledged <= set(group.messages())

    for number, victim in enumerate(cluster.nodes):
        group.api = client(cluster.nodes[number - 1], "logs")
        eventually(put, 60)
        victim.kill()
        eventually(put, 60)
        victim.start()
    check(first)

    eventually(put, 60)
    back_up(first, tmp_path / "backup", environment=KEYS)
    with restored(tmp_path / "backup", environment=ENFORCE) as node:
        group.api = client(node, "logs")
        eventually(put, 60)
        check(node)
