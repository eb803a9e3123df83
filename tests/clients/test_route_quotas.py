"""How storage quotas, rate quotas and hop counts limit pipes and schedules, and how accounts share the metrics."""

import json
import time
from datetime import UTC, datetime, timedelta

import pytest
from support.aws import eventually, receive_all, receive_one, refused
from support.guarded import fresh
from support.nodes import Cluster
from support.operate import levada
from support.quotas import Tenant, throttled
from support.shop import admin

BODY = {"InputTemplate": "<$.body>"}


def new_queue(tenant, **attributes):
    name = fresh()
    return tenant("sqs").create_queue(QueueName=name, Attributes=attributes)["QueueUrl"], f"arn:aws:sqs:us-east-1:{tenant.account}:{name}"


def role(tenant):
    return f"arn:aws:iam::{tenant.account}:role/app"


def new_pipe(tenant, source, target, **settings):
    return tenant("pipes").create_pipe(Name=fresh(), RoleArn=role(tenant), Source=source, Target=target, **settings)["Arn"]


def schedule(tenant, name, target, body, at="2020-01-01T00:00:00", **settings):
    target = {"Arn": target, "RoleArn": role(tenant), "Input": body}
    return dict(Name=name, ScheduleExpression=f"at({at})", FlexibleTimeWindow={"Mode": "OFF"}, Target=target, **settings)


def errors(tenant):
    """What `levada doctor` reports for the account's resources."""
    return str(admin(tenant.node, "topology/checks", access_key=tenant.account)[1])


def fill(tenant, quota, size):
    url, _ = new_queue(tenant)
    tenant("sqs").send_message(QueueUrl=url, MessageBody="x" * size)
    tenant.limit(stored_bytes=quota)
    eventually(lambda: throttled(tenant("sqs").send_message, QueueUrl=url, MessageBody="x"))
    return url


def send(tenant, url, count, body):
    for _ in range(count // 10):
        tenant("sqs").send_message_batch(QueueUrl=url, Entries=[{"Id": str(number), "MessageBody": body} for number in range(10)])


def test_pipes_that_enlarge_messages_wait_in_a_full_account(node):
    tenant = Tenant(node)
    (url, first), (second_url, second) = new_queue(tenant), new_queue(tenant)
    send(tenant, url, 200, "x")
    fill(tenant, 1_000_000, 1_000_000)
    before = tenant.stored()
    pipes = [new_pipe(tenant, first, second), new_pipe(tenant, second, first)]
    eventually(lambda: "stored_bytes quota" in errors(tenant))
    # Writes in flight can exceed the overdraft limit by their size, which is that of the circulating messages.
    limit = 1_000_000 + (1 << 20)
    assert before < tenant.stored() < limit + (limit - before)
    tenant("pipes").delete_pipe(Name=pipes[1].split("/")[1])
    tenant.limit(stored_bytes="unlimited")
    assert len(receive_all(tenant("sqs"), second_url, 200)) >= 200


def test_an_account_far_above_its_quota_drains_through_a_pipe(node):
    tenant = Tenant(node)
    (url, source), (target_url, target) = new_queue(tenant), new_queue(tenant)
    send(tenant, url, 10, "order")
    fill(tenant, 1_000, 100_000)
    new_pipe(tenant, source, target, TargetParameters=BODY)
    assert len(receive_all(tenant("sqs"), target_url, 10)) == 10


def test_a_full_account_can_stop_a_schedule_but_not_enlarge_it(node):
    tenant = Tenant(node)
    scheduler, (_, queue) = tenant("scheduler"), new_queue(tenant)
    scheduler.create_schedule(**schedule(tenant, "later", queue, "x", "2099-01-01T00:00:00"))
    fill(tenant, 1_000, 2_000)
    assert throttled(scheduler.update_schedule, **schedule(tenant, "later", queue, "x" * 10_000, "2099-01-01T00:00:00", State="DISABLED"))
    scheduler.update_schedule(**schedule(tenant, "later", queue, "x", "2099-01-01T00:00:00", State="DISABLED"))


def test_the_entries_of_a_schedule_wait_at_the_overdraft_limit(node):
    tenant = Tenant(node)
    url, _ = new_queue(tenant)
    tenant.limit(stored_bytes=300_000)
    request = json.dumps({"QueueUrl": url, "MessageBody": "x" * 250_000, "Entries": [{"Id": str(number)} for number in range(10)]})
    settings = schedule(tenant, "batch", "arn:aws:scheduler:::aws-sdk:sqs:sendMessageBatch", request)
    settings["Target"]["RetryPolicy"] = {"MaximumRetryAttempts": 0}
    tenant("scheduler").create_schedule(**settings)
    eventually(lambda: "stored_bytes quota" in errors(tenant))
    assert tenant.stored() < 1_700_000
    assert len(receive_all(tenant("sqs"), url, 10)) == 10


@pytest.mark.parametrize("way", ["queue", "bus"])
def test_a_message_that_circles_through_a_pipe_goes_to_the_dead_letter_queue(node, way):
    tenant = Tenant(node)
    dead_url, dead = new_queue(tenant)
    url, source = new_queue(tenant, VisibilityTimeout="1", RedrivePolicy=json.dumps({"deadLetterTargetArn": dead, "maxReceiveCount": 1}))
    if way == "queue":
        _, other = new_queue(tenant)
        new_pipe(tenant, source, other, TargetParameters={"InputTemplate": '{"hops": "<$.body.hops>x"}'})
        new_pipe(tenant, other, source, TargetParameters=BODY)
    else:
        tenant("events").put_rule(Name="back", EventPattern='{"source": ["test"]}')
        tenant("events").put_targets(Rule="back", Targets=[{"Id": "1", "Arn": source, "InputPath": "$.detail"}])
        event = {"InputTemplate": '{"hops": "<$.body.hops>x"}', "EventBridgeEventBusParameters": {"Source": "test", "DetailType": "test"}}
        new_pipe(tenant, source, f"arn:aws:events:us-east-1:{tenant.account}:event-bus/default", TargetParameters=event)
    tenant("sqs").send_message(QueueUrl=url, MessageBody='{"hops": ""}')
    assert json.loads(receive_one(tenant("sqs"), dead_url, 20)["Body"]) == {"hops": "x" * 16}
    assert "recursive loop" in errors(tenant)


def test_a_long_chain_of_pipes_is_not_a_loop(node):
    tenant = Tenant(node)
    queues = [new_queue(tenant) for _ in range(19)]
    for (_, source), (_, target) in zip(queues, queues[1:], strict=False):
        new_pipe(tenant, source, target, TargetParameters=BODY)
    tenant("sqs").send_message(QueueUrl=queues[0][0], MessageBody="order")
    assert receive_one(tenant("sqs"), queues[-1][0], 20)["Body"] == "order"


def test_a_loop_through_a_stream_is_throttled_but_the_accounts_clients_are_not(node):
    tenant = Tenant(node)
    kinesis, (url, queue) = tenant("kinesis"), new_queue(tenant)
    kinesis.create_stream(StreamName="loop", ShardCount=1)
    kinesis.get_waiter("stream_exists").wait(StreamName="loop", WaiterConfig={"Delay": 0.1, "MaxAttempts": 300})
    stream = f"arn:aws:kinesis:us-east-1:{tenant.account}:stream/loop"
    start = {"KinesisStreamParameters": {"StartingPosition": "TRIM_HORIZON"}}
    new_pipe(tenant, queue, stream, TargetParameters=BODY)
    new_pipe(tenant, stream, queue, SourceParameters=start, TargetParameters={"InputTemplate": "x" * 8_000})
    tenant.limit(bytes_per_second=20_000)
    tenant("sqs").send_message(QueueUrl=url, MessageBody="x")
    eventually(lambda: "bytes_per_second quota" in errors(tenant))
    for pipe in tenant("pipes").list_pipes()["Pipes"]:
        tenant("pipes").delete_pipe(Name=pipe["Name"])


@pytest.mark.parametrize(("delay_s", "continues"), [(0, True), pytest.param(35, False, marks=pytest.mark.slow)])
def test_only_a_schedule_that_is_due_soon_continues_the_chain_of_its_request(node, delay_s, continues):
    tenant = Tenant(node)
    scheduler, (url, queue) = tenant("scheduler"), new_queue(tenant)
    trace = "Root=1-00000000-000000000000000000000001;Lineage=0000000a:15"
    scheduler.meta.events.register("before-sign", lambda request, **_: request.headers.add_header("X-Amzn-Trace-Id", trace))
    at = (datetime.now(UTC) + timedelta(seconds=delay_s)).strftime("%Y-%m-%dT%H:%M:%S")
    scheduler.create_schedule(**schedule(tenant, "next", queue, "x", at))
    time.sleep(delay_s)
    message = receive_one(tenant("sqs"), url, MessageSystemAttributeNames=["AWSTraceHeader"])
    assert (trace in message["Attributes"]["AWSTraceHeader"]) == continues


def embedded(first, count):
    """Log events that each define 2,000 metrics."""
    metrics = [{"Name": f"m{number}"} for number in range(100)]
    for event in range(first, first + count):
        dimensions = {f"d{number}": str(event) for number in range(20)}
        directive = {"Namespace": "app", "Dimensions": [[name] for name in dimensions], "Metrics": metrics}
        now = int(time.time() * 1000)
        fields = {"_aws": {"Timestamp": now, "CloudWatchMetrics": [directive]}} | dimensions | {metric["Name"]: 1 for metric in metrics}
        yield {"timestamp": now, "message": json.dumps(fields)}


@pytest.mark.slow
def test_one_account_cannot_displace_other_metrics():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        greedy, other = Tenant(node), Tenant(node)
        greedy("logs").create_log_group(logGroupName="app")
        greedy("logs").create_log_stream(logGroupName="app", logStreamName="app")
        for event in embedded(0, 101):
            greedy("logs").put_log_events(logGroupName="app", logStreamName="app", logEvents=[event])
        node.stop()
        node.start()
        datum = dict(Namespace="app", MetricData=[{"MetricName": "new", "Value": 1}])
        other("cloudwatch").put_metric_data(**datum)
        with refused("LimitExceeded"):
            greedy("cloudwatch").put_metric_data(**datum)
        assert f"custom metrics of account {greedy.account}" in levada("doctor", endpoint=node.endpoint, check=False).stdout

        url, _ = new_queue(greedy)
        greedy("sqs").send_message(QueueUrl=url, MessageBody="x")
        common = dict(Statistic="Maximum", Period=60, EvaluationPeriods=1, Threshold=0, ComparisonOperator="GreaterThanThreshold")
        depth = dict(MetricName="ApproximateNumberOfMessagesVisible", Dimensions=[{"Name": "QueueName", "Value": url.split("/")[-1]}])
        greedy("cloudwatch").put_metric_alarm(AlarmName="depth", Namespace="AWS/SQS", **depth, **common)
        greedy("cloudwatch").put_metric_alarm(AlarmName="new", Namespace="app", MetricName="new", TreatMissingData="notBreaching", **common)
        states = lambda: [alarm["StateValue"] for alarm in greedy("cloudwatch").describe_alarms()["MetricAlarms"]]  # noqa: E731
        eventually(lambda: states() == ["ALARM", "INSUFFICIENT_DATA"] and "limit of metrics" in errors(greedy), 150)
