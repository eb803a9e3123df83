"""Valid requests that are small, but costly to store or to evaluate. Each check takes a function that returns a service's client."""

import json
import random
import zipfile

import pytest
from botocore.exceptions import ClientError

from support.aws import refused
from support.buckets import new_bucket
from support.guarded import fresh
from support.hosted import deploy, zipped
from support.logs import LogGroup

CASE_FOLDING = "(?i)" + r"\p{Any}" * 100
WORK_LIMIT = "work limit"


def compact(value):
    return json.dumps(value, separators=(",", ":"))


def wide_pattern(first=0):
    """900 values in each of 256 alternatives."""
    choices = {"$or": [{name: [{"exists": False}]} for name in "abcd"]}
    return compact({"detail": {"v": list(range(first, first + 900))} | dict.fromkeys("wxyz", choices)})


def put_large_rule(events, name, queue_arn):
    """Stores about 160 kB."""
    events.put_rule(Name=name, EventPattern=compact({"source": [name]}))
    text = '"' + "\U0001f600" * 8_190 + '"'
    events.put_targets(Rule=name, Targets=[{"Id": str(number), "Arn": queue_arn, "Input": text} for number in range(5)])


def fill(create, attempts, quota="metadata_bytes"):
    """Calls `create` with 0, 1, ... until a quota refuses it. Returns the number of successes."""
    for number in range(attempts):
        try:
            create(number)
        except ClientError as error:
            assert quota in error.response["Error"]["Message"], error
            assert 400 <= error.response["ResponseMetadata"]["HTTPStatusCode"] < 500, error
            return number
    pytest.fail(f"not refused after {attempts} attempts")


def _template(count, **declaration):
    """YAML aliases repeat one parameter."""
    aliases = "".join(f"  P{number}: *p\n" for number in range(1, count))
    return f"Resources: {{Q: {{Type: 'AWS::SQS::Queue'}}}}\nParameters:\n  P0: &p {compact(declaration)}\n{aliases}"


def _refuses_template(connect, message, **template):
    with refused("ValidationError", message):
        connect("cloudformation").validate_template(**template)
    with refused("ValidationError", message):
        connect("cloudformation").create_stack(StackName=fresh(), **template)


def template_with_case_folding(connect):
    _refuses_template(connect, WORK_LIMIT, TemplateBody=_template(200, Type="String", Default="a", AllowedPattern=CASE_FOLDING))


def template_with_a_huge_pattern(connect):
    s3 = connect("s3")
    bucket = new_bucket(s3)
    text = _template(1, Type="String", Default="a", AllowedPattern="?").replace('"?"', r"'\pL" + r"\W" * 500_000 + "'")
    s3.put_object(Bucket=bucket, Key="template", Body=text)
    _refuses_template(connect, "length limit", TemplateURL=f"{s3.meta.endpoint_url}/{bucket}/template")


def template_with_long_lists(connect):
    _refuses_template(connect, "at most 4096 bytes", TemplateBody=_template(200, Type="CommaDelimitedList", Default="," * 45_000))


def event_pattern_on_a_long_array(connect):
    envelope = dict.fromkeys(["id", "account", "source", "time", "region", "detail-type"], "1")
    event = compact(envelope | {"detail": {"v": [999] * 25_000 + [1]}})
    assert connect("events").test_event_pattern(EventPattern=wide_pattern(), Event=event)["Result"]


def rule_over_the_work_limit(connect):
    events, bus = connect("events"), fresh()
    pattern = compact({"detail": {"v": [{"wildcard": f"a{number}*"} for number in range(100)], "w": [1]}})
    events.create_event_bus(Name=bus)
    for number in range(8):
        events.put_rule(Name=str(number), EventBusName=bus, EventPattern=pattern)
    entries = [{"EventBusName": bus, "Source": "s", "DetailType": "t", "Detail": compact({"v": v, "w": 1})} for v in ("x" * 900_000, "x")]
    costly, cheap = events.put_events(Entries=entries)["Entries"]
    assert WORK_LIMIT in costly["ErrorMessage"] and cheap["EventId"]


def filter_policy_over_the_work_limit(connect):
    sns, name = connect("sns"), "k" * 20_000
    topic = sns.create_topic(Name=fresh())["TopicArn"]
    attributes = {"FilterPolicyScope": "MessageBody", "FilterPolicy": compact({"a": [1]})}
    sns.subscribe(TopicArn=topic, Protocol="sms", Endpoint="+15555550100", Attributes=attributes)
    with refused("InvalidParameter", WORK_LIMIT):
        sns.publish(TopicArn=topic, Message=compact({name: [0] * 50_000}))


def log_search_with_many_states(connect):
    group = LogGroup(connect("logs"))
    group.put("".join(random.Random(1).choices("ab", k=1_000_000)))
    with refused("InvalidParameterException", WORK_LIMIT):
        group.messages(filterPattern="%a[ab]{3000}[c-z]%")
    assert len(group.messages(filterPattern="%a[ab]{3}b$|[ab]{50}$%")) == 1


def case_folding_in_other_services(connect):
    with refused("InvalidAllowedPatternException", WORK_LIMIT):
        connect("ssm").put_parameter(Name=fresh(), Type="String", Value="a", AllowedPattern=CASE_FOLDING)
    with refused("InvalidParameterException", WORK_LIMIT):
        LogGroup(connect("logs")).messages(filterPattern=f"%{CASE_FOLDING}%")
    glue, name = connect("glue"), fresh()
    glue.create_database(DatabaseInput={"Name": name})
    with refused("InvalidInputException", WORK_LIMIT):
        glue.get_tables(DatabaseName=name, Expression=CASE_FOLDING)


def package_of_directories(connect):
    package = zipped({f"{number}/" + "d/" * 500 + "f": "" for number in range(140)}, zipfile.ZIP_DEFLATED)
    role = f"arn:aws:iam::{connect('sts').get_caller_identity()['Account']}:role/any"
    with refused("InvalidParameterValueException", "Unzipped size"):
        deploy(connect("lambda"), {}, Code={"ZipFile": package}, Role=role)


CHECKS = [
    template_with_case_folding,
    template_with_a_huge_pattern,
    template_with_long_lists,
    event_pattern_on_a_long_array,
    rule_over_the_work_limit,
    filter_policy_over_the_work_limit,
    log_search_with_many_states,
    case_folding_in_other_services,
    package_of_directories,
]
