"""Clients cannot use the regions that hold the internal resources of services."""

import pytest
from support import boto
from support.aws import refused
from support.functions import wanted
from support.guarded import ACCOUNT, fresh


@pytest.mark.parametrize(
    ("service", "action", "region"),
    [
        ("kinesis", "list_streams", "us-east-1-firehose"),
        ("kinesis", "list_streams", "us-east-1-metrics"),
        ("sqs", "list_queues", "levada-events"),
    ],
)
def test_a_reserved_region_is_rejected(endpoint, service, action, region):
    with refused("ValidationException", "reserved for internal resources"):
        getattr(boto.client(service, endpoint, region=region), action)()


def test_a_subscription_cannot_write_to_a_reserved_region(endpoint):
    sns = boto.client("sns", endpoint)
    topic = sns.create_topic(Name=fresh())["TopicArn"]
    with refused("AuthorizationError", "reserved for internal resources", status=403):
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=f"arn:aws:sqs:levada-events:{ACCOUNT}:retries")


def test_a_function_cannot_read_a_reserved_region(endpoint):
    functions, name = boto.client("lambda", endpoint), fresh()
    functions.create_function(**wanted(name))
    source = f"arn:aws:kinesis:us-east-1-logs:{ACCOUNT}:stream/group"
    with refused("ValidationException", "reserved for internal resources"):
        functions.create_event_source_mapping(FunctionName=name, EventSourceArn=source, StartingPosition="LATEST")
