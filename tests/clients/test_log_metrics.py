"""Metric filters, the embedded metric format and extracted fields."""

import json
import time

import pytest
from support.aws import refused
from support.boto import client
from support.logs import LogGroup, now_ms, subscription_messages
from support.programs import eventually

INVALID = "InvalidParameterException"


@pytest.fixture
def endpoint(own_endpoint):
    return own_endpoint


@pytest.fixture
def group(endpoint):
    group = LogGroup(client("logs", endpoint))
    yield group
    group.call("delete_log_group")


@pytest.fixture
def totals(endpoint, group):
    """The sum and the sample count of a metric. The default namespace is the group's name."""

    def read(name, namespace=group.name, **dimensions):
        points = client("cloudwatch", endpoint).get_metric_statistics(
            Namespace=namespace,
            MetricName=name,
            Dimensions=[{"Name": key, "Value": value} for key, value in dimensions.items()],
            StartTime=time.time() - 3_600,
            EndTime=time.time() + 120,
            Period=60,
            Statistics=["Sum", "SampleCount"],
        )["Datapoints"]
        return sum(point["Sum"] for point in points), sum(point["SampleCount"] for point in points)

    return read


def put_filter(group, name, pattern, value="1", **settings):
    metric = {"metricNamespace": group.name, "metricName": name, "metricValue": value} | settings
    group.call("put_metric_filter", filterName=name, filterPattern=pattern, metricTransformations=[metric])


def embedded(namespace, dimensions, metrics=({"Name": "Orders", "Unit": "Count"},), **members):
    directive = {"Namespace": namespace, "Dimensions": dimensions, "Metrics": metrics}
    return json.dumps({"_aws": {"Timestamp": now_ms(), "CloudWatchMetrics": [directive]}} | members)


def test_filters_publish_constants_fields_and_defaults(group, totals):
    put_filter(group, "errors", "ERROR", defaultValue=0)
    put_filter(group, "price", "{ $.order.price > 0 }", "$.order.price", dimensions={"Shop": "$.shop"})
    put_filter(group, "size", "[level, status=5*, size]", "$size", unit="Bytes")
    group.put("ERROR 500 70", "ERROR 404 1", '{"shop":"a","order":{"price":2.5}}', "INFO 503 30")
    assert (totals("errors"), totals("price", Shop="a"), totals("size")) == ((2, 4), (2.5, 1), (100, 2))
    pages = group.api.get_paginator("describe_metric_filters").paginate(metricNamespace=group.name, limit=2)
    assert list(pages.search("metricFilters[].filterName")) == ["errors", "price", "size"]
    group.call("delete_metric_filter", filterName="errors")
    group.put("ERROR")
    assert totals("errors") == (2, 4)
    assert group.api.describe_log_groups(logGroupNamePrefix=group.name)["logGroups"][0]["metricFilterCount"] == 2


def test_invalid_filters_are_rejected(group):
    for message, pattern, settings in [
        ("not a field", "ERROR", {"value": "$.n"}),
        ("not a field", "[a]", {"value": "$b"}),
        ("mutually exclusive", "[a]", {"dimensions": {"A": "$a"}, "defaultValue": 0}),
        ("AWS/", "", {"metricNamespace": "AWS/SQS"}),
    ]:
        with refused(INVALID, message):
            put_filter(group, "filter", pattern, **settings)


def test_a_subscription_extracts_named_fields(group, kinesis, stream):
    arn = kinesis.describe_stream_summary(StreamName=stream)["StreamDescriptionSummary"]["StreamARN"]
    with refused(INVALID, "quotes cannot be nested"):
        group.subscribe(arn, '?"?ERROR ?"timed out""')
    group.subscribe(arn, "[level, status=5*, text]")
    group.put('ERROR 503 "try later"')
    messages = eventually(lambda: [each for each in subscription_messages(kinesis, arn) if each["messageType"] == "DATA_MESSAGE"])
    assert messages[0]["logEvents"][0]["extractedFields"] == {"level": "ERROR", "status": "503", "text": "try later"}
