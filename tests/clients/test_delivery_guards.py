"""Who may create a route, how quotas limit fan-out, and how failing functions and loops are handled."""

import functools
import json

import pytest
from support.aws import eventually, receive_all, receive_none, receive_one, refused
from support.guarded import ACCOUNT, KEYS, User, denied, fresh, may, may_not, policy, queue, topic
from support.hosted import RUN_FUNCTIONS, deploy, execution_role, invoke, returning
from support.keys import ROOT, client
from support.nodes import Cluster
from support.operate import levada
from support.quotas import Tenant, throttled
from support.shop import admin

PATTERN = '{"source": ["test", "lambda"]}'


@pytest.fixture(scope="module")
def enforcing():
    cluster = Cluster(1)
    keys = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    cluster.nodes[0].environment |= RUN_FUNCTIONS | keys
    with cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def aws(enforcing):
    return functools.cache(lambda service: client(enforcing, service))


def cli(node, *words):
    return levada(*words, endpoint=node.endpoint, environment=KEYS, check=False).stdout


def errors(node, source, account=ACCOUNT):
    edges = admin(node, "topology/graph", focus=source, access_key=account)[1]["graph"]["edges"]
    return " ".join(edge["error"] or "" for edge in edges if edge["from"] == source)


def function_arn(name):
    return f"arn:aws:lambda:us-east-1:{ACCOUNT}:function:{name}"


def new_queue(tenant, **attributes):
    name = fresh()
    return tenant("sqs").create_queue(QueueName=name, Attributes=attributes)["QueueUrl"], f"arn:aws:sqs:us-east-1:{tenant.account}:{name}"


def new_bus(events, target, rules=1, targets=1, **settings):
    """Returns the ARNs of a bus and of its last rule."""
    bus = events.create_event_bus(Name=(name := fresh()))["EventBusArn"]
    for rule in map(str, range(rules)):
        arn = events.put_rule(Name=rule, EventBusName=name, EventPattern=PATTERN)["RuleArn"]
        events.put_targets(Rule=rule, EventBusName=name, Targets=[{"Id": str(n), "Arn": target, **settings} for n in range(targets)])
    return bus, arn


def put(events, bus, size=1):
    entry = {"EventBusName": bus, "Source": "test", "DetailType": "test", "Detail": json.dumps({"text": "x" * size})}
    return events.put_events(Entries=[entry])["Entries"][0]


@pytest.mark.parametrize("way", ["events", "s3", "s3 unvalidated", "cloudformation"])
def test_a_default_topic_policy_does_not_let_a_denied_user_create_a_route(enforcing, aws, way):
    user, arn, service = User(enforcing, may("*"), may_not("sns:*")), topic(enforcing), way.split()[0]

    def connect():
        name = fresh()
        if service == "events":
            new_bus(user("events"), arn)
        elif service == "s3":
            user("s3").create_bucket(Bucket=name)
            rules = {"TopicConfigurations": [{"TopicArn": arn, "Events": ["s3:ObjectCreated:*"]}]}
            user("s3").put_bucket_notification_configuration(Bucket=name, NotificationConfiguration=rules, SkipDestinationValidation=way != "s3")
        else:
            user(service).create_stack(StackName=name, TemplateBody='{"Resources": {"Q": {"Type": "AWS::SQS::Queue"}}}', NotificationARNs=[arn])

    with refused("InvalidArgument", "Unable to validate") if service == "s3" else denied("SNS:Publish"):
        connect()
    grant = policy(may("sns:Publish", on=arn, Principal={"Service": f"{service}.amazonaws.com"}))
    aws("sns").set_topic_attributes(TopicArn=arn, AttributeName="Policy", AttributeValue=grant)
    connect()


def test_a_subscription_needs_no_policy_but_obeys_a_deny(enforcing, aws):
    (url, arn), (dead_url, dead), source = queue(enforcing), queue(enforcing), topic(enforcing)
    attributes = {"RawMessageDelivery": "true", "RedrivePolicy": json.dumps({"deadLetterTargetArn": dead})}
    aws("sns").subscribe(TopicArn=source, Protocol="sqs", Endpoint=arn, Attributes=attributes)
    note = f"{arn.split(':')[-1]}, but AWS would need a policy that allows sqs:SendMessage for sns.amazonaws.com"
    assert note in cli(enforcing, "doctor")
    others = may_not("sqs:SendMessage", Principal="*", Condition={"ArnNotEquals": {"aws:SourceArn": source}})
    for statement, destination in ((others, url), (may_not("sqs:SendMessage", Principal="*"), dead_url)):
        aws("sqs").set_queue_attributes(QueueUrl=url, Attributes={"Policy": policy(statement)})
        aws("sns").publish(TopicArn=source, Message=destination)
        assert receive_one(aws("sqs"), destination)["Body"] == destination
    receive_none(aws("sqs"), url)
    assert "Remove the explicit Deny" in cli(enforcing, "topics", "show", source.split(":")[-1], "--json")


@pytest.mark.parametrize("service", ["lambda", "firehose"])
def test_a_deny_in_the_role_holds(enforcing, aws, service):
    role = execution_role(aws("iam"), service="events.amazonaws.com")
    if service == "lambda":
        target = function_arn(deploy(aws("lambda"), returning("None"), Role=execution_role(aws("iam"))))
    else:
        bucket = {"RoleARN": role, "BucketARN": "arn:aws:s3:::absent"}
        target = aws(service).create_delivery_stream(DeliveryStreamName=fresh(), S3DestinationConfiguration=bucket)["DeliveryStreamARN"]
    bus, rule = new_bus(aws("events"), target, RoleArn=role)
    names = {"RoleName": role.split("/")[-1], "PolicyName": "deny"}
    aws("iam").put_role_policy(**names, PolicyDocument=policy(may_not(f"{service}:*")))
    put(aws("events"), bus)
    assert "explicitly denies" in errors(enforcing, rule)
    aws("iam").delete_role_policy(**names)
    eventually(lambda: not errors(enforcing, rule))


def test_a_role_that_denies_everything_does_not_block_the_dead_letter(enforcing, aws):
    role, (_, arn), (dead_url, dead) = execution_role(aws("iam"), service="events.amazonaws.com"), queue(enforcing), queue(enforcing)
    aws("iam").put_role_policy(RoleName=role.split("/")[-1], PolicyName="deny", PolicyDocument=policy(may_not("*")))
    put(aws("events"), new_bus(aws("events"), arn, RoleArn=role, DeadLetterConfig={"Arn": dead})[0])
    [letter] = receive_all(aws("sqs"), dead_url, 1, MessageAttributeNames=["All"])
    assert letter["MessageAttributes"]["ERROR_CODE"]["StringValue"] == "NO_PERMISSIONS"


def test_another_accounts_queue_without_a_policy_is_reported_like_a_missing_one(node):
    owner, other = Tenant(node), Tenant(node)
    source, (url, arn) = owner("sns").create_topic(Name="orders")["TopicArn"], new_queue(other)
    owner("sns").add_permission(TopicArn=source, Label="other", AWSAccountId=[other.account], ActionName=["Subscribe"])
    other("sns").subscribe(TopicArn=source, Protocol="sqs", Endpoint=arn)
    owner("sns").publish(TopicArn=source, Message="lost")
    assert f"{arn} does not allow sqs:SendMessage" in (error := errors(node, source, owner.account))
    other("sqs").delete_queue(QueueUrl=url)
    owner("sns").publish(TopicArn=source, Message="lost")
    assert errors(node, source, owner.account) == error


def test_a_function_that_fails_to_start_is_reported_at_its_first_failure(enforcing, aws):
    name, source = deploy(aws("lambda"), returning("None", imports="absent_module"), Role=execution_role(aws("iam"))), topic(enforcing)
    aws("sns").subscribe(TopicArn=source, Protocol="lambda", Endpoint=function_arn(name))
    aws("sns").publish(TopicArn=source, Message="hello")
    eventually(lambda: "its invocations fail" in errors(enforcing, source))
    assert "absent_module" in cli(enforcing, "doctor") and "ImportModuleError" in cli(enforcing, "functions", "list")


def test_the_copies_of_an_event_are_charged_before_it_is_accepted(node):
    tenant = Tenant(node)
    events, (url, arn) = tenant("events"), new_queue(tenant)
    bus, _ = new_bus(events, new_bus(events, arn, 10, 5)[0], 10, 5)
    tenant.limit(stored_bytes=5_000_000)
    assert "stored_bytes quota" in put(events, bus, 100_000)["ErrorMessage"]
    assert "EventId" in put(events, bus)

    def count():
        return int(tenant("sqs").get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]["ApproximateNumberOfMessages"])

    eventually(lambda: count() >= 2500)


def test_a_topic_does_not_multiply_a_delivery_beyond_the_quota(node):
    tenant = Tenant(node)
    source, queues = tenant("sns").create_topic(Name="wide")["TopicArn"], [new_queue(tenant) for _ in range(20)]
    for _, arn in queues:
        tenant("sns").subscribe(TopicArn=source, Protocol="sqs", Endpoint=arn)
    bus, rule = new_bus(tenant("events"), source)
    tenant.limit(stored_bytes=1_000_000)
    assert throttled(tenant("sns").publish, TopicArn=source, Message="x" * 200_000)
    assert "EventId" in put(tenant("events"), bus, 200_000)
    assert "stored_bytes quota" in errors(node, rule, tenant.account)
    tenant.limit(stored_bytes=10_000_000)
    assert all(receive_all(tenant("sqs"), url, 1) for url, _ in queues)


def test_a_delivery_waits_while_another_account_is_full(node):
    sender, owner = Tenant(node), Tenant(node)
    (url, arn), (filler, _) = new_queue(owner, Policy=policy(may("sqs:SendMessage", Principal={"AWS": sender.account}))), new_queue(owner)
    for _ in range(6):
        owner("sqs").send_message(QueueUrl=filler, MessageBody="x" * 250_000)
    owner.limit(stored_bytes=1000)
    eventually(lambda: throttled(owner("sqs").send_message, QueueUrl=filler, MessageBody="x"))
    bus, rule = new_bus(sender("events"), arn)
    put(sender("events"), bus)
    assert "stored_bytes quota" in errors(node, rule, sender.account)
    assert 'source="events",target="sqs",result="quota_exceeded"' in node.text("/metrics")
    owner("sqs").purge_queue(QueueUrl=filler)
    assert receive_all(owner("sqs"), url, 1)


LOOPING = """
import functools, re, boto3
aws = functools.cache(boto3.client)
def handler(event, context):
    depth = max(map(int, re.findall(r"depth-(\\d+)", str(event)))) + 1
    aws("sqs").send_message(QueueUrl="{log}", MessageBody=str(depth))
    text, name, arn = f'{{{{"at": "depth-{{depth}}"}}}}', context.function_name, "{arn}"
    if depth < 20:
        return {step}
"""
STEPS = {
    "queue": 'aws("sqs").send_message(QueueUrl=arn, MessageBody=text)',
    "topic": 'aws("sns").publish(TopicArn=arn, Message=text)',
    "bucket": 'aws("s3").put_object(Bucket=name, Key=f"depth-{depth}", Body=b"")',
    "bus": 'aws("events").put_events(Entries=[dict(EventBusName=arn, Source="test", DetailType="test", Detail=text)])',
    "invoke": 'aws("lambda").invoke(FunctionName=name, InvocationType="Event", Payload=text)["StatusCode"]',
    "destination": "text",
    "schedule": 'aws("scheduler").create_schedule(Name=f"{name}-{depth}", ScheduleExpression="at(2020-01-01T00:00:00)", '
    'FlexibleTimeWindow=dict(Mode="OFF"), Target=dict(Arn=context.invoked_function_arn, RoleArn=arn, Input=text))["ScheduleArn"]',
    "table": 'aws("dynamodb").put_item(TableName=name, Item={"id": {"S": f"depth-{depth}"}})',
    "pipe": 'aws("sqs").send_message(QueueUrl=arn, MessageBody=text)',
}
LOOPS = [*((way, "Terminate") for way in STEPS), ("queue", "Allow"), ("bucket", "Allow"), ("pipe", "Allow")]


@pytest.mark.parametrize(("way", "setting"), [pytest.param(*loop, marks=pytest.mark.slow) if loop[0] in ("schedule", "pipe") else loop for loop in LOOPS])
def test_a_loop_stops_after_16_invocations_unless_it_is_allowed(enforcing, aws, way, setting):
    name, functions, (log, _), (dead_url, dead) = fresh(), aws("lambda"), queue(enforcing), queue(enforcing)
    own, source = function_arn(name), topic(enforcing)
    url, arn = queue(enforcing, VisibilityTimeout="1", RedrivePolicy=json.dumps({"deadLetterTargetArn": dead, "maxReceiveCount": 2}))
    bus, _ = new_bus(aws("events"), own)
    role = execution_role(aws("iam"), "AdministratorAccess")
    passed = f"arn:aws:iam::{ACCOUNT}:role/app"
    code = LOOPING.format(log=log, step=STEPS[way], arn={"queue": url, "pipe": url, "topic": source, "schedule": passed}.get(way, bus))
    deploy(functions, {"app.py": code}, name, Role=role, MemorySize=512, DeadLetterConfig={"TargetArn": dead})
    functions.put_function_recursion_config(FunctionName=name, RecursiveLoop=setting)
    functions.put_function_concurrency(FunctionName=name, ReservedConcurrentExecutions=2)
    if way == "queue":
        aws("sqs").set_queue_attributes(QueueUrl=url, Attributes={"VisibilityTimeout": "30"})
        functions.create_event_source_mapping(FunctionName=name, EventSourceArn=arn)
        aws("sqs").set_queue_attributes(QueueUrl=url, Attributes={"VisibilityTimeout": "1"})
    elif way == "table":
        key = dict(KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}], AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}])
        feed = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
        table = aws("dynamodb").create_table(TableName=name, BillingMode="PAY_PER_REQUEST", StreamSpecification=feed, **key)["TableDescription"]
        failures = {"OnFailure": {"Destination": dead}}
        functions.create_event_source_mapping(
            FunctionName=name, EventSourceArn=table["LatestStreamArn"], StartingPosition="TRIM_HORIZON", DestinationConfig=failures
        )
    elif way == "pipe":
        target = {"LambdaFunctionParameters": {"InvocationType": "FIRE_AND_FORGET"}}
        aws("pipes").create_pipe(Name=name, RoleArn=passed, Source=arn, Target=own, TargetParameters=target)
    elif way == "topic":
        aws("sns").subscribe(TopicArn=source, Protocol="lambda", Endpoint=own)
    elif way == "bucket":
        aws("s3").create_bucket(Bucket=name)
        functions.add_permission(FunctionName=name, StatementId="s3", Action="lambda:InvokeFunction", Principal="s3.amazonaws.com")
        rules = {"LambdaFunctionConfigurations": [{"LambdaFunctionArn": own, "Events": ["s3:ObjectCreated:*"]}]}
        aws("s3").put_bucket_notification_configuration(Bucket=name, NotificationConfiguration=rules)
    elif way == "destination":
        functions.put_function_event_invoke_config(FunctionName=name, DestinationConfig={"OnSuccess": {"Destination": bus}})

    functions.invoke(FunctionName=name, InvocationType="Event", Payload='"depth-0"')
    count = 20 if setting == "Allow" else 16
    assert sorted(int(message["Body"]) for message in receive_all(aws("sqs"), log, count)) == list(range(1, count + 1))
    if setting == "Terminate":
        assert ("RecursiveInvocationDetected" if way == "table" else "depth-16") in receive_all(aws("sqs"), dead_url, 1)[0]["Body"]
        assert any(name in line and "recursive loop" in line for line in cli(enforcing, "doctor").splitlines())
    receive_none(aws("sqs"), log)
    functions.delete_function(FunctionName=name)


def test_a_synchronous_loop_gets_an_error(enforcing, aws):
    name = deploy(aws("lambda"), {"app.js": "exports.handler = async () => process.env._X_AMZN_TRACE_ID"}, Runtime="nodejs20.x", Role=execution_role(aws("iam")))
    functions, trace = client(enforcing, "lambda"), ""
    functions.meta.events.register("before-call.*.*", lambda params, **_: params["headers"].update({"X-Amzn-Trace-Id": trace}))
    for _ in range(16):
        trace = invoke(functions, name)
    with refused("RecursiveInvocationException", "PutFunctionRecursionConfig"):
        invoke(functions, name)


def test_a_failure_destination_cannot_circulate_an_event_forever(enforcing, aws):
    functions = aws("lambda")
    name = deploy(functions, returning("None"))
    functions.put_function_concurrency(FunctionName=name, ReservedConcurrentExecutions=0)
    bus, _ = new_bus(aws("events"), function_arn(name))
    functions.put_function_event_invoke_config(FunctionName=name, DestinationConfig={"OnFailure": {"Destination": bus}})
    functions.invoke(FunctionName=name, InvocationType="Event")
    eventually(lambda: f'{name}",reason="rejected"}} 1' in enforcing.text("/metrics"))
