"""What CloudWatch answers, in each protocol that its SDKs have spoken: document by document as it was recorded.

What is answered otherwise, or not at all, stands at the end with its reason.
"""

import json
import re
import time
import uuid

import pytest
from botocore.exceptions import ClientError
from support.aws import arn_of, client, eventually, receive_all
from support.cloudwatch import PROTOCOLS, cloudwatch_client

HERE = "arn:aws:cloudwatch:us-east-1:000000000000:alarm"
# What is put is there for everybody within a minute.
KEPT_WITHIN_S = 75
# An alarm looks at ten seconds when they are over.
TOLD_WITHIN_S = 30


@pytest.fixture(scope="module", params=PROTOCOLS)
def cloudwatch(request, broker, tmp_path_factory):
    """A client for each protocol."""
    return cloudwatch_client(broker.endpoints[0], request.param, tmp_path_factory.mktemp("models"))


@pytest.fixture
def name(cloudwatch):
    """The name of an alarm, which is deleted afterwards."""
    name = f"a-{uuid.uuid4().hex}"
    yield name
    cloudwatch.delete_alarms(AlarmNames=[name])


@pytest.fixture(scope="module")
def reported(broker):
    """A namespace with metrics that were there in one minute, and the time of it."""
    namespace, at = f"n-{uuid.uuid4().hex}", int(time.time()) // 60 * 60 - 120
    http = {
        "uri": "/greetings",
        "method": "GET",
        "status": "200",
        "outcome": "SUCCESS",
        "error": "none",
        "exception": "none",
    }
    data = [
        *({"MetricName": "metric", "Value": value} for value in range(10)),
        *({"MetricName": "metric1", "Value": value, "Unit": "Seconds"} for value in (0, 9, 100)),
        *({"MetricName": f"total{n}", "Value": value} for n, value in enumerate((50, 25, 55), 1)),
        {"MetricName": "two-units", "Value": 60_000, "Unit": "Milliseconds"},
        {"MetricName": "two-units", "Value": 60, "Unit": "Seconds"},
        {"MetricName": "three-units", "Value": 5, "Unit": "Count"},
        {"MetricName": "three-units", "Value": 60_000, "Unit": "Milliseconds"},
        {"MetricName": "three-units", "Value": 60, "Unit": "Seconds"},
        {
            "MetricName": "http.server.requests.count",
            "Value": 5,
            "Dimensions": [{"Name": name, "Value": value} for name, value in http.items()],
        },
    ]
    cloudwatch = client("cloudwatch", broker.endpoints[0])
    cloudwatch.put_metric_data(Namespace=namespace, MetricData=[{**datum, "Timestamp": at} for datum in data])
    eventually(lambda: cloudwatch.list_metrics(Namespace=namespace)["Metrics"], KEPT_WITHIN_S, 0.5)
    return namespace, at


def document(answer):
    """An answer without what the SDK adds."""
    return {key: value for key, value in answer.items() if key != "ResponseMetadata"}


def of(namespace, metric, stat="Sum", period=60, unit=None, dimensions=()):
    """A metric as queries name it."""
    named = {"Namespace": namespace, "MetricName": metric, "Dimensions": list(dimensions)}
    return {"Metric": named, "Period": period, "Stat": stat, **({"Unit": unit} if unit else {})}


def data(cloudwatch, at, *queries):
    """The results of queries as they are recorded: without their times."""
    answer = document(cloudwatch.get_metric_data(MetricDataQueries=list(queries), StartTime=at - 600, EndTime=at + 60))
    assert answer.pop("Messages") == []
    results = answer.pop("MetricDataResults")
    assert not answer
    for result in results:
        assert [time.timestamp() for time in result.pop("Timestamps")] == [at] * len(result["Values"])
    return results


def complete(id_, label, *values):
    return {"Id": id_, "Label": label, "StatusCode": "Complete", "Values": list(values)}


def test_several_metrics(cloudwatch, reported):
    namespace, at = reported
    queries = [{"Id": f"result{n}", "MetricStat": of(namespace, f"total{n}")} for n in (1, 2, 3)]
    assert data(cloudwatch, at, *queries) == [
        complete("result1", "total1", 50.0),
        complete("result2", "total2", 25.0),
        complete("result3", "total3", 55.0),
    ]


def test_statistics(cloudwatch, reported):
    namespace, at = reported
    answer = cloudwatch.get_metric_statistics(
        Namespace=namespace,
        MetricName="metric",
        StartTime=at,
        EndTime=at + 60,
        Period=60,
        Statistics=["SampleCount", "Average", "Sum", "Minimum", "Maximum"],
    )
    (point,) = answer["Datapoints"]
    assert point.pop("Timestamp").timestamp() == at
    assert (answer["Label"], point) == (
        "metric",
        {"Average": 4.5, "Maximum": 9.0, "Minimum": 0.0, "SampleCount": 10.0, "Sum": 45.0, "Unit": "None"},
    )


@pytest.mark.parametrize(
    ("first", "second", "labels", "least"),
    [
        (("Sum", 60, "Seconds"), ("Minimum", 30, "Seconds"), ("metric1 Sum 60", "metric1 Minimum 30"), [0.0]),
        (("Sum", 60, "Seconds"), ("Minimum", 60, "Seconds"), ("metric1 Sum", "metric1 Minimum"), [0.0]),
        (("Sum", 60, "Seconds"), ("Sum", 30, "Seconds"), ("metric1 60", "metric1 30"), [109.0]),
        (("Sum", 60, "Seconds"), ("Minimum", 30, "Milliseconds"), ("metric1 Sum 60", "metric1 Minimum 30"), []),
        (("Sum", 60, "Seconds"), ("Minimum", 60, "Milliseconds"), ("metric1 Sum", "metric1 Minimum"), []),
        (("Sum", 60, "Seconds"), ("Sum", 30, "Milliseconds"), ("metric1 60", "metric1 30"), []),
        (("Sum", 60, "Seconds"), ("Sum", 60, "Milliseconds"), ("metric1", "metric1"), []),
    ],
)
def test_labels_tell_what_differs(cloudwatch, reported, first, second, labels, least):
    namespace, at = reported
    queries = [{"Id": f"q{n}", "MetricStat": of(namespace, "metric1", *one)} for n, one in enumerate((first, second))]
    assert data(cloudwatch, at, *queries) == [complete("q0", labels[0], 109.0), complete("q1", labels[1], *least)]


@pytest.mark.parametrize(
    ("metric", "units", "value"),
    [("two-units", "[Milliseconds, Seconds]", 60_000.0), ("three-units", "[Count, Milliseconds, Seconds]", 5.0)],
)
def test_several_units(cloudwatch, reported, metric, units, value):
    namespace, at = reported
    message = {"Code": "MultipleUnits", "Value": f"Multiple units returned: '{units}'"}
    query = {"Id": "m1", "MetricStat": of(namespace, metric, "Maximum")}
    assert data(cloudwatch, at, query) == [{**complete("m1", metric, value), "Messages": [message]}]


def test_many_dimensions(cloudwatch, reported):
    namespace, at = reported
    pairs = {
        "error": "none",
        "exception": "none",
        "method": "GET",
        "outcome": "SUCCESS",
        "status": "200",
        "uri": "/greetings",
    }
    dimensions = [{"Name": name, "Value": value} for name, value in pairs.items()]
    metric = "http.server.requests.count"
    listed = document(cloudwatch.list_metrics(Namespace=namespace, MetricName=metric))
    assert listed == {"Metrics": [{"Dimensions": dimensions, "MetricName": metric, "Namespace": namespace}]}
    query = {"Id": "result1", "MetricStat": of(namespace, metric, "Maximum", dimensions=dimensions[::-1])}
    assert data(cloudwatch, at, query) == [complete("result1", metric, 5.0)]


TIMES = ("AlarmConfigurationUpdatedTimestamp", "StateTransitionedTimestamp", "StateUpdatedTimestamp")


def described(cloudwatch, name):
    """An alarm as it is recorded: without its times."""
    answer = document(cloudwatch.describe_alarms(AlarmNames=[name]))
    assert answer.pop("CompositeAlarms") == answer.pop("LogAlarms") == []
    (alarm,) = answer.pop("MetricAlarms")
    assert not answer
    assert all(abs(alarm.pop(member).timestamp() - time.time()) < 60 for member in TIMES)
    return alarm


def alarm(name, **settings):
    """An alarm as AWS shows it, on one metric."""
    return {
        "ActionsEnabled": True,
        "AlarmActions": [],
        "AlarmArn": f"{HERE}:{name}",
        "AlarmName": name,
        "ComparisonOperator": "GreaterThanThreshold",
        "Dimensions": [],
        "EvaluationPeriods": 1,
        "InsufficientDataActions": [],
        "MetricName": "metric1",
        "Namespace": "n",
        "OKActions": [],
        "Period": 60,
        "StateReason": "Unchecked: Initial alarm creation",
        "StateValue": "INSUFFICIENT_DATA",
        "Statistic": "Sum",
        "Threshold": 30.0,
        **settings,
    }


MINIMAL = {
    "MetricName": "metric1",
    "Namespace": "n",
    "Period": 60,
    "Threshold": 30,
    "ComparisonOperator": "GreaterThanThreshold",
    "EvaluationPeriods": 1,
    "Statistic": "Sum",
}


def test_an_alarm_from_its_creation_to_its_deletion(cloudwatch, name):
    assert document(cloudwatch.put_metric_alarm(AlarmName=name, **MINIMAL)) == {}
    assert described(cloudwatch, name) == alarm(name)
    assert document(cloudwatch.delete_alarms(AlarmNames=[name])) == {}
    answer = document(cloudwatch.describe_alarms(AlarmNames=[name]))
    assert answer == {"CompositeAlarms": [], "LogAlarms": [], "MetricAlarms": []}


def test_characters_that_xml_reserves(cloudwatch, name):
    topic = "arn:aws:sns:us-east-1:111122223333:MyTopic"
    settings = {"AlarmDescription": "<", "AlarmActions": [topic], "Period": 600}
    cloudwatch.put_metric_alarm(AlarmName=name, **{**MINIMAL, **settings})
    assert described(cloudwatch, name) == alarm(name, **settings)


def test_a_state_that_somebody_sets(cloudwatch, name):
    settings = {
        "AlarmDescription": "Test Alarm when CPU exceeds 50 percent",
        "Dimensions": [{"Name": "InstanceId", "Value": "i-0317828c84edbe100"}],
        "MetricName": "CPUUtilization-3",
        "Statistic": "Average",
        "Period": 300,
        "EvaluationPeriods": 2,
        "Threshold": 50.0,
        "TreatMissingData": "ignore",
        "Unit": "Percent",
        "AlarmActions": ["arn:aws:sns:us-east-1:000000000000:alarm"],
        "OKActions": ["arn:aws:sns:us-east-1:000000000000:ok"],
    }
    cloudwatch.put_metric_alarm(AlarmName=name, **{**MINIMAL, **settings})
    for state, reason in (("ALARM", "testing alarm"), ("OK", "resetting alarm")):
        assert document(cloudwatch.set_alarm_state(AlarmName=name, StateValue=state, StateReason=reason)) == {}
        assert described(cloudwatch, name) == alarm(name, **settings, StateValue=state, StateReason=reason)


def test_tags(cloudwatch, name):
    def tags():
        return document(cloudwatch.list_tags_for_resource(ResourceARN=f"{HERE}:{name}"))

    def tag(key, value):
        return {"Key": key, "Value": value}

    cloudwatch.put_metric_alarm(AlarmName=name, **MINIMAL, Tags=[tag("Environment", "Production")])
    assert tags() == {"Tags": [tag("Environment", "Production")]}
    more = [tag("tag1", "foo"), tag("tag2", "bar")]
    assert document(cloudwatch.tag_resource(ResourceARN=f"{HERE}:{name}", Tags=more)) == {}
    assert tags() == {"Tags": [tag("Environment", "Production"), *more]}
    assert document(cloudwatch.untag_resource(ResourceARN=f"{HERE}:{name}", TagKeys=["tag1"])) == {}
    assert tags() == {"Tags": [tag("Environment", "Production"), tag("tag2", "bar")]}
    cloudwatch.delete_alarms(AlarmNames=[name])
    assert tags() == {"Tags": []}


def test_an_alarm_that_a_value_raises(endpoint, sqs, make_queue, sns, topic):
    """What is described, kept and told when a value crosses a threshold."""
    cloudwatch, name = client("cloudwatch", endpoint), f"a-{uuid.uuid4().hex}"
    told = make_queue()
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, told))
    dimensions = [{"Name": "InstanceId", "Value": "abc"}]
    settings = {
        "AlarmDescription": "testing cloudwatch alarms",
        "AlarmActions": [topic],
        "OKActions": [topic],
        "Dimensions": dimensions,
        "MetricName": "my-metric1",
        "Namespace": name,
        "Period": 10,
        "Statistic": "Average",
        "Threshold": 21.0,
        "TreatMissingData": "ignore",
        "Unit": "Seconds",
    }
    cloudwatch.put_metric_alarm(AlarmName=name, **{**MINIMAL, **settings})
    assert described(cloudwatch, name) == alarm(name, **settings)
    values = [
        {"MetricName": "my-metric1", "Dimensions": dimensions, "Unit": "Seconds", "Value": value, "StorageResolution": 1}
        for value in (21, 22)
    ]
    cloudwatch.put_metric_data(Namespace=name, MetricData=values)
    (body,) = (message["Body"] for message in receive_all(sqs, told, 1, TOLD_WITHIN_S))
    message = json.loads(json.loads(body)["Message"])
    reason = message["NewStateReason"]
    assert re.fullmatch(
        r"Threshold Crossed: 1 datapoint \[21\.5 \(\d\d/\d\d/\d\d \d\d:\d\d:\d\d\)\] was greater than the threshold \(21\.0\)\.",
        reason,
    )
    for time_ in ("AlarmConfigurationUpdatedTimestamp", "StateChangeTime"):
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\+0000", message.pop(time_))
    assert message == {
        "ActionExecutedAfterMuteWindow": False,
        "AWSAccountId": "000000000000",
        "AlarmActions": [topic],
        "AlarmArn": f"{HERE}:{name}",
        "AlarmDescription": "testing cloudwatch alarms",
        "AlarmName": name,
        "InsufficientDataActions": [],
        "NewStateReason": reason,
        "NewStateValue": "ALARM",
        "OKActions": [topic],
        "OldStateValue": "INSUFFICIENT_DATA",
        "Region": "US East (N. Virginia)",
        "Trigger": {
            "ComparisonOperator": "GreaterThanThreshold",
            "Dimensions": [{"name": "InstanceId", "value": "abc"}],
            "EvaluateLowSampleCountPercentile": "",
            "EvaluationPeriods": 1,
            "MetricName": "my-metric1",
            "Namespace": name,
            "Period": 10,
            "Statistic": "AVERAGE",
            "StatisticType": "Statistic",
            "Threshold": 21.0,
            "TreatMissingData": "ignore",
            "Unit": "Seconds",
        },
    }
    for_metric = {
        "MetricName": "my-metric1",
        "Namespace": name,
        "Dimensions": dimensions,
        "Statistic": "Average",
        "Period": 10,
    }
    (found,) = cloudwatch.describe_alarms_for_metric(**for_metric, Unit="Seconds")["MetricAlarms"]
    assert (found["StateValue"], found["StateReason"]) == ("ALARM", reason)
    state = json.loads(found["StateReasonData"])
    begins = state["startDate"]
    assert begins < state["queryDate"]
    assert state == {
        "version": "1.0",
        "queryDate": state["queryDate"],
        "startDate": begins,
        "unit": "Seconds",
        "statistic": "Average",
        "period": 10,
        "recentDatapoints": [21.5],
        "threshold": 21.0,
        "evaluatedDatapoints": [{"timestamp": begins, "sampleCount": 2.0, "value": 21.5}],
    }
    (item,) = cloudwatch.describe_alarm_history(AlarmName=name, HistoryItemType="StateUpdate")["AlarmHistoryItems"]
    assert abs(item.pop("Timestamp").timestamp() - time.time()) < 60
    kept = json.loads(item.pop("HistoryData"))
    assert item == {
        "AlarmName": name,
        "AlarmType": "MetricAlarm",
        "HistoryItemType": "StateUpdate",
        "HistorySummary": "Alarm updated from INSUFFICIENT_DATA to ALARM",
    }
    assert kept == {
        "version": "1.0",
        "oldState": {"stateValue": "INSUFFICIENT_DATA", "stateReason": "Unchecked: Initial alarm creation"},
        "newState": {"stateValue": "ALARM", "stateReason": reason, "stateReasonData": state},
    }
    cloudwatch.delete_alarms(AlarmNames=[name])


OTHERWISE = [
    # why, boto3's method, request
    ("An alarm compares with a number.", "describe_anomaly_detectors", {}),
    ("Prometheus takes everything from /metrics.", "list_metric_streams", {}),
    ("There are no logs to count in.", "describe_insight_rules", {}),
]  # fmt: skip


@pytest.mark.parametrize(("why", "method", "request_"), OTHERWISE, ids=[row[1] for row in OTHERWISE])
def test_what_aws_has_besides(cloudwatch, why, method, request_):
    with pytest.raises(ClientError) as caught:
        getattr(cloudwatch, method)(**request_)
    error = caught.value.response["Error"]
    assert error["Code"] == "InvalidAction" and " is not supported: " in error["Message"], why
