"""The metric browser, and the charts of alarms and resources."""

import json
import re

import pytest
from support.aws import eventually
from support.browser import PHONE
from support.guarded import User, may
from support.keys import client
from support.shop import LATENCY, signed_in
from support.troubles import SCRIPT


def legend(visitor):
    visitor.page.locator(".plot canvas").first.wait_for()
    return visitor.page.locator(".plot-legend").first.inner_text()


def charts(visitor):
    return [json.loads(figure.get_attribute("data-chart")) for figure in visitor.page.locator(".plot").all()]


def test_a_metric_is_found_and_read_by_keyboard_and_mouse(shop, visit):
    visitor = signed_in(visit(shop))
    page = visitor.page
    visitor.go("/metrics?q=dead-billing+OLDEST")
    assert page.locator("td.name").all_inner_texts() == ["ApproximateAgeOfOldestMessage"]
    visitor.go("/metrics?namespace=Shop")
    assert SCRIPT in visitor.text()
    page.get_by_role("link", name="Latency").click()
    assert "Average 400 ms" in legend(visitor)
    page.locator(".plot-area").press("ArrowLeft")
    assert "Average 395 ms" in legend(visitor)
    page.locator(".u-over").hover()
    eventually(lambda: 200 < int(re.search(r"(\d+) ms", legend(visitor))[1]) < 390)
    assert visitor.barriers() == []
    page.get_by_role("link", name="SampleCount").click()
    for label in ("1d", "30d"):
        page.get_by_role("link", name=label, exact=True).click()
        page.wait_for_url(f"**range={label}*")
        assert sum(filter(None, charts(visitor)[0]["series"][0]["values"])) == 60


def test_alarms_show_their_metric_and_threshold(shop, visit):
    cloudwatch = client(shop, "cloudwatch")
    condition = {"EvaluationPeriods": 1, "Threshold": 9_000, "ComparisonOperator": "GreaterThanThreshold"}
    source = {"Id": "a", "MetricStat": {"Metric": LATENCY, "Period": 60, "Stat": "Maximum"}, "ReturnData": False}
    cloudwatch.put_metric_alarm(AlarmName="math", Metrics=[source, {"Id": "b", "Expression": "a * 2", "Label": SCRIPT}], **condition)
    cloudwatch.put_metric_alarm(AlarmName="typo", Namespace="Shop", MetricName="Latncy", ExtendedStatistic="p99", Period=10, **condition)
    visitor = signed_in(visit(shop, size=PHONE))
    visitor.go("/alarms/slow")
    assert "Average 400 ms" in legend(visitor) and "Threshold 250 ms" in legend(visitor)
    assert visitor.page.locator(".description").inner_text() == SCRIPT
    assert visitor.overflow() <= 0
    visitor.go("/alarms/math")
    assert f"{SCRIPT} 800" in legend(visitor)
    visitor.go("/alarms/typo")
    assert "No data in this time range" in visitor.text() and "No metric with this name" in visitor.text()


def test_resource_charts_require_the_permission_to_read_metrics(shop, visit):
    visitor = signed_in(visit(shop))
    for path in ("/queues/billing", "/topics/orders", "/streams/clicks", "/functions/notify", "/delivery/archive"):
        visitor.go(path)
        assert visitor.page.locator(".plot canvas").count() >= 2, path
    signed_in(visitor, User(shop, may("levada:*")).key).may_be_refused = True
    assert visitor.go("/queues/billing").status == 200
    assert charts(visitor) == [] and "cloudwatch:GetMetricData" in visitor.text()
    assert visitor.go("/metrics").status == 403


@pytest.mark.slow
def test_an_open_page_draws_the_next_sample(shop, visit):
    sqs = client(shop, "sqs")
    sqs.send_message(QueueUrl=sqs.create_queue(QueueName="sampled")["QueueUrl"], MessageBody="a")
    visitor = signed_in(visit(shop))
    visitor.go("/queues/sampled")
    visitor.page.locator(".plot-legend", has_text="Available 1").wait_for(timeout=180_000)
    assert visitor.page.locator(".plot canvas").count() == 3
