"""This version and the last release read each other's alarms, history and metrics."""

import time

from support.aws import client, eventually
from support.cloudwatch import MANUAL_ALARM

OPERATORS = ["GreaterThanOrEqualToThreshold", "GreaterThanThreshold", "LessThanThreshold", "LessThanOrEqualToThreshold"]
METRIC = {"Namespace": "app", "MetricName": "m"}
QUERIES = [
    {"Id": "m", "MetricStat": {"Metric": METRIC, "Period": 60, "Stat": "p99", "Unit": "Bytes"}, "ReturnData": False, "AccountId": "x"},
    {"Id": "e", "Expression": "m * 2", "Label": "", "Period": 60},
]


def write(cloudwatch, prefix):
    for operator, state in zip(OPERATORS, ["OK", "ALARM", "INSUFFICIENT_DATA", "OK"], strict=True):
        settings = MANUAL_ALARM | {"ComparisonOperator": operator, "Tags": [{"Key": "k", "Value": ""}]}
        cloudwatch.put_metric_alarm(AlarmName=prefix + operator, Dimensions=[{"Name": "a", "Value": "b"}], **settings)
        cloudwatch.set_alarm_state(AlarmName=prefix + operator, StateValue=state, StateReason="", StateReasonData="[1]")
    cloudwatch.put_metric_alarm(AlarmName=prefix, Metrics=QUERIES, EvaluationPeriods=1, Threshold=0.1, ComparisonOperator=OPERATORS[0])
    cloudwatch.put_metric_data(Namespace="app", MetricData=[{"MetricName": "m", "Values": [1, 9], "StorageResolution": 1}])


def read(cloudwatch):
    alarms = cloudwatch.describe_alarms()["MetricAlarms"]
    span = {"StartTime": time.time() - 900, "EndTime": time.time() + 60, "Period": 1}
    return (
        alarms,
        [cloudwatch.list_tags_for_resource(ResourceARN=alarm["AlarmArn"])["Tags"] for alarm in alarms],
        [cloudwatch.describe_alarm_history(AlarmName=alarm["AlarmName"])["AlarmHistoryItems"] for alarm in alarms],
        cloudwatch.get_metric_statistics(**METRIC, **span, ExtendedStatistics=["p50"])["Datapoints"],
    )


def test_rows_survive_an_upgrade_and_a_rollback(released_node, last_binary):
    cloudwatch = client("cloudwatch", released_node.endpoint)
    write(cloudwatch, "old/")
    # The release accepted a namespace that AWS's model forbids.
    cloudwatch.put_metric_alarm(AlarmName="malformed", **MANUAL_ALARM | {"Namespace": ":a"})
    expected = read(cloudwatch)
    released_node.upgrade()
    assert all(expected) and read(cloudwatch) == expected
    write(cloudwatch, "new/")
    cloudwatch.put_composite_alarm(AlarmName="composite", AlarmRule="OK(old/)")
    expected = read(cloudwatch)
    released_node.upgrade(last_binary)
    assert read(cloudwatch) == expected


def test_a_pending_action_survives_an_upgrade(released_node):
    cloudwatch = client("cloudwatch", released_node.endpoint)
    cloudwatch.put_metric_alarm(AlarmName="a", AlarmActions=["arn:aws:sns:us-east-1:000000000000:late"], **MANUAL_ALARM | {"Period": 10})
    cloudwatch.set_alarm_state(AlarmName="a", StateValue="ALARM", StateReason="test")
    released_node.upgrade()
    client("sns", released_node.endpoint).create_topic(Name="late")
    eventually(lambda: "Successfully" in cloudwatch.describe_alarm_history()["AlarmHistoryItems"][0]["HistorySummary"], 60)
