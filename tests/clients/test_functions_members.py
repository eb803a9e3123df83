"""Members of Lambda's responses, events and metrics match AWS's."""

import base64
import json
import time
import urllib.request
from datetime import datetime

import pytest
from support.aws import arn_of, client, eventually, refused
from support.functions import package

KEY = "arn:aws:kms:us-east-1:000000000000:key/1"


def wait_for_metric(endpoint, function, name):
    cloudwatch, now = client("cloudwatch", endpoint, "any"), time.time()
    query = {"Namespace": "AWS/Lambda", "Dimensions": [{"Name": "FunctionName", "Value": function}], "Period": 60}
    query |= {"MetricName": name, "StartTime": now - 300, "EndTime": now + 300, "Statistics": ["Maximum"]}

    def maximum():
        return max((point["Maximum"] for point in cloudwatch.get_metric_statistics(**query)["Datapoints"]), default=0)

    return eventually(maximum, timeout_s=100, every_s=0.5)


def test_get_returns_what_create_took(functions, make_function, sqs, queue):
    publishers = {"SigningProfileVersionArns": ["arn:aws:signer:us-east-1:000000000000:/signing-profiles/a"]}
    signing = functions.create_code_signing_config(AllowedPublishers=publishers)["CodeSigningConfig"]
    settings = {"TenancyConfig": {"TenantIsolationMode": "PER_TENANT"}, "DurableConfig": {"ExecutionTimeout": 5}}
    code = {"ZipFile": package(), "SourceKMSKeyArn": KEY}
    arn = signing["CodeSigningConfigArn"]
    name = make_function(Code=code, CodeSigningConfigArn=arn, **settings)["FunctionName"]
    assert functions.get_function_code_signing_config(FunctionName=name)["CodeSigningConfigArn"] == arn
    function = functions.get_function(FunctionName=name)
    assert settings.items() <= function["Configuration"].items()
    assert function["Code"]["SourceKMSKeyArn"] == KEY

    settings = {
        "KMSKeyArn": KEY,
        "MetricsConfig": {"Metrics": ["EventCount"]},
        "ProvisionedPollerConfig": {"MinimumPollers": 2},
    }
    source = arn_of(sqs, queue)
    uuid = functions.create_event_source_mapping(FunctionName=name, EventSourceArn=source, **settings)["UUID"]
    assert settings.items() <= functions.get_event_source_mapping(UUID=uuid).items()
    cleared = {"KMSKeyArn": "", "MetricsConfig": {"Metrics": []}, "ProvisionedPollerConfig": {}}
    assert not settings.keys() & functions.update_event_source_mapping(UUID=uuid, **cleared).keys()


@pytest.fixture
def app(run_function):
    running = run_function(Timeout=20)
    running.wait_registered()
    return running


def test_the_function_receives_the_callers_request_id(functions, app):
    for count, kind in enumerate(("Event", "RequestResponse"), 1):
        response = functions.invoke(FunctionName=app.name, InvocationType=kind)
        assert app.wait_seen(count)[-1]["context"]["aws_request_id"] == response["ResponseMetadata"]["RequestId"]


def test_a_client_context_is_delivered_or_rejected(functions, app):
    context = json.dumps({"custom": {"a": "b\nc"}}, indent=2).encode()
    functions.invoke(FunctionName=app.name, ClientContext=base64.b64encode(context).decode())
    assert app.seen()[0]["client_context"] == {"a": "b\nc"}
    with refused("InvalidRequestContentException", "Client context"):
        functions.invoke(FunctionName=app.name, ClientContext="{}")


def test_a_url_event_has_the_request_id_time_and_address(functions, app):
    url = functions.create_function_url_config(FunctionName=app.name, AuthType="NONE")["FunctionUrl"]
    with urllib.request.urlopen(url, timeout=60) as response:
        event = json.load(response)
    context = event["requestContext"]
    assert response.headers["x-amzn-RequestId"] == context["requestId"]
    assert datetime.strptime(context["time"], "%d/%b/%Y:%H:%M:%S %z").timestamp() == context["timeEpoch"] // 1000
    assert event["headers"]["x-forwarded-for"] == context["http"]["sourceIp"]


@pytest.mark.slow
def test_concurrent_executions_are_reported(endpoint, functions, app):
    for _ in range(3):
        functions.invoke(FunctionName=app.name)
    assert wait_for_metric(endpoint, app.name, "ConcurrentExecutions") == 1
