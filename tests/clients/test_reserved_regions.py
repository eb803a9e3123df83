"""Clients cannot sign for the regions that hold the internal resources of services."""

import pytest
from support import boto
from support.aws import refused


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
