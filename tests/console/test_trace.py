"""The ID that a sender received leads to the cause of ten common mistakes, on three nodes that enforce authentication."""

import json
import os
import time
from pathlib import Path

import pytest
from support.browser import PHONE
from support.console import MARKUP, ConsolePage
from support.hosted import FunctionHost
from support.keys import ROOT
from support.nodes import Cluster
from support.operate import eventually
from support.tracing import ENFORCE, MISTAKES, ORDER, SECRET, Account, blocked_group, handler_error, kinds


@pytest.fixture(scope="module")
def account(tmp_path_factory):
    cluster = Cluster(3)
    for node in cluster.nodes:
        node.environment |= ENFORCE | {"LEVADA_CONSOLE_CHANGES": "true"}
    with cluster, FunctionHost(tmp_path_factory.mktemp("host"), cluster.endpoints, key=ROOT):
        yield Account(cluster.nodes)


@pytest.fixture(scope="module")
def sent(account):
    assert account.notes(account.queue().send()) == ["tracing_off"]
    account.run("trace", "enable")
    return {mistake: mistake(account) for mistake in MISTAKES}


@pytest.fixture
def visitor(account, visit, sent):
    return visit(account.nodes[1], size=(1120, 690), color_scheme="light")


@pytest.fixture
def console(visitor):
    console = ConsolePage(visitor.page, visitor.endpoint)
    visitor.may_be_refused = True
    console.sign_in(ROOT)
    return console


def shows(console, text):
    eventually(lambda: text in console.text() or not console.page.reload(), 120, console.text, interval_s=1)


def follow(console, link):
    """A page omits what a slow node did not return in time."""
    shows(console, link)
    console.follow(link)


@pytest.mark.parametrize("mistake", MISTAKES)
def test_the_id_leads_to_the_cause(account, sent, console, mistake):
    kind, cause = MISTAKES[mistake]
    assert SECRET not in json.dumps(account.steps(sent[mistake], until=kind))
    eventually(lambda: cause in account.run("trace", sent[mistake], check=False).stdout)
    search = console.page.get_by_role("search").first.get_by_role("searchbox")
    search.fill(sent[mistake])
    with console.page.expect_navigation():
        search.press("Enter")
    shows(console, cause)


def test_patterns_can_be_tested_without_sending(account, console):
    event = json.dumps({"Source": "shop", "DetailType": "Order", "Detail": ORDER})
    results = account.document("rules", "test", "--bus", "shop", event, "--pattern", '{"detail": {"kind": ["order"]}}')["results"]
    assert {result["name"]: result["matches"] for result in results} == {"typo": False, "draft pattern": True}
    assert "line 1 column 2" in account.run("rules", "test", "{'source': 'shop'}", check=False).stderr
    assert 'It exists under "body"' in account.run("functions", "test-filter", "filtered", ORDER).stdout
    assert '{"kind": ["order"]}' in account.run("functions", "show", "filtered").stdout
    console.go("/functions/filtered")
    console.follow("Test filters")
    console.main.locator("#event").fill(ORDER)
    console.submit({"Draft pattern (optional)": json.dumps({"body": {MARKUP: [1]}})})
    assert 'It exists under "body"' in console.text() and "</textarea>" in console.text()


def test_a_dead_letter_leads_to_its_error_trace_and_log(account, sent, console, visitor, tmp_path):
    account.steps(sent[handler_error], until="dead_lettered")
    console.go("/dead-letters/billing-dead")
    follow(console, ORDER)
    shows(console, "KeyError: 'total'")
    console.follow("Trace")
    shows(console, "orders")
    console.page.screenshot(path=Path(os.environ.get("LEVADA_PICTURES", tmp_path)) / "trace.png")
    assert not visitor.barriers()
    console.page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
    assert visitor.overflow() == 0
    follow(console, "View log")
    shows(console, "KeyError")


def test_a_function_that_never_ran_has_no_process(account, sent):
    eventually(lambda: {each["name"]: each["processes"] for each in account.document("functions", "list")["functions"]}["filtered"] == 0)


def test_a_firing_alarm_marks_its_queue(account, console):
    metric = {"Namespace": "AWS/SQS", "MetricName": "NumberOfMessagesSent", "Dimensions": [{"Name": "QueueName", "Value": "refunds"}]}
    rule = {"Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "LessThanThreshold"}
    account.aws("cloudwatch").put_metric_alarm(AlarmName="no-refunds", TreatMissingData="breaching", **metric, **rule)
    account.aws("cloudwatch").set_alarm_state(AlarmName="no-refunds", StateValue="ALARM", StateReason="test")
    console.go("/queues/refunds")
    shows(console, "no-refunds")


def test_a_preview_shows_the_payload_of_an_sns_envelope(account, console):
    queue = account.queue()
    account.publish(account.topic(queue.arn))
    console.go(f"/queues/{queue.name}")
    shows(console, "SNS envelope")
    assert ORDER in console.text()


def test_a_blocked_group_is_reported_and_released(account, sent, console):
    console.go()
    shows(console, "customer-7")
    console.go(f"/traces?id={sent[blocked_group]}")
    follow(console, "Release the blocking message")
    console.submit()
    assert kinds(account.steps(sent[blocked_group], until="waiting")) == ["accepted", "waiting"]


@pytest.mark.parametrize(
    ("namespace", "name", "dimension"),
    [
        ("SQS", "NumberOfDeduplicatedSentMessages", {"Name": "QueueName", "Value": "reused.fifo"}),
        ("Lambda", "FilteredOutEventCount", {"Name": "FunctionName", "Value": "filtered"}),
        ("Events", "UnmatchedEvents", {"Name": "EventBusName", "Value": "shop"}),
    ],
)
def test_discarded_messages_are_counted(account, sent, namespace, name, dimension):
    cloudwatch, metric = account.aws("cloudwatch"), {"Namespace": f"AWS/{namespace}", "MetricName": name, "Dimensions": [dimension]}
    period = {"StartTime": time.time() - 3600, "EndTime": time.time() + 600, "Period": 60, "Statistics": ["Sum"]}
    eventually(lambda: sum(point["Sum"] for point in cloudwatch.get_metric_statistics(**metric, **period)["Datapoints"]), 180, interval_s=1)


def test_a_trace_names_a_node_whose_steps_may_be_missing(account, console):
    first = Account(account.nodes[:1])
    message_id = first.queue().send()
    account.nodes[2].stop()
    assert "node_unavailable" in first.notes(message_id)
    account.nodes[2].start()
    eventually(lambda: first.notes(message_id) == ["node_restarted"])
    console.go("/traces")
    console.follow("Set sampling rate")
    console.submit({"Percentage of messages": "0.5"})
    eventually(lambda: Account(account.nodes[2:]).document("trace", "status")["percent"] == 0.5)
