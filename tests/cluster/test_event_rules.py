"""EventBridge on three nodes under `enforce`: permissions, failover, backups and schedules."""

import json

import pytest
from chaos import shim
from support.aws import receive_all, receive_none
from support.backups import back_up, restored, small_cluster
from support.events import Rule
from support.guarded import KEYS, ROLE, User, denied, may, policy, queue
from support.keys import ROOT, client
from support.operate import eventually, levada, name

ENFORCED = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
LATE = "arn:aws:sqs:us-east-1:000000000000:late"


@pytest.fixture
def nodes(tmp_path):
    """Running nodes, the catalog's leader first. Each has a `clock` that a test can set."""
    cluster, library = small_cluster(3, ENFORCED), shim.build(tmp_path)
    for node in cluster.nodes:
        node.clock = shim.Shim(library, node.directory / "control")
        node.environment |= node.clock.environment()
    with cluster:
        status = json.loads(levada("cluster", "status", "--json", endpoint=node.endpoint, environment=KEYS).stdout)
        yield sorted(cluster.nodes, key=lambda node: name(node) != status["partitions"][0]["leader"])


def advance(nodes, offset_s):
    for node in nodes:
        node.clock.set(clock_offset_s=offset_s)


def received(node, url, count):
    return [json.loads(message["Body"]) for message in receive_all(client(node, "sqs"), url, count, timeout_s=120)]


def distinct_ids(node, url, count):
    """Receives until `count` different events have arrived. A crash or a clock jump can deliver one twice."""
    ids = set()
    while len(ids) < count:
        ids |= {event["id"] for event in received(node, url, 1)}
    return ids


def next_bodies(node, url):
    """Waits for messages, and deletes them."""
    sqs = client(node, "sqs")
    messages = eventually(lambda: sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1).get("Messages"), 120)
    for message in messages:
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    return [message["Body"] for message in messages]


def test_rules_and_undelivered_events_survive_a_crash_and_a_restore(nodes, tmp_path):
    first, second, third = nodes
    url, arn = queue(first, Policy=policy(may("sqs:SendMessage", Principal={"Service": "events.amazonaws.com"})))
    rule = Rule(User(first, may("events:*"))("events"), arn)
    for settings, action in [
        ({"Arn": LATE}, "sqs:SendMessage"),
        ({"DeadLetterConfig": {"Arn": LATE}}, "sqs:SendMessage"),
        ({"RoleArn": ROLE}, "iam:PassRole"),
    ]:
        with denied(action):
            rule.set_targets({"Arn": arn} | settings)
    iam = client(first, "iam")
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "events.amazonaws.com"}}
    iam.create_role(RoleName="app", AssumeRolePolicyDocument=policy(trust))
    iam.put_role_policy(RoleName="app", PolicyName="send", PolicyDocument=policy(may("sqs:SendMessage", on=LATE)))
    rule.events = User(first, may("events:*", "iam:PassRole"))("events")
    with denied("sqs:SendMessage"):
        rule.set_targets({"Arn": LATE + "r", "RoleArn": ROLE})
    rule.set_targets(arn, {"Arn": LATE, "RoleArn": ROLE})
    client(first, "ssm").put_parameter(Name="rule", Type="String", Value=rule.arn)
    sent = {rule.put({}) for _ in range(5)}
    first.kill()
    rule.events = client(second, "events")
    sent |= {rule.put({}) for _ in range(5)}
    assert distinct_ids(third, url, 10) == sent
    back_up(second, tmp_path / "backup", environment=KEYS)
    with restored(tmp_path / "backup", environment=ENFORCED | second.clock.environment()) as copy:
        assert client(copy, "ssm").get_parameter(Name="rule")["Parameter"]["Value"] == rule.arn
        urls = {node: client(node, "sqs").create_queue(QueueName="late")["QueueUrl"] for node in (third, copy)}
        # Skips the visibility timeout of the retries that the killed node had in flight.
        advance([second, third], 60)
        for node, late in urls.items():
            assert distinct_ids(node, late, 10) == sent


def test_each_occurrence_of_a_schedule_fires_once_across_a_failover(nodes):
    leader, survivor, _ = nodes
    events, (url, arn) = client(leader, "events"), queue(leader)
    rule = events.put_rule(Name="tick", ScheduleExpression="rate(2 minutes)")["RuleArn"]
    events.put_targets(Rule="tick", Targets=[{"Id": "queue", "Arn": arn}])
    advance(nodes, 120)
    (first,) = received(survivor, url, 1)
    assert (first["source"], first["detail-type"], first["resources"]) == ("aws.events", "Scheduled Event", [rule])
    # The second occurrence is due while the catalog has no leader.
    leader.pause()
    advance(nodes, 240)
    later = []
    while later in ([], [first]):
        later += map(json.loads, next_bodies(survivor, url))
    leader.resume()
    # The first occurrence is repeated if the leader was paused before it recorded the delivery.
    assert later.count(first) <= 1
    (second,) = (event for event in later if event != first)
    assert first["time"] < second["time"]
    receive_none(client(survivor, "sqs"), url, wait_s=2)


def test_an_upload_reaches_a_delivery_stream_and_old_events_expire(tmp_path):
    cluster = small_cluster()
    (node,) = cluster.nodes
    node.clock = shim.Shim(shim.build(tmp_path), node.directory / "control")
    node.environment |= node.clock.environment()
    with cluster:
        s3, events = client(node, "s3"), client(node, "events")
        for bucket in ("uploads", "archive"):
            s3.create_bucket(Bucket=bucket)
        s3.put_bucket_notification_configuration(
            Bucket="uploads", NotificationConfiguration={"EventBridgeConfiguration": {}}
        )
        destination = {
            "RoleARN": ROLE,
            "BucketARN": "arn:aws:s3:::archive",
            "BufferingHints": {"IntervalInSeconds": 0, "SizeInMBs": 1},
        }
        stream = client(node, "firehose").create_delivery_stream(
            DeliveryStreamName="archive", ExtendedS3DestinationConfiguration=destination
        )
        rule = Rule(events, stream["DeliveryStreamARN"], {"Arn": LATE, "RetryPolicy": {"MaximumEventAgeInSeconds": 60}})
        events.put_rule(Name=rule.name, EventPattern='{"source": ["aws.s3"]}')
        s3.put_object(Bucket="uploads", Key="photo", Body=b"x")
        (stored,) = eventually(lambda: s3.list_objects_v2(Bucket="archive").get("Contents"))
        assert (
            json.load(s3.get_object(Bucket="archive", Key=stored["Key"])["Body"])["detail"]["object"]["key"] == "photo"
        )
        advance([node], 60)
        eventually(lambda: any(rule.name in line and "expired" in line for line in node.text("/metrics").splitlines()))
