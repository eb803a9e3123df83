"""What AWS Lambda answers, situation by situation: a request, and what comes back, to the letter where it was recorded.

`REFUSED` is one request each. `OTHERWISE` are those that are taken on purpose, with the reason and with what AWS says of them.
Words in braces stand for things of the test: {function} is there, {none} is not. test_aws_lambda_documents.py has what is
answered otherwise.
"""

import json
import uuid

import pytest
from botocore.exceptions import ClientError
from support.aws import arn_of, sqs_client
from support.functions import lambda_client, package, wanted
from support.kinesis import kinesis_client, wait_active

ACCOUNT, OTHER = "000000000000", "222222222222"
HERE = f"arn:aws:lambda:us-east-1:{ACCOUNT}"
VALIDATION, PARAMETER = "ValidationException", "InvalidParameterValueException"
MISSING, CONFLICT = "ResourceNotFoundException", "ResourceConflictException"
ID = "01234567-89ab-cdef-0123-456789abcdef"

# AWS's words for what members must be.
REGIONS = r"((eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\d{1}:)?(\d{12}:)?(function:)?"
NEW_NAME = rf"(arn:(aws[a-zA-Z-]*)?:lambda:)?{REGIONS}([a-zA-Z0-9-_]+)(:(\$LATEST|[a-zA-Z0-9-_]+))?"
NAME = rf"(arn:(aws[a-zA-Z-]*)?:lambda:)?{REGIONS}([a-zA-Z0-9-_\.]+)(:(\$LATEST(\.PUBLISHED)?|[a-zA-Z0-9-_]+))?"
TAGGED = (
    r"arn:(aws[a-zA-Z-]*):lambda:(eusc-)?[a-z]{2}((-gov)|(-iso([a-z]?)))?-[a-z]+-\d{1}:\d{12}:"
    r"(function:[a-zA-Z0-9-_]+(:(\$LATEST|[a-zA-Z0-9-_]+))?|layer:([a-zA-Z0-9-_]+)|code-signing-config:csc-[a-z0-9]{17}"
    r"|event-source-mapping:[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}"
    r"|capacity-provider:[a-zA-Z0-9-_]+)"
)


def violation(value, path, constraint):
    """How a violation of the model is worded."""
    value = "null" if value is None else f"'{value}'"
    return (
        f"1 validation error detected: Value {value} at '{path}' failed to satisfy constraint: Member must {constraint}"
    )


def both(first, second):
    """Two violations in one answer."""
    return f"2 validation errors{first.removeprefix('1 validation error')}; {second.split(': ', 1)[1]}"


def like(pattern):
    return f"satisfy regular expression pattern: {pattern}"


def one_of(*names):
    return f"satisfy enum value set: [{', '.join(names)}]"


def at_most(count, what="length"):
    return f"have {what} less than or equal to {count}"


def new(name="{new}", **settings):
    """A request that would make a function."""
    return wanted(name, **settings)


def mapped(**settings):
    """A request that would give {function} the messages of {queue_arn}."""
    return {"FunctionName": "{function}", "EventSourceArn": "{queue_arn}", **settings}


def streamed(**settings):
    """A request that would give {function} the records of {stream_arn}."""
    return mapped(**{"EventSourceArn": "{stream_arn}", "StartingPosition": "LATEST", **settings})


UNQUALIFIED = (
    "This operation is permitted on Lambda functions only. Aliases and versions do not support this operation."
    " Please specify either a function name or an unqualified function ARN."
)
MISMATCH = "The derived qualifier from the function name does not match the specified qualifier."
NO_ALIAS_TAGS = "Tags on function aliases and versions are not supported. Please specify a function ARN."
REVISION = (
    "The Revision Id provided does not match the latest Revision Id."
    " Call the GetFunction/GetAlias API to retrieve the latest Revision Id"
)
NO_MAPPING = "The resource you requested does not exist."
RESERVED = (
    "Specified ReservedConcurrentExecutions for function decreases account's UnreservedConcurrentExecution below its"
    " minimum value of [100]."
)
LONG = {"A": "1", "B": "x" * 4096}
TAGS = {f"key{n}": "value" for n in range(51)}

REFUSED = [
    # boto3's method, request, status, code, message
    # Names.
    ("create_function", new("*"), 400, VALIDATION, violation("*", "functionName", like(NEW_NAME))),
    ("create_function", new("f:1:2"), 400, VALIDATION, violation("f:1:2", "functionName", like(NEW_NAME))),
    ("create_function", new("f:" + "a" * 139), 400, VALIDATION, violation("f:" + "a" * 139, "functionName", at_most(140))),
    ("create_function", new("a" * 65), 400, PARAMETER, violation("a" * 65, "functionName", at_most(64))),
    ("create_function", new(f"arn:aws:lambda:eu-west-1:{ACCOUNT}:function:f"), 404, MISSING,
     "Functions from 'eu-west-1' are not reachable in this region ('us-east-1')"),
    ("get_function", {"FunctionName": "f!"}, 400, VALIDATION, violation("f!", "functionName", like(NAME))),
    ("invoke", {"FunctionName": "arn:aws:sqs:us-east-1:1:f"}, 400, VALIDATION,
     violation("arn:aws:sqs:us-east-1:1:f", "functionName", like(NAME))),
    ("delete_function", {"FunctionName": "arn:aws:lambda:us-east-1::function:f"}, 400, VALIDATION,
     violation("arn:aws:lambda:us-east-1::function:f", "functionName", like(NAME))),
    ("get_function", {"FunctionName": "a" * 65}, 404, MISSING, f"Function not found: {HERE}:function:{'a' * 65}"),
    ("get_function", {"FunctionName": f"arn:aws:lambda:eu-west-1:{ACCOUNT}:function:f"}, 404, MISSING,
     "Functions from 'eu-west-1' are not reachable in this region ('us-east-1')"),
    ("get_function", {"FunctionName": f"arn:aws:lambda:us-east-1:{OTHER}:function:f"}, 403, "AccessDeniedException", None),
    ("get_function", {"FunctionName": "{function}", "Qualifier": "q!"}, 400, VALIDATION,
     violation("q!", "qualifier", like(r"\$(LATEST(\.PUBLISHED)?)|[a-zA-Z0-9-_$]+"))),
    ("get_function", {"FunctionName": "{function}", "Qualifier": "q" * 129}, 400, VALIDATION,
     violation("q" * 129, "qualifier", at_most(128))),
    ("get_function", {"FunctionName": "{arn}:$LATEST", "Qualifier": "1"}, 400, PARAMETER, MISMATCH),
    ("get_function_configuration", {"FunctionName": "{arn}:$LATEST", "Qualifier": "1"}, 400, PARAMETER, MISMATCH),
    ("delete_function", {"FunctionName": "{arn}:$LATEST", "Qualifier": "1"}, 400, PARAMETER, MISMATCH),
    ("get_function", {"FunctionName": "f!", "Qualifier": "q" * 129}, 400, VALIDATION,
     both(violation("q" * 129, "qualifier", at_most(128)), violation("f!", "functionName", like(NAME)))),
    ("create_function", new("f!" * 71), 400, VALIDATION,
     both(violation("f!" * 71, "functionName", at_most(140)), violation("f!" * 71, "functionName", like(NEW_NAME)))),
    # Functions that are not there. Some name the version that was not asked for, too.
    ("get_function", {"FunctionName": "{none}"}, 404, MISSING, "Function not found: {none_arn}"),
    ("get_function_configuration", {"FunctionName": "{none_arn}"}, 404, MISSING, "Function not found: {none_arn}"),
    ("get_function", {"FunctionName": "{function}", "Qualifier": "1221"}, 404, MISSING, "Function not found: {arn}:1221"),
    ("get_function", {"FunctionName": "{none}", "Qualifier": "$LATEST"}, 404, MISSING,
     "Function not found: {none_arn}:$LATEST"),
    ("delete_function", {"FunctionName": "{none}"}, 404, MISSING, "Function not found: {none_arn}"),
    ("delete_function", {"FunctionName": "{none}", "Qualifier": "1221"}, 404, MISSING, "Function not found: {none_arn}"),
    ("delete_function", {"FunctionName": "{none}", "Qualifier": "$LATEST"}, 400, PARAMETER,
     "$LATEST version cannot be deleted without deleting the function."),
    ("invoke", {"FunctionName": "{none}"}, 404, MISSING, "Function not found: {none_arn}:$LATEST"),
    ("list_tags", {"Resource": "{none_arn}"}, 404, MISSING, "Function not found: {none_arn}"),
    ("put_function_concurrency", {"FunctionName": "{none}", "ReservedConcurrentExecutions": 1}, 404, MISSING,
     "Function not found: {none_arn}:$LATEST"),
    ("put_function_concurrency", {"FunctionName": "{none}", "ReservedConcurrentExecutions": 99_999}, 404, MISSING,
     "Function not found: {none_arn}:$LATEST"),
    ("get_function_event_invoke_config", {"FunctionName": "{function}"}, 404, MISSING,
     "The function {arn}:$LATEST doesn't have an EventInvokeConfig"),
    ("get_function_event_invoke_config", {"FunctionName": "{function}", "Qualifier": "1221"}, 404, MISSING,
     "The function {arn}:1221 doesn't have an EventInvokeConfig"),
    ("list_functions", {"FunctionVersion": "latest"}, 400, VALIDATION, violation("latest", "functionVersion", one_of("ALL"))),
    # Settings of functions.
    ("create_function", new(Role="r1"), 400, VALIDATION,
     violation("r1", "role", like(r"arn:(aws[a-zA-Z-]*)?:iam::\d{12}:role/?[a-zA-Z_0-9+=,.@\-_/]+"))),
    ("update_function_configuration", {"FunctionName": "{function}", "Role": "r1"}, 400, VALIDATION,
     violation("r1", "role", like(r"arn:(aws[a-zA-Z-]*)?:iam::\d{12}:role/?[a-zA-Z_0-9+=,.@\-_/]+"))),
    ("create_function", new(Code={"ZipFile": b"no package"}), 400, PARAMETER,
     "Could not unzip uploaded file. Please check your file, then try to upload again."),
    ("update_function_code", {"FunctionName": "{function}", "S3Bucket": "no-bucket", "S3Key": "code.zip"}, 400, PARAMETER,
     "Error occurred while GetObject. S3 Error Code: NoSuchBucket. S3 Error Message: The specified bucket does not exist"),
    ("create_function", new(Architectures=["x86_64", "arm64"]), 400, VALIDATION,
     violation("[x86_64, arm64]", "architectures", at_most(1))),
    ("create_function", new(Architectures=["X86_64"]), 400, VALIDATION, violation("[X86_64]", "architectures",
     f"satisfy constraint: [Member must {one_of('x86_64', 'arm64')}, Member must not be null]")),
    ("create_function", new(SnapStart={"ApplyOn": "Always"}), 400, VALIDATION,
     violation("Always", "snapStart.applyOn", one_of("PublishedVersions", "None"))),
    ("create_function", new(VpcConfig={"SubnetIds": ["s-1"], "SecurityGroupIds": ["sg-1"]}), 400, VALIDATION,
     violation("[s-1]", "vpcConfig.subnetIds", "satisfy constraint: [Member must have length less than or equal to 1024,"
     f" Member must have length greater than or equal to 0, Member must {like('subnet-[0-9a-z]*')}]")),
    ("create_function", new(Layers=[f"{HERE}:layer:l{n}:1" for n in range(6)]), 400, PARAMETER,
     "Cannot reference more than 5 layers."),
    # AWS quotes the variables here. They are left out, because errors go to the audit log.
    ("create_function", new(Environment={"Variables": LONG}), 400, PARAMETER,
     "Lambda was unable to configure your environment variables because the environment variables you have provided"
     f" exceeded the 4KB limit. Measured size: {len(json.dumps(LONG, separators=(',', ':')))} bytes"),
    ("create_function", new(Tags=TAGS), 400, PARAMETER, "Number of tags exceeds resource tag limit."),
    ("update_function_configuration", {"FunctionName": "{function}", "RevisionId": ID}, 412,
     "PreconditionFailedException", REVISION),
    ("update_function_code", {"FunctionName": "{function}", "RevisionId": ID, "ZipFile": package()}, 412,
     "PreconditionFailedException", REVISION),
    ("update_function_code", {"FunctionName": "{function}", "ImageUri": "app:latest"}, 400, PARAMETER,
     "Please don't provide ImageUri when updating a function with packageType Zip."),
    ("put_function_concurrency", {"FunctionName": "{arn}:$LATEST", "ReservedConcurrentExecutions": 1}, 400, PARAMETER,
     UNQUALIFIED),
    ("put_function_concurrency", {"FunctionName": "{function}", "ReservedConcurrentExecutions": 901}, 400, PARAMETER,
     RESERVED),
    # Tags.
    ("tag_resource", {"Resource": "{arn}", "Tags": {}}, 400, PARAMETER,
     "An error occurred and the request cannot be processed."),
    ("tag_resource", {"Resource": "{arn}", "Tags": TAGS}, 400, PARAMETER, "Number of tags exceeds resource tag limit."),
    ("tag_resource", {"Resource": "{arn}:$LATEST", "Tags": {"a": "b"}}, 400, PARAMETER, NO_ALIAS_TAGS),
    ("tag_resource", {"Resource": "arn:aws:something", "Tags": {"a": "b"}}, 400, VALIDATION,
     violation("arn:aws:something", "resource", like(TAGGED))),
    ("untag_resource", {"Resource": "{arn}", "TagKeys": []}, 400, VALIDATION, violation(None, "tagKeys", "not be null")),
    ("list_tags", {"Resource": f"{HERE}:event-source-mapping:{ID}"}, 404, MISSING,
     f"Event source mapping not found: {HERE}:event-source-mapping:{ID}"),
    ("list_tags", {"Resource": f"{HERE}:event-source-mapping:{ID}:alias"}, 400, VALIDATION,
     violation(f"{HERE}:event-source-mapping:{ID}:alias", "resource", like(TAGGED))),
    ("list_tags", {"Resource": f"{HERE}:capacity-provider:none"}, 404, MISSING,
     f"Capacity provider not found: {HERE}:capacity-provider:none"),
    # Event source mappings.
    ("get_event_source_mapping", {"UUID": ID}, 404, MISSING, NO_MAPPING),
    ("update_event_source_mapping", {"UUID": ID, "BatchSize": 1}, 404, MISSING, NO_MAPPING),
    ("delete_event_source_mapping", {"UUID": ID}, 404, MISSING, NO_MAPPING),
    ("create_event_source_mapping", {"FunctionName": "{none}"}, 400, PARAMETER, "Unrecognized event source."),
    ("create_event_source_mapping", mapped(FunctionName="{none}"), 400, PARAMETER, "Function does not exist"),
    ("create_event_source_mapping", mapped(EventSourceArn="{queue_arn}-none"), 400, PARAMETER,
     "Error occurred while ReceiveMessage. SQS Error Code: AWS.SimpleQueueService.NonExistentQueue."
     " SQS Error Message: The specified queue does not exist."),
    ("create_event_source_mapping", streamed(EventSourceArn="{stream_arn}-none"), 400, PARAMETER,
     "Stream not found: {stream_arn}-none"),
    ("create_event_source_mapping", mapped(DestinationConfig={"OnFailure": {"Destination": "{queue_arn}"}}), 400,
     PARAMETER, "Unsupported DestinationConfig parameter for given event source mapping type."),
    ("create_event_source_mapping", streamed(StartingPosition=None), 400, PARAMETER,
     violation(None, "startingPosition", "not be null.")),
    ("create_event_source_mapping", streamed(StartingPosition="OLDEST"), 400, VALIDATION,
     violation("OLDEST", "startingPosition", one_of("LATEST", "AT_TIMESTAMP", "TRIM_HORIZON"))),
]  # fmt: skip

RUNTIMES = (
    "[nodejs20.x, python3.14, provided.al2023, python3.12, python3.13, nodejs24.x, nodejs22.x, java25, python3.10, python3.11,"
    " java21, ruby3.3, ruby3.4, ruby3.2, python3.8, python3.9, java17, nodejs16.x, dotnet10, dotnet8, java11, dotnet6,"
    " nodejs18.x, provided.al2, java8.al2] or be a valid ARN"
)
OTHERWISE = [
    # why, boto3's method, request, what AWS says
    ("A function runs by its own command, so any runtime will do, AWS's next one too.",
     "create_function", new("{new}", Runtime="PYTHON3.9"),
     f"Value PYTHON3.9 at 'runtime' failed to satisfy constraint: Member must satisfy enum value set: {RUNTIMES}"),
    ("A function takes the network of the machine that it runs on.",
     "create_function", new("{new}", VpcConfig={"SubnetIds": ["subnet-1"], "SecurityGroupIds": ["sg-1"]}),
     "Error occurred while DescribeSubnets. EC2 Error Code: InvalidSubnetID.NotFound."
     " EC2 Error Message: The subnet ID 'subnet-1' does not exist"),
    ("Nothing is prepared, so a function can be changed again at once.",
     "update_function_code", {"FunctionName": "{function}", "ZipFile": package("another")},
     "The operation cannot be performed at this time. An update is in progress for resource: {arn}"),
]  # fmt: skip


def filled(value, things):
    """The value with the test's things in the place of the words in braces."""
    if isinstance(value, str):
        for word, thing in things.items():
            value = value.replace(f"{{{word}}}", thing)
        return value
    if isinstance(value, dict):
        return {key: filled(one, things) for key, one in value.items() if one is not None}
    return [filled(one, things) for one in value] if isinstance(value, list) else value


@pytest.fixture(scope="module")
def unheld(broker):
    """A client that sends whatever it is told."""
    return lambda_client(broker.endpoints[0], parameter_validation=False)


@pytest.fixture(scope="module")
def things(broker, unheld):
    """What the words in braces stand for."""
    sqs, kinesis = sqs_client(broker.endpoints[0]), kinesis_client(broker.endpoints[0])
    mark = uuid.uuid4().hex[:8]
    function, none, stream = f"a-{mark}", f"b-{mark}", f"s-{mark}"
    arn = unheld.create_function(**wanted(function))["FunctionArn"]
    url = sqs.create_queue(QueueName=f"q-{mark}")["QueueUrl"]
    kinesis.create_stream(StreamName=stream, ShardCount=1)
    yield {
        "function": function,
        "arn": arn,
        "none": none,
        "none_arn": arn.replace(function, none),
        "queue_arn": arn_of(sqs, url),
        "stream_arn": wait_active(kinesis, stream)["StreamARN"],
    }
    unheld.delete_function(FunctionName=function)
    sqs.delete_queue(QueueUrl=url)
    kinesis.delete_stream(StreamName=stream)


@pytest.mark.parametrize(
    ("method", "request_", "status", "code", "message"), REFUSED, ids=[f"{n}-{row[0]}" for n, row in enumerate(REFUSED)]
)
def test_what_is_refused(unheld, things, method, request_, status, code, message):
    things = {**things, "new": f"n-{uuid.uuid4().hex}"}
    with pytest.raises(ClientError) as caught:
        getattr(unheld, method)(**filled(request_, things))
    answer = caught.value.response
    said = answer["Error"].get("Message") or None
    assert (answer["ResponseMetadata"]["HTTPStatusCode"], answer["Error"]["Code"], said) == (
        status,
        code,
        filled(message, things),
    )
    # What its front says does not tell whose fault it is, and neither does one of its limits.
    assert answer.get("Type") == (None if code in (VALIDATION, "AccessDeniedException") or said == RESERVED else "User")


@pytest.mark.parametrize(("why", "method", "request_", "message"), OTHERWISE, ids=[row[0] for row in OTHERWISE])
def test_what_aws_would_refuse(unheld, things, why, method, request_, message):
    answer = getattr(unheld, method)(**filled(request_, {**things, "new": f"n-{uuid.uuid4().hex}"}))
    assert answer["ResponseMetadata"]["HTTPStatusCode"] < 300, (why, message)
    if method == "create_function":
        unheld.delete_function(FunctionName=answer["FunctionName"])
