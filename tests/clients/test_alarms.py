"""The notification of an alarm, through boto3. tests/services/cloudwatch.rs covers evaluation over time."""

import json

import pytest
from support.aws import arn_of, client, receive_all


@pytest.fixture
def cloudwatch(endpoint):
    return client("cloudwatch", endpoint)


def alarm(cloudwatch, name):
    (found,) = cloudwatch.describe_alarms(AlarmNames=[name])["MetricAlarms"]
    return found


def test_a_state_that_somebody_sets_is_told_at_once(cloudwatch, sqs, sns, make_queue, topic):
    told = make_queue()
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, told))
    name = told.rsplit("/", 1)[1]
    cloudwatch.put_metric_alarm(
        AlarmName=name,
        Namespace="Shop",
        MetricName="Orders",
        Statistic="Sum",
        Period=60,
        EvaluationPeriods=1,
        ComparisonOperator="LessThanThreshold",
        Threshold=1,
        AlarmActions=[topic],
    )
    cloudwatch.set_alarm_state(AlarmName=name, StateValue="ALARM", StateReason="a drill")
    (message,) = receive_all(sqs, told, 1)
    heard = json.loads(json.loads(message["Body"])["Message"])
    assert (heard["AlarmName"], heard["NewStateValue"], heard["NewStateReason"]) == (name, "ALARM", "a drill")
    cloudwatch.delete_alarms(AlarmNames=[name])
