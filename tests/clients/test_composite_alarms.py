"""Composite alarms: evaluation, actions, suppressors, references and views."""

import json
import secrets

import pytest
from support.aws import arn_of, client, receive_all, refused
from support.cloudwatch import MANUAL_ALARM
from support.operate import levada

COMPOSITE = {"AlarmTypes": ["CompositeAlarm"]}


class Account:
    """A new account with the metric alarms a and b, and a topic that delivers to a queue."""

    def __init__(self, endpoint):
        self.id = str(10**11 + secrets.randbelow(10**11))
        self.api, self.sqs, sns = (client(service, endpoint, self.id) for service in ("cloudwatch", "sqs", "sns"))
        self.topic = sns.create_topic(Name="alarms")["TopicArn"]
        self.queue = self.sqs.create_queue(QueueName="alarms")["QueueUrl"]
        sns.subscribe(TopicArn=self.topic, Protocol="sqs", Endpoint=arn_of(self.sqs, self.queue))
        for name in "ab":
            self.api.put_metric_alarm(AlarmName=name, **MANUAL_ALARM)

    def arn(self, name):
        return f"arn:aws:cloudwatch:us-east-1:{self.id}:alarm:{name}"

    def put(self, name, rule, **settings):
        self.api.put_composite_alarm(AlarmName=name, AlarmRule=rule, **settings)

    def set(self, name, state):
        self.api.set_alarm_state(AlarmName=name, StateValue=state, StateReason="test")

    def get(self, name):
        return self.api.describe_alarms(AlarmNames=[name], **COMPOSITE)["CompositeAlarms"][0]

    def names(self, **filters):
        pages = self.api.get_paginator("describe_alarms").paginate(MaxRecords=1, **filters)
        return list(pages.search("[MetricAlarms, CompositeAlarms][].AlarmName"))

    def notification(self):
        [message] = receive_all(self.sqs, self.queue, 1)
        return json.loads(json.loads(message["Body"])["Message"])


@pytest.fixture
def account(endpoint):
    return Account(endpoint)


def test_a_transition_names_the_child_that_caused_it(account):
    rule = f'ALARM("{account.arn("a")}") OR ALARM(b)'
    account.put("c", rule, AlarmActions=[account.topic])
    assert account.get("c")["StateValue"] == "OK"
    account.set("a", "ALARM")
    message, alarm = account.notification(), account.get("c")
    assert (message["AlarmRule"], message["OldStateValue"], message["NewStateValue"]) == (rule, "OK", "ALARM")
    assert alarm["StateReason"].startswith(f"{account.arn('a')} transitioned to ALARM at ")
    [child] = message["TriggeringChildren"]
    state = {"value": "ALARM", "timestamp": child["State"]["Timestamp"]}
    assert json.loads(alarm["StateReasonData"]) == {"triggeringAlarms": [{"arn": account.arn("a"), "state": state}]}
    account.set("b", "ALARM")
    assert account.get("c") == alarm
    history = account.api.describe_alarm_history(ScanBy="TimestampAscending", **COMPOSITE)["AlarmHistoryItems"]
    assert [item["HistoryItemType"] for item in history[:4]] == ["ConfigurationUpdate", "StateUpdate", "StateUpdate", "Action"]


def test_a_manual_state_lasts_until_a_child_or_the_rule_changes(account):
    account.put("c", "ALARM(a)")
    for change in (lambda: account.set("a", "OK"), lambda: account.put("c", "false")):
        account.set("c", "ALARM")
        assert account.get("c")["StateValue"] == "ALARM"
        change()
        assert account.get("c")["StateValue"] == "OK"


def test_references_stay_valid(account):
    account.put("c", "ALARM(a)")
    account.put("d", "ALARM(c)")
    for name, rule, message in [
        ("c", "ALARM(a) OR", "at character 12"),
        ("c", "ALARM(missing)", "do not exist"),
        ("c", "ALARM(arn:aws:cloudwatch:us-east-1:000000000000:alarm:a)", "do not exist"),
        ("c", "ALARM(c)", "cycle"),
        ("c", "ALARM(d)", "cycle"),
        ("c", "(" * 10_000, "nested"),
        ("b", "TRUE", "already exists"),
    ]:
        with refused("ValidationError", message):
            account.put(name, rule)
    with refused("ValidationError", "already exists"):
        account.api.put_metric_alarm(AlarmName="c", **MANUAL_ALARM)
    with refused("ValidationError", "Cannot delete a as there are composite alarm(s) depending on it."):
        account.api.delete_alarms(AlarmNames=["b", "a"])
    account.api.delete_alarms(AlarmNames=["a", "c", "d"])
    assert account.names(AlarmTypes=["MetricAlarm", "CompositeAlarm"]) == ["b"]


def test_filters_tags_and_admin_views(account, endpoint):
    tags = [{"Key": "team", "Value": "shop"}]
    account.put("c", "ALARM(a)", Tags=tags)
    account.put("d", "OK(c) OR OK(a)")
    assert account.names() == ["a", "b"]
    assert account.names(StateValue="ALARM", **COMPOSITE) == ["d"]
    assert account.names(ChildrenOfAlarmName="d") == ["a", "c"]
    assert account.names(ParentsOfAlarmName="a") == ["c", "d"]
    with refused("ValidationError", "MaxRecords"):
        account.names(ParentsOfAlarmName="a", StateValue="OK")
    assert account.api.list_tags_for_resource(ResourceARN=account.arn("c"))["Tags"] == tags
    keys = {"AWS_ACCESS_KEY_ID": account.id, "AWS_SECRET_ACCESS_KEY": "any"}
    assert "OK(c) OR OK(a)" in levada("alarms", "show", "d", endpoint=endpoint, environment=keys).stdout
