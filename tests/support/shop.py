"""A small application with failures at several stages, for tests of the topology, the checks and the charts."""

import json
from datetime import datetime, timedelta, timezone

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support import boto
from support.aws import arn_of, attributes, eventually
from support.functions import wanted
from support.guarded import ROLE
from support.keys import ROOT, client
from support.kinesis import wait_active
from support.troubles import SCRIPT
from urllib3 import PoolManager

LATENCY = {"Namespace": "Shop", "MetricName": "Latency", "Dimensions": [{"Name": "Page", "Value": SCRIPT}]}


def admin(node, operation, key=ROOT, **request):
    """Calls an admin operation, and returns the status and the response."""
    body = json.dumps({"region": "us-east-1"} | request if "name" in request else request)
    signed = AWSRequest("POST", f"{node.endpoint}/_levada/{operation}", data=body, headers={"Content-Type": "application/json"})
    SigV4Auth(Credentials(*key), "levada", "us-east-1").add_auth(signed)
    response = PoolManager().request("POST", signed.url, body=body, headers=dict(signed.headers), retries=False, timeout=60)
    return response.status, json.loads(response.data)


def signed_in(visitor, key=ROOT):
    form = {"access_key": key[0], "secret_key": key[1]}
    response = visitor.context.request.post(f"{visitor.endpoint}/console/sign-in", form=form, headers={"Origin": visitor.endpoint}, max_redirects=0)
    assert response.status == 303
    return visitor


def send(sqs, url, bodies):
    """Sends messages in order. In a FIFO queue, they form one group."""
    for start in range(0, len(bodies), 10):
        entries = [{"Id": str(n), "MessageBody": body} for n, body in enumerate(bodies[start : start + 10], start)]
        if url.endswith(".fifo"):
            entries = [entry | {"MessageGroupId": "g", "MessageDeduplicationId": entry["Id"]} for entry in entries]
        assert not sqs.send_message_batch(QueueUrl=url, Entries=entries).get("Failed")


def dead_letters(sqs, name, bodies):
    """Creates the queues NAME and dead-NAME, with the messages in the latter. Returns both URLs."""
    settings = {"FifoQueue": "true"} if name.endswith(".fifo") else {}
    dead = sqs.create_queue(QueueName=f"dead-{name}", Attributes=settings)["QueueUrl"]
    policy = json.dumps({"deadLetterTargetArn": arn_of(sqs, dead), "maxReceiveCount": 1})
    source = sqs.create_queue(QueueName=name, Attributes=settings | {"RedrivePolicy": policy})["QueueUrl"]
    send(sqs, source, bodies)

    def all_failed():
        sqs.receive_message(QueueUrl=source, MaxNumberOfMessages=10, VisibilityTimeout=0)
        return attributes(sqs, dead)["ApproximateNumberOfMessages"] == str(len(bodies))

    eventually(all_failed)
    return source, dead


def create(node):
    sqs, sns, functions, kinesis, firehose = (client(node, name) for name in ("sqs", "sns", "lambda", "kinesis", "firehose"))
    billing = arn_of(sqs, dead_letters(sqs, "billing", ["a", "b"])[0])
    dead_letters(boto.client("sqs", node.endpoint, *ROOT, "eu-west-1"), "refunds", ["c"])
    topic = sns.create_topic(Name="orders")["TopicArn"]
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=billing)
    sns.subscribe(TopicArn=topic, Protocol="email", Endpoint="ann@example.com")
    sns.subscribe(TopicArn=topic, Protocol="lambda", Endpoint=functions.create_function(**wanted("notify"))["FunctionArn"])
    functions.create_function(**wanted("invoice"))
    functions.create_event_source_mapping(FunctionName="invoice", EventSourceArn=billing)
    for number in range(3):
        sns.publish(TopicArn=topic, Message=json.dumps({"order": number}))

    kinesis.create_stream(StreamName="clicks", ShardCount=2)
    wait_active(kinesis, "clicks")
    source = {"KinesisStreamARN": "arn:aws:kinesis:us-east-1:000000000000:stream/clicks", "RoleARN": ROLE}
    bucket = {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::absent", "BufferingHints": {"IntervalInSeconds": 0, "SizeInMBs": 1}}
    firehose.create_delivery_stream(
        DeliveryStreamName="archive",
        DeliveryStreamType="KinesisStreamAsSource",
        KinesisStreamSourceConfiguration=source,
        ExtendedS3DestinationConfiguration=bucket,
    )
    data = [b"\xff\x00", *(json.dumps({"user": {"id": n}}).encode() for n in range(40))]
    kinesis.put_records(StreamName="clicks", Records=[{"PartitionKey": str(n), "Data": item} for n, item in enumerate(data)])

    cloudwatch, now = client(node, "cloudwatch"), datetime.now(timezone.utc)
    metric = {"MetricName": "Latency", "Dimensions": LATENCY["Dimensions"], "Unit": "Milliseconds"}
    points = [metric | {"Timestamp": now - timedelta(minutes=age), "Value": 400 - 5 * age} for age in range(60)]
    cloudwatch.put_metric_data(Namespace="Shop", MetricData=points)
    condition = {"Period": 60, "EvaluationPeriods": 1, "Threshold": 250, "ComparisonOperator": "GreaterThanThreshold"}
    cloudwatch.put_metric_alarm(
        AlarmName="slow", AlarmDescription=SCRIPT, Statistic="Average", TreatMissingData="breaching", AlarmActions=[f"{topic}-gone"], **LATENCY, **condition
    )
    cloudwatch.set_alarm_state(AlarmName="slow", StateValue="ALARM", StateReason=SCRIPT)
    eventually(lambda: "cannot deliver to bucket" in str(admin(node, "topology/checks")), timeout_s=60)
    eventually(lambda: admin(node, "functions/show", name="notify")[1]["pending_events"] == 3)
