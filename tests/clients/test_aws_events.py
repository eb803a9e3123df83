"""EventBridge's patterns, schedules and errors, compared with responses of AWS that LocalStack's authors recorded."""

import json

import pytest
from support.aws import refused
from support.boto import client
from support.events import Rule

QUEUE = "arn:aws:sqs:us-east-1:000000000000:missing"
ENVELOPE = {"id": "1", "account": "1", "source": "s", "time": "2025-01-01T00:00:00Z", "region": "r", "detail-type": "t"}
ABSENT = object()


@pytest.fixture
def events(endpoint):
    return client("events", endpoint)


def matches(events, condition, value):
    event = ENVELOPE | {"detail": {} if value is ABSENT else {"a": value}}
    return events.test_event_pattern(EventPattern=json.dumps({"detail": {"a": condition}}), Event=json.dumps(event))[
        "Result"
    ]


def test_operators(events):
    for condition, matching, others in [
        ([None], [None], ["", ABSENT, []]),
        ([300], [300.0, [1, 300]], ["300"]),
        ([{"numeric": [">", 0, "<=", 4e9]}], [0.000001, 4_000_000_000], [0, None, "1"]),
        ([{"exists": False}], [ABSENT, [], {"b": 1}], [None]),
        ([{"prefix": ""}], ["", "x"], [ABSENT]),
        ([{"suffix": {"equals-ignore-case": ".PNG"}}], ["a.png"], ["a.jpg"]),
        ([{"wildcard": "a/*/c*"}], ["a/b/c"], ["a/c"]),
        ([{"cidr": "2001:db8::/32"}], ["2001:db8::1"], ["10.0.0.1", 5]),
        ([{"anything-but": 0}], [1], [0]),
        *[
            ([{"anything-but": {name: ["x", "y"]}}], ["z", None, 5], ["y", ABSENT])
            for name in ("prefix", "suffix", "wildcard", "equals-ignore-case")
        ],
        ({"b.c": [1]}, [{"b": {"c": 1}}, [{"b": [{"c": 1}]}]], ['{"b.c": 1}']),
        ({"$or": [{"b": [1]}, {"c": [{"exists": True}]}]}, [{"b": 1}, {"c": 2}], [{"b": 2}]),
    ]:
        assert [value for value in matching + others if matches(events, condition, value)] == matching, condition


def test_invalid_patterns(events):
    for condition, reason in [
        ([], "Empty arrays are not allowed"),
        (42, '"a" must be an object or an array'),
        ([{"EXISTS": True}], "Unrecognized match type EXISTS"),
        ([{"anything-but": None}], "Value of anything-but must be an array or single string/number value."),
        ([{"anything-but": ["a", None]}], "Inside anything but list, start|null|boolean is not supported."),
        ([{"anything-but": {"equals-ignore-case": [1]}}], "Inside anything-but/equals-ignore-case list, number|start"),
        ([{"anything-but": {"prefix": ""}}], "Null prefix/suffix not allowed"),
        ([{"anything-but": {"prefix": {"equals-ignore-case": "a"}}}], "Value of anything-but must be an array"),
        ([{"anything-but": {"suffix": [None]}}], "prefix/suffix match pattern must be a string"),
        ([{"anything-but": {"wildcard": 1}}], "wildcard match pattern must be a string"),
        ([{"equals-ignore-case": ["a"]}], "equals-ignore-case match pattern must be a string"),
        ([{"cidr": "10.0.0.1"}], "Malformed CIDR, one '/' required"),
        ([{"cidr": "xx.11.xx/8"}], "Nonstandard IP address: xx.11.xx"),
        ([{"cidr": "10.0.0.0/x"}], "Malformed CIDR, mask bits must be an integer"),
        ([{"numeric": 10}], "Value of numeric must be an array."),
        ([{"numeric": [">", 0, ">", 0]}], "Bad numeric range operator: >"),
        ([{"numeric": [">", 0, "<"]}], "Value of < must be numeric"),
        ([{"wildcard": "a**"}], "Consecutive wildcard characters at pos"),
    ]:
        with refused("InvalidEventPatternException", f"Event pattern is not valid. Reason: {reason}"):
            matches(events, condition, 1)
    for text, reason in [('["a"]', "Filter is not an object"), ("this is text", "Unrecognized token 'this'")]:
        with refused("InvalidEventPatternException", reason):
            events.put_rule(Name="invalid", EventPattern=text)


def test_schedule_expressions(events):
    for fields in [
        "0/5 5 ? JAN 1-5 2022",
        "0/30 20-2 ? * MON-FRI *",
        "* * ? * SAT#3 *",
        "15 10 ? * 6L 2002-2005",
        "5,35 14 3W * ? *",
        "0 0 L * ? *",
    ]:
        events.put_rule(Name="schedule", ScheduleExpression=f"cron({fields})")
        assert events.describe_rule(Name="schedule")["ScheduleExpression"] == f"cron({fields})"
    events.delete_rule(Name="schedule")
    for text in [
        "cron(0 1 * * * *)",
        "cron(0 dummy ? * MON-FRI *)",
        "cron(71 8 1 * ? *)",
        "cron(INVALID)",
        "cron(0 0 ? * 0 *)",
        "rate(1 minutes)",
        "rate(0 minutes)",
        "rate(5 seconds)",
    ]:
        with refused("ValidationException", "Parameter ScheduleExpression is not valid."):
            events.put_rule(Name="schedule", ScheduleExpression=text)


def test_entries_fail_individually(events):
    rule = Rule(events)
    malformed = ["[]", "{", '"text"', "text", "{} {}", '{"a":' + "[" * 999 + "]" * 999 + "}"]
    response = events.put_events(
        Entries=[*map(rule.entry, malformed), rule.entry({}), rule.entry(""), rule.entry({}, Source="aws.s3")]
    )
    assert response["FailedEntryCount"] == 8
    assert response["Entries"][:6] == [{"ErrorCode": "MalformedDetail", "ErrorMessage": "Detail is malformed."}] * 6
    assert [entry.get("ErrorCode") for entry in response["Entries"][6:]] == [
        None,
        "InvalidArgument",
        "NotAuthorizedForSourceException",
    ]
    with refused("ValidationException", "Total size of the entries in the request is over the limit."):
        events.put_events(Entries=[rule.entry({"a": "x" * 2**19})] * 2)


def test_errors_of_buses_rules_and_targets(events):
    rule = Rule(events, QUEUE)
    events.create_event_bus(Name=rule.name)
    with refused("ResourceAlreadyExistsException", f"Event bus {rule.name} already exists."):
        events.create_event_bus(Name=rule.name)
    with refused("ValidationException", "ScheduleExpression is supported only on the default event bus."):
        events.put_rule(Name="r", EventBusName=rule.name, ScheduleExpression="rate(1 minute)")
    with refused("ValidationException", "Cannot delete event bus default."):
        events.delete_event_bus(Name="default")
    with refused("ResourceNotFoundException", "Event bus missing does not exist."):
        events.describe_event_bus(Name="missing")
    with refused("ResourceNotFoundException", "Rule missing does not exist on EventBus default."):
        events.describe_rule(Name="missing")
    with refused("ValidationException", "Rule can't be deleted since it has targets."):
        events.delete_rule(Name=rule.name)
    with refused("LimitExceededException", "The requested resource exceeds the maximum number allowed."):
        rule.set_targets(*[QUEUE] * 6)
    for settings, message in [
        ({"Id": "!"}, "Value '!' at 'targets.1.member.id' failed to satisfy constraint"),
        ({"Input": "{}", "InputPath": "$"}, "Only one of Input, InputPath, or InputTransformer must be provided"),
        (
            {"InputTransformer": {"InputTemplate": '"<x>"'}},
            "InputTemplate for target t0 contains invalid placeholder x.",
        ),
    ]:
        with refused("ValidationException", message):
            rule.set_targets({"Arn": QUEUE} | settings)
    assert events.list_targets_by_rule(Rule=rule.name)["Targets"] == [{"Id": "t0", "Arn": QUEUE}]
