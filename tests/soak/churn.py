"""Short-lived resources. Each function of `KINDS` creates resources with a new name, uses them, and deletes them."""

import json
import os
from contextlib import contextmanager

from support.aws import arn_of, eventually, receive_all
from support.functions import ROLE, wanted
from support.keys import allow
from support.pipes import at

TIMEOUT_S = 120
POLL_S = 0.2


def wait_until(condition):
    return eventually(condition, TIMEOUT_S, POLL_S)


@contextmanager
def temporary_queue(connect, name, **attributes):
    """Yields its URL and ARN. Every principal may send to it."""
    sqs = connect("sqs")
    policy = json.dumps({"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "sqs:*", "Resource": "*"}]})
    url = sqs.create_queue(QueueName=name, Attributes=attributes | {"Policy": policy})["QueueUrl"]
    yield url, arn_of(sqs, url)
    sqs.delete_queue(QueueUrl=url)


@contextmanager
def temporary_bucket(connect, name):
    """Yields a function that lists its keys."""
    s3 = connect("s3")

    def keys():
        return [entry["Key"] for entry in s3.list_objects_v2(Bucket=name).get("Contents", [])]

    s3.create_bucket(Bucket=name)
    yield keys
    for key in keys():
        s3.delete_object(Bucket=name, Key=key)
    s3.delete_bucket(Bucket=name)


def receive(connect, url, count=1):
    receive_all(connect("sqs"), url, count, TIMEOUT_S)


def queue(connect, name):
    """The queue is deleted with visible and in-flight messages."""
    with temporary_queue(connect, f"{name}.fifo", FifoQueue="true", ContentBasedDeduplication="true") as (url, _):
        entries = [{"Id": str(number), "MessageBody": os.urandom(512).hex(), "MessageGroupId": str(number)} for number in range(10)]
        connect("sqs").send_message_batch(QueueUrl=url, Entries=entries)
        connect("sqs").receive_message(QueueUrl=url, MaxNumberOfMessages=5)


def topic(connect, name):
    sns = connect("sns")
    with temporary_queue(connect, name) as (url, arn):
        topic_arn = sns.create_topic(Name=name)["TopicArn"]
        sns.subscribe(TopicArn=topic_arn, Protocol="sqs", Endpoint=arn, Attributes={"FilterPolicy": json.dumps({"name": [name]})})
        sns.publish(TopicArn=topic_arn, Message=name, MessageAttributes={"name": {"DataType": "String", "StringValue": name}})
        receive(connect, url)
        sns.delete_topic(TopicArn=topic_arn)


def stream(connect, name):
    kinesis = connect("kinesis")
    kinesis.create_stream(StreamName=name, ShardCount=2)
    wait_until(lambda: kinesis.describe_stream_summary(StreamName=name)["StreamDescriptionSummary"]["StreamStatus"] == "ACTIVE")
    kinesis.put_records(StreamName=name, Records=[{"PartitionKey": str(number), "Data": os.urandom(8192)} for number in range(100)])
    for shard in kinesis.list_shards(StreamName=name)["Shards"]:
        iterator = kinesis.get_shard_iterator(StreamName=name, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
        assert kinesis.get_records(ShardIterator=iterator["ShardIterator"])["Records"]
    kinesis.delete_stream(StreamName=name)


def table(connect, name):
    dynamodb = connect("dynamodb")
    keys = {"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
    dynamodb.create_table(TableName=name, BillingMode="PAY_PER_REQUEST", **keys)
    dynamodb.batch_write_item(RequestItems={name: [{"PutRequest": {"Item": {"id": {"S": str(number)}}}} for number in range(25)]})
    assert dynamodb.scan(TableName=name, ConsistentRead=True)["Count"] == 25
    dynamodb.delete_table(TableName=name)


def bucket(connect, name):
    data = os.urandom(1 << 20)
    with temporary_bucket(connect, name):
        connect("s3").put_object(Bucket=name, Key="object", Body=data)
        assert connect("s3").get_object(Bucket=name, Key="object")["Body"].read() == data


def delivery_stream(connect, name):
    firehose = connect("firehose")
    with temporary_bucket(connect, name) as keys:
        destination = {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{name}", "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 0}}
        firehose.create_delivery_stream(DeliveryStreamName=name, ExtendedS3DestinationConfiguration=destination)
        firehose.put_record(DeliveryStreamName=name, Record={"Data": name})
        wait_until(keys)
        firehose.delete_delivery_stream(DeliveryStreamName=name)


def function(connect, name):
    """No process serves the function, so its mapping and its event wait until they are deleted."""
    functions = connect("lambda")
    with temporary_queue(connect, name) as (url, arn):
        functions.create_function(**wanted(name))
        uuid = functions.create_event_source_mapping(FunctionName=name, EventSourceArn=arn)["UUID"]
        connect("sqs").send_message(QueueUrl=url, MessageBody=name)
        functions.invoke(FunctionName=name, InvocationType="Event", Payload="{}")
        functions.delete_event_source_mapping(UUID=uuid)
        functions.delete_function(FunctionName=name)


def event_bus(connect, name):
    events = connect("events")
    with temporary_queue(connect, name) as (url, arn):
        events.create_event_bus(Name=name)
        events.put_rule(Name=name, EventBusName=name, EventPattern=json.dumps({"source": [name]}))
        events.put_targets(Rule=name, EventBusName=name, Targets=[{"Id": "queue", "Arn": arn}])
        events.put_events(Entries=[{"EventBusName": name, "Source": name, "DetailType": "soak", "Detail": "{}"}])
        receive(connect, url)
        events.remove_targets(Rule=name, EventBusName=name, Ids=["queue"])
        events.delete_rule(Name=name, EventBusName=name)
        events.delete_event_bus(Name=name)


def schedule(connect, name):
    with temporary_queue(connect, name) as (url, arn):
        settings = {"ScheduleExpression": at(0), "FlexibleTimeWindow": {"Mode": "OFF"}, "ActionAfterCompletion": "DELETE"}
        connect("scheduler").create_schedule(Name=name, Target={"Arn": arn, "RoleArn": ROLE}, **settings)
        receive(connect, url)


def pipe(connect, name):
    with temporary_queue(connect, f"{name}-source") as (source_url, source), temporary_queue(connect, name) as (url, target):
        connect("pipes").create_pipe(Name=name, RoleArn=ROLE, Source=source, Target=target)
        connect("sqs").send_message(QueueUrl=source_url, MessageBody=name)
        receive(connect, url)
        connect("pipes").delete_pipe(Name=name)


def log_group(connect, name):
    logs, names = connect("logs"), {"logGroupName": name, "logStreamName": name}
    logs.create_log_group(logGroupName=name)
    logs.create_log_stream(**names)
    now_ms = logs.describe_log_streams(logGroupName=name)["logStreams"][0]["creationTime"]
    logs.put_log_events(logEvents=[{"timestamp": now_ms, "message": name}] * 100, **names)
    wait_until(lambda: logs.get_log_events(**names)["events"])
    logs.delete_log_group(logGroupName=name)


def alarm(connect, name):
    metric = {"Namespace": "Soak", "MetricName": "Cycles"}
    connect("cloudwatch").put_metric_data(Namespace="Soak", MetricData=[{"MetricName": "Cycles", "Value": 1}])
    rule = {"Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold"}
    connect("cloudwatch").put_metric_alarm(AlarmName=name, **metric, **rule)
    connect("cloudwatch").delete_alarms(AlarmNames=[name])


def user(connect, name):
    iam = connect("iam")
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="list", PolicyDocument=allow("sqs:ListQueues"))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    sqs = connect("sqs", key["AccessKeyId"], key["SecretAccessKey"])
    sqs.list_queues()
    sqs.close()
    iam.delete_access_key(UserName=name, AccessKeyId=key["AccessKeyId"])
    iam.delete_user_policy(UserName=name, PolicyName="list")
    iam.delete_user(UserName=name)


def stack(connect, name):
    cloudformation = connect("cloudformation")
    template = json.dumps({"Resources": {"Queue": {"Type": "AWS::SQS::Queue"}, "Topic": {"Type": "AWS::SNS::Topic"}}})
    stack_id = cloudformation.create_stack(StackName=name, TemplateBody=template)["StackId"]

    def status():
        return cloudformation.describe_stacks(StackName=stack_id)["Stacks"][0]["StackStatus"]

    wait_until(lambda: status() == "CREATE_COMPLETE")
    cloudformation.delete_stack(StackName=name)
    wait_until(lambda: status() == "DELETE_COMPLETE")


KINDS = (queue, topic, stream, table, bucket, delivery_stream, function, event_bus, schedule, pipe, log_group, alarm, user, stack)
