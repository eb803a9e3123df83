"""The SAM CLI deploys an application, and Levada's transform agrees with AWS's translator."""

import json
import shutil
from pathlib import Path

import pytest
from generator import STAGE, generate
from samtranslator.parser.parser import Parser
from samtranslator.translator.translator import Translator
from samtranslator.yaml_helper import yaml_parse
from support.aws import receive_all
from support.deployment_tools import hosting_node, run_documented
from support.functions import package
from support.keys import client

HERE = Path(__file__).parent


@pytest.fixture(params=["open", "enforce"])
def node(request):
    with hosting_node(request.param) as node:
        yield node


def test_create_update_and_delete(node, tmp_path):
    sqs = client(node, "sqs")

    def invoice():
        order = {"EventBusName": "shop", "Source": "web", "DetailType": "Order placed", "Detail": '{"total": 25}'}
        client(node, "events").put_events(Entries=[order])
        url = client(node, "ssm").get_parameter(Name="/shop/invoices")["Parameter"]["Value"]
        return [message["Body"] for message in receive_all(sqs, url, 1, timeout_s=120)]

    app = shutil.copytree(HERE, tmp_path / "app")
    run_documented("sam deploy", node, app)
    assert invoice() == ["25 EUR"]
    code = app / "billing/billing.py"
    code.write_text(code.read_text().replace("EUR", "CHF"))
    run_documented("sam deploy", node, app)
    assert invoice() == ["25 CHF"]
    run_documented("sam delete", node, app)
    assert not sqs.list_queues().get("QueueUrls")
    assert client(node, "lambda").list_functions()["Functions"] == []
    assert client(node, "events").list_event_buses(NamePrefix="shop")["EventBuses"] == []


def comparable(resource):
    """Omits the parts that Levada writes in another, equivalent form."""
    properties = {name: value for name, value in resource.get("Properties", {}).items() if name != "PolicyDocument"}
    if resource["Type"] == "AWS::IAM::Role":
        properties |= {"ManagedPolicyArns": sorted(properties["ManagedPolicyArns"]), "Policies": None}
    if resource["Type"] == "AWS::Lambda::EventSourceMapping":
        properties = {"BatchSize": 10, "Enabled": True} | properties
    if properties.get("Code", {}).get("S3Key") == STAGE:
        properties["Code"]["S3Key"] = "live"
    if properties.get("Principal") == "logs.amazonaws.com":
        del properties["SourceArn"]
    return resource["Type"], resource.get("Condition"), resource.get("DeletionPolicy"), properties


def test_the_transform_agrees_with_the_translator(node, monkeypatch):
    text = (HERE / "features.yaml").read_text()
    s3, stacks = client(node, "s3"), client(node, "cloudformation")
    s3.create_bucket(Bucket="sam-features")
    s3.put_object(Bucket="sam-features", Key="code.zip", Body=package())
    stacks.create_stack(
        StackName="features", TemplateBody=text, Capabilities=["CAPABILITY_IAM", "CAPABILITY_AUTO_EXPAND"]
    )
    monkeypatch.setenv("AWS_DEFAULT_REGION", "us-east-1")
    expected = Translator({}, Parser()).translate(yaml_parse(text), {})
    actual = stacks.get_template(StackName="features", TemplateStage="Processed")["TemplateBody"]
    assert_same_resources(actual, expected)
    try:
        stacks.get_waiter("stack_create_complete").wait(StackName="features", WaiterConfig={"Delay": 1})
    finally:
        print(
            {
                event.get("ResourceStatusReason")
                for event in stacks.describe_stack_events(StackName="features")["StackEvents"]
            }
        )
    stacks.delete_stack(StackName="features")
    stacks.get_waiter("stack_delete_complete").wait(StackName="features", WaiterConfig={"Delay": 1})


def test_generated_templates_agree_with_the_translator(monkeypatch, subtests):
    monkeypatch.setenv("AWS_DEFAULT_REGION", "us-east-1")
    with hosting_node("open") as node:
        stacks = client(node, "cloudformation")
        for seed in range(200):
            with subtests.test(seed=seed):
                text, names = json.dumps(generate(seed)), {"StackName": f"seed{seed}", "ChangeSetName": "first"}
                stacks.create_change_set(**names, ChangeSetType="CREATE", TemplateBody=text, Capabilities=["CAPABILITY_IAM"])
                actual = stacks.get_template(**names, TemplateStage="Processed")["TemplateBody"]
                assert_same_resources(actual, Translator({}, Parser()).translate(json.loads(text), {}))


def assert_same_resources(actual, expected):
    expected, actual = json.loads(json.dumps([expected, actual]), object_hook=split_attribute)
    assert actual["Resources"].keys() == expected["Resources"].keys()
    for name, resource in expected["Resources"].items():
        assert comparable(actual["Resources"][name]) == comparable(resource), name
    assert actual.get("Outputs") == expected.get("Outputs")


def split_attribute(fields):
    path = fields.get("Fn::GetAtt")
    return {"Fn::GetAtt": path.split(".", 1)} if isinstance(path, str) else fields
