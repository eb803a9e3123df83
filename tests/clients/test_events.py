"""EventBridge on one node: delivery to each type of target, input transformers, failures and other accounts."""

import json
import time

import pytest
from support.aws import arn_of, eventually, receive_all, receive_none, refused
from support.boto import client
from support.events import Rule
from support.guarded import ROLE, fresh, may, may_not, policy
from support.kinesis import iterator
from support.stacks import delete, deploy

OTHER = "444455556666"
SERVICE = {"Service": "events.amazonaws.com"}
DETAIL = '{"order": {"z": 1.50, "a": "x"}, "note": "say \\"hi\\"", "tags": ["A", "B"], "paid": true}'


@pytest.fixture
def events(endpoint):
    return client("events", endpoint)


def body(sqs, url):
    (message,) = receive_all(sqs, url, 1)
    return message["Body"]


def event_id(sqs, url):
    return json.loads(body(sqs, url))["id"]


def dead_letter(sqs, url):
    (message,) = receive_all(sqs, url, 1, MessageAttributeNames=["All"])
    return {name: value["StringValue"] for name, value in message["MessageAttributes"].items()} | json.loads(
        message["Body"]
    )


def queue_arn(name):
    return f"arn:aws:sqs:us-east-1:000000000000:{name}"


def test_a_queue_receives_matching_events_while_the_rule_is_enabled(events, sqs, queue):
    rule = Rule(events, arn_of(sqs, queue))
    rule.put({}, Source="other")
    rule.put({}, EventBusName="missing")
    events.disable_rule(Name=rule.name)
    rule.put({})
    receive_none(sqs, queue)
    events.enable_rule(Name=rule.name)
    sent = rule.put('{"b": 12345678901234567890.10, "a": "é"}', Time=86_400, Resources=["r"], TraceHeader="Root=1-a")
    (message,) = receive_all(sqs, queue, 1, AttributeNames=["All"])
    assert message["Attributes"]["AWSTraceHeader"] == "Root=1-a"
    assert message["Body"] == (
        f'{{"version":"0","id":"{sent}","detail-type":"test","source":"{rule.name}","account":"000000000000",'
        '"time":"1970-01-02T00:00:00Z","region":"us-east-1","resources":["r"],'
        '"detail":{"b":12345678901234567890.10,"a":"é"}}'
    )


def test_topics_streams_functions_and_fifo_queues_are_targets(
    events, sqs, sns, kinesis, queue, fifo, topic, stream, run_function
):
    sns.subscribe(
        TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, queue), Attributes={"RawMessageDelivery": "true"}
    )
    function = run_function()
    sent = Rule(
        events,
        topic,
        f"arn:aws:lambda:us-east-1:000000000000:function:{function.name}",
        {
            "Arn": f"arn:aws:kinesis:us-east-1:000000000000:stream/{stream}",
            "KinesisParameters": {"PartitionKeyPath": "$.detail.order.a"},
        },
        {"Arn": arn_of(sqs, fifo), "SqsParameters": {"MessageGroupId": "orders"}},
    ).put(DETAIL)
    assert event_id(sqs, queue) == event_id(sqs, fifo) == function.wait_seen()[0]["event"]["id"] == sent
    (record,) = eventually(lambda: kinesis.get_records(ShardIterator=iterator(kinesis, stream))["Records"])
    assert (record["PartitionKey"], json.loads(record["Data"])["id"]) == ("x", sent)


def test_log_groups_are_targets(events, endpoint):
    logs, name = client("logs", endpoint), f"/aws/events/{fresh()}"
    logs.create_log_group(logGroupName=name)
    arn = f"arn:aws:logs:us-east-1:000000000000:log-group:{name}"
    transformer = {
        "InputPathsMap": {"t": "$.time", "id": "$.id"},
        "InputTemplate": '{"timestamp": <t>, "message": "id <id>"}',
    }
    sent = Rule(events, arn + ":*", {"Arn": arn, "InputTransformer": transformer}).put({})
    short, whole = sorted(event["message"] for event in logs.filter_log_events(logGroupName=name)["events"])
    assert (short, json.loads(whole)["id"]) == (f"id {sent}", sent)


def transformer(template):
    paths = {name: f"$.detail.{name}" for name in ("order", "note", "tags", "paid", "absent")}
    return {"InputTransformer": {"InputPathsMap": paths, "InputTemplate": template}}


def test_inputs_are_transformed_as_on_aws(events, sqs, queue):
    rule, target = Rule(events), {"Arn": arn_of(sqs, queue)}
    for settings, expected in [
        ({"Input": '{"a": 1}'}, '{"a": 1}'),
        ({"InputPath": "$.detail.order"}, '{"z":1.50,"a":"x"}'),
        ({"InputPath": "$.detail.tags[1]"}, '"B"'),
        (transformer('"<order> <tags> <paid>!"\n"<absent>."'), '"{z:1.50,a:x} [A,B] true!"\n"."'),
        (transformer('[<note>, "<note>", <tags>]'), r'["say \"hi\"", "say \"hi\"", ["A","B"]]'),
        (transformer('"<aws.events.rule-arn> <aws.events.rule-name>"'), f'"{rule.arn} {rule.name}"'),
    ]:
        rule.set_targets(target | settings)
        rule.put(DETAIL)
        assert body(sqs, queue) == expected
    rule.set_targets(target | transformer("[<aws.events.event>, <aws.events.event.json>]"))
    rule.put({"large": "x" * 900_000})
    envelope, whole = json.loads(body(sqs, queue))
    assert (envelope.keys() - whole.keys(), whole.keys() - envelope.keys()) == (
        {"detailType"},
        {"detail", "detail-type"},
    )


def test_a_failing_target_is_retried_without_affecting_the_others(events, sqs, queue, make_queue):
    late, replacement = fresh(), make_queue()
    rule = Rule(events, queue_arn("misspelled"), queue_arn(late), arn_of(sqs, queue))
    sent = rule.put({})
    assert event_id(sqs, queue) == sent
    rule.set_targets(arn_of(sqs, replacement))
    assert event_id(sqs, make_queue(late)) == event_id(sqs, replacement) == sent
    receive_none(sqs, queue)


def test_dead_letters_have_the_original_event_and_the_cause(events, sqs, queue, make_queue):
    denying = arn_of(sqs, make_queue(Policy=policy(may_not("sqs:*", Principal=SERVICE))))
    small, rule = arn_of(sqs, make_queue(MaximumMessageSize="1024")), Rule(events)
    missing = {
        "sqs": "",
        "sns": "",
        "kinesis": "stream/",
        "firehose": "deliverystream/",
        "lambda": "function:",
        "events": "event-bus/",
        "logs": "log-group:",
    }
    for target, code in [
        ({"Arn": denying, "Input": "{}"}, "NO_PERMISSIONS"),
        ({"Arn": small}, "INVALID_PARAMETER"),
        ({"Arn": small} | transformer("<tags> without quotes"), "INVALID_JSON"),
        *[
            ({"Arn": f"arn:aws:{service}:us-east-1:000000000000:{prefix}missing"}, "NO_RESOURCE")
            for service, prefix in missing.items()
        ],
    ]:
        rule.set_targets(target | {"DeadLetterConfig": {"Arn": arn_of(sqs, queue)}})
        sent = rule.put({"text": "x" * 1024})
        letter = dead_letter(sqs, queue)
        assert [letter[key] for key in ("id", "RULE_ARN", "TARGET_ARN", "ERROR_CODE")] == [
            sent,
            rule.arn,
            target["Arn"],
            code,
        ]


@pytest.mark.slow  # Metrics are published once a minute.
def test_an_event_waits_for_its_dead_letter_queue(events, sqs, make_queue, endpoint):
    late, cloudwatch = fresh(), client("cloudwatch", endpoint)
    rule = Rule(events, {"Arn": queue_arn("missing"), "DeadLetterConfig": {"Arn": queue_arn(late)}})
    sent = rule.put({})
    metric = {
        "Namespace": "AWS/Events",
        "MetricName": "InvocationsFailedToBeSentToDlq",
        "Dimensions": [{"Name": "RuleName", "Value": rule.name}],
    }
    period = {"StartTime": time.time() - 300, "EndTime": time.time() + 300, "Period": 60, "Statistics": ["Sum"]}
    eventually(lambda: cloudwatch.get_metric_statistics(**metric, **period)["Datapoints"], 120)
    assert dead_letter(sqs, make_queue(late))["id"] == sent


def test_exhausted_retries_and_removed_targets_are_counted_as_dropped(events, node):
    rule = Rule(events, queue_arn("missing"), {"Arn": queue_arn("missing"), "RetryPolicy": {"MaximumRetryAttempts": 1}})
    rule.put({})
    events.remove_targets(Rule=rule.name, Ids=["t0"])
    eventually(
        lambda: (
            [line.split()[-1] for line in node.text("/metrics").splitlines() if "dropped" in line and rule.name in line]
            == ["1", "1"]
        )
    )


def test_buses_that_target_each_other_do_not_loop(events, sqs, queue):
    first, second = (events.create_event_bus(Name=fresh())["EventBusArn"] for _ in range(2))
    forth, back = (
        Rule(events, second, bus=first),
        Rule(events, {"Arn": first, "DeadLetterConfig": {"Arn": arn_of(sqs, queue)}}, bus=second),
    )
    events.put_rule(Name=back.name, EventBusName=second, EventPattern=forth.pattern)
    sent = forth.put({})
    letter = dead_letter(sqs, queue)
    assert (letter["id"], letter["ERROR_CODE"]) == (sent, "THIRD_ACCOUNT_HOP_DETECTED")


def test_another_account_needs_the_policy_of_the_bus(events, sqs, queue, endpoint):
    name, other = fresh(), client("events", endpoint, OTHER)
    rule = Rule(events, arn_of(sqs, queue), bus=events.create_event_bus(Name=name)["EventBusArn"])
    condition = {"Type": "StringEquals", "Key": "events:source", "Value": rule.name}
    events.put_permission(
        EventBusName=name, StatementId="s", Action="events:PutEvents", Principal=OTHER, Condition=condition
    )
    forwarding = Rule(other, rule.bus)
    other.put_rule(Name=forwarding.name, EventPattern=rule.pattern)
    for bus in (rule.bus, "default"):
        other.put_events(Entries=[rule.entry({}, EventBusName=bus)])
        assert json.loads(body(sqs, queue))["account"] == OTHER
    with refused("AccessDeniedException", status=None):
        other.list_rules(EventBusName=rule.bus)
    with refused("AccessDeniedException", status=None):
        other.put_events(Entries=[rule.entry({}), rule.entry({}, Source="other")])
    events.remove_permission(EventBusName=name, StatementId="s")
    with refused("AccessDeniedException", status=None):
        other.put_events(Entries=[rule.entry({})])
    receive_none(sqs, queue)


def test_a_target_in_another_account_must_admit_the_rule(events, sqs, queue, endpoint):
    other = client("sqs", endpoint, OTHER)
    url = other.create_queue(QueueName=fresh())["QueueUrl"]
    rule = Rule(events, {"Arn": arn_of(other, url), "RoleArn": ROLE, "DeadLetterConfig": {"Arn": arn_of(sqs, queue)}})
    for statement, is_allowed in [
        ({"Principal": {"AWS": ROLE}}, True),
        ({"Principal": SERVICE}, False),
        ({"Principal": SERVICE, "Condition": {"ArnEquals": {"aws:SourceArn": rule.arn}}}, True),
    ]:
        other.set_queue_attributes(QueueUrl=url, Attributes={"Policy": policy(may("sqs:SendMessage", **statement))})
        assert rule.put({}) == (event_id(other, url) if is_allowed else event_id(sqs, queue))


def test_a_role_for_another_account_must_trust_the_service(events, sqs, queue, endpoint):
    other, iam, name = client("sqs", endpoint, OTHER), client("iam", endpoint), fresh()

    def trust(principal):
        return policy({"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"})

    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust(SERVICE))["Role"]["Arn"]
    allowed = policy(may("sqs:SendMessage", Principal={"AWS": role}))
    url = other.create_queue(QueueName=fresh(), Attributes={"Policy": allowed})["QueueUrl"]
    rule = Rule(events, {"Arn": arn_of(other, url), "RoleArn": role, "DeadLetterConfig": {"Arn": arn_of(sqs, queue)}})
    assert rule.put({}) == event_id(other, url)
    iam.update_assume_role_policy(RoleName=name, PolicyDocument=trust({"Service": "lambda.amazonaws.com"}))
    assert rule.put({}) == event_id(sqs, queue)


def test_buses_and_rules_are_listed_in_pages_and_tagged(endpoint):
    events, tagging = (
        client(service, endpoint, region="eu-south-2") for service in ("events", "resourcegroupstaggingapi")
    )
    bus = events.create_event_bus(Name="shop", Tags=[{"Key": "a", "Value": "1"}])["EventBusArn"]
    rules = sorted((Rule(events, queue_arn("q"), bus="shop") for _ in range(3)), key=lambda rule: rule.name)
    pages = events.get_paginator("list_rule_names_by_target").paginate(
        TargetArn=queue_arn("q"), EventBusName="shop", PaginationConfig={"PageSize": 2}
    )
    assert [page["RuleNames"] for page in pages] == [[rules[0].name, rules[1].name], [rules[2].name]]
    assert [bus["Name"] for bus in events.list_event_buses()["EventBuses"]] == ["default", "shop"]
    tagging.tag_resources(ResourceARNList=[rules[0].arn], Tags={"b": "2"})
    for kind, expected in [("events", [bus, rules[0].arn]), ("events:rule", [rules[0].arn])]:
        assert [
            found["ResourceARN"]
            for found in tagging.get_resources(ResourceTypeFilters=[kind])["ResourceTagMappingList"]
        ] == expected
    for rule in rules:
        with refused("ValidationException", "it has rules"):
            events.delete_event_bus(Name="shop")
        events.remove_targets(Rule=rule.name, EventBusName="shop", Ids=["t0"])
        events.delete_rule(Name=rule.name, EventBusName="shop")
    events.delete_event_bus(Name="shop")
    assert tagging.get_resources(ResourceTypeFilters=["events"])["ResourceTagMappingList"] == []


def test_a_stack_updates_rules_and_bus_policies(events, sqs, make_queue, endpoint):
    stacks, name = client("cloudformation", endpoint), fresh()
    on_bus = {"EventBusName": {"Ref": "Bus"}}
    for number in range(2):
        url = make_queue()
        rule = {"EventPattern": {"source": [name]}, "Targets": [{"Id": f"t{number}", "Arn": arn_of(sqs, url)}]}
        grant = {"StatementId": f"s{number}", "Statement": may("events:PutEvents", Principal={"AWS": OTHER})}
        schedule = {
            "Type": "ScheduleV2",
            "Properties": {"Name": name, "ScheduleExpression": f"rate({number + 1} days)"},
        }
        function = {"InlineCode": "pass", "Runtime": "python3.12", "Handler": "index.f", "Events": {"Tick": schedule}}
        resources = {
            "Bus": {"Type": "AWS::Events::EventBus", "Properties": {"Name": name, "Description": str(number)}},
            "Rule": {"Type": "AWS::Events::Rule", "Properties": on_bus | rule},
            "Grant": {"Type": "AWS::Events::EventBusPolicy", "Properties": on_bus | grant},
            "Job": {"Type": "AWS::Serverless::Function", "Properties": function},
            "Url": {"Type": "AWS::SSM::Parameter", "Properties": {"Name": name, "Type": "String", "Value": url}},
        }
        deploy(stacks, name, {"Transform": "AWS::Serverless-2016-10-31", "Resources": resources})
        bus = events.describe_event_bus(Name=name)
        assert [statement["Sid"] for statement in json.loads(bus["Policy"])["Statement"]] == [f"s{number}"]
        entry = {"EventBusName": bus["Arn"], "Source": name, "DetailType": "test", "Detail": "{}"}
        (sent,) = client("events", endpoint, OTHER).put_events(Entries=[entry])["Entries"]
        assert event_id(sqs, url) == sent["EventId"]
        assert client("ssm", endpoint).get_parameter(Name=name)["Parameter"]["Value"] == url
    assert client("scheduler", endpoint).get_schedule(Name=name)["ScheduleExpression"] == "rate(2 days)"
    delete(stacks, name)
    assert events.list_event_buses(NamePrefix=name)["EventBuses"] == events.list_rules(NamePrefix=name)["Rules"] == []
