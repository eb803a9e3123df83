"""Small CloudWatch requests and stored alarms cannot exhaust a node's memory or stop alarm evaluation."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from support.cloudwatch import cloudwatch_client
from support.limited import limited_node
from support.programs import eventually

METRIC = {"Namespace": "app", "MetricName": "m"}
ALARM = {"AlarmName": "a", "ComparisonOperator": "GreaterThanThreshold", "Threshold": 0}
LIST_OF_500 = f"[{','.join('a' * 500)}]"


@pytest.fixture
def node():
    with limited_node(peak_mib=400) as node:
        yield node


@pytest.fixture
def cloudwatch(node, tmp_path):
    return cloudwatch_client(node.endpoint, "json", tmp_path, read_timeout=180, max_pool_connections=20)


def metric(name, period=60, statistic="Sum", returned=False):
    return {"Id": name, "MetricStat": {"Metric": METRIC, "Period": period, "Stat": statistic}, "ReturnData": returned}


def expression(name, text, returned=True, **more):
    return {"Id": name, "Expression": text, "ReturnData": returned, **more}


def get(cloudwatch, days, queries):
    now = time.time()
    return cloudwatch.get_metric_data(MetricDataQueries=queries, StartTime=now - days * 86_400, EndTime=now + 60, MaxDatapoints=10)


def alarm(cloudwatch):
    return cloudwatch.describe_alarms()["MetricAlarms"][0]


CONSTANT = expression("a", "TIME_SERIES(1)", False)
TOO_LARGE = {
    "fill": (200, [metric("m", 1), expression("e", "FILL(m,0)")]),
    "arithmetic": (455, [CONSTANT, expression("b", f"[{','.join('a' * 25)}]*2")]),
    "results": (0.01, [CONSTANT, expression("b", LIST_OF_500), *(expression(f"c{n}", "b") for n in range(490))]),
    "labels": (0.01, [CONSTANT, expression("b", LIST_OF_500, Label="x" * 900_000)]),
    "placeholders": (0.01, [expression("a" * 255, "TIME_SERIES(1)", Label="${LABEL}" * 100_000)]),
}


@pytest.mark.parametrize("case", TOO_LARGE)
def test_queries_that_produce_too_much_are_rejected(cloudwatch, case):
    with pytest.raises(ClientError, match="ValidationError.*a shorter time range"):
        get(cloudwatch, *TOO_LARGE[case])


def test_a_repeated_series_is_paged_without_copies(cloudwatch):
    page = get(cloudwatch, 455, [CONSTANT, expression("b", LIST_OF_500)])
    assert [result["Values"] for result in page["MetricDataResults"]] == [[1] * 10] and page["NextToken"]


def test_concurrent_queries_share_a_budget(cloudwatch):
    def attempt(_):
        try:
            return get(cloudwatch, 455, [CONSTANT, expression("b", "[a,a,a,a,a]*2")])["MetricDataResults"][0]["Values"][0]
        except ClientError as error:
            return error.response["Error"]["Code"]

    with ThreadPoolExecutor(20) as pool:
        assert set(pool.map(attempt, range(20))) - {"Throttling"} == {2}


def test_reading_too_many_stored_points_is_rejected(cloudwatch):
    values = [1.1**n for n in range(150)]
    data = [{"MetricName": "m", "Timestamp": time.time() - 60 * n, "Values": values} for n in range(150)]
    cloudwatch.put_metric_data(Namespace="app", MetricData=data)
    with pytest.raises(ClientError, match="ValidationError.*too many data points"):
        get(cloudwatch, 1, [metric(f"m{n}", returned=True) for n in range(500)])


def test_a_repeated_statistic_is_returned_once(cloudwatch):
    cloudwatch.put_metric_data(Namespace="app", MetricData=[{"MetricName": "m", "Value": 1}])
    span = {"StartTime": time.time() - 600, "EndTime": time.time() + 60, "Period": 60}
    response = cloudwatch.get_metric_statistics(**METRIC, **span, Statistics=["Sum"] * 1000)
    assert response["Datapoints"][0]["Sum"] == 1
    assert int(response["ResponseMetadata"]["HTTPHeaders"]["content-length"]) < 1000


@pytest.mark.parametrize(
    ("statistic", "datum"),
    [("WM(90%:10%)", {"Values": [1, 9]}), ("p50", {"StatisticValues": {"SampleCount": 2, "Sum": 4, "Minimum": 9, "Maximum": 1}})],
)
def test_reversed_bounds_do_not_panic(cloudwatch, statistic, datum):
    cloudwatch.put_metric_data(Namespace="app", MetricData=[{"MetricName": "m", **datum}])
    [result] = get(cloudwatch, 1, [metric("m", statistic=statistic, returned=True)])["MetricDataResults"]
    assert len(result["Values"]) == 1


def test_an_alarm_has_at_most_20_queries(cloudwatch):
    queries = [expression("e", "m0"), *(metric(f"m{n}") for n in range(20))]
    cloudwatch.put_metric_alarm(**ALARM, EvaluationPeriods=1, Metrics=queries[:20])
    with pytest.raises(ClientError, match="greater than 20"):
        cloudwatch.put_metric_alarm(**ALARM, EvaluationPeriods=1, Metrics=queries)


def test_an_alarm_with_many_periods_and_references_fires(cloudwatch):
    copies = [expression("b", LIST_OF_500, False), *(expression(f"c{n}", "b", False) for n in range(17))]
    cloudwatch.put_metric_alarm(**ALARM, EvaluationPeriods=8640, Metrics=[metric("m", 10), expression("a", "FILL(m,1)"), *copies])
    eventually(lambda: alarm(cloudwatch)["StateValue"] == "ALARM")


def test_an_alarm_over_the_limit_reports_it_instead_of_ok(cloudwatch):
    queries = [metric("m", 1), CONSTANT, expression("b", f"SUM({LIST_OF_500})")]
    cloudwatch.put_metric_alarm(**ALARM, EvaluationPeriods=86_400, Metrics=queries, TreatMissingData="notBreaching")
    eventually(lambda: "Unchecked" not in alarm(cloudwatch)["StateReason"])
    assert alarm(cloudwatch)["StateValue"] == "INSUFFICIENT_DATA"
    assert "data points in total" in alarm(cloudwatch)["StateReason"]
