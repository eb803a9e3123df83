"""YAML 1.1, AWS::LanguageExtensions, and the notices of `levada stacks check`."""

import json

import pytest
from support.aws import attributes
from support.boto import client
from support.guarded import fresh
from support.hosted import returning, zipped
from support.operate import levada
from support.stacks import deploy, outputs, physical_ids, resource, template

SCALARS = """
Parameters:
  Flag: {Type: String, Default: yes}
  Secret: {Type: String, Default: hunter2, NoEcho: yes}
Mappings: {Names: {yes: {3.10: found}}}
Conditions: {IsOn: !Equals [!Ref Flag, true]}
Resources:
  Rule: {Type: 'AWS::Events::Rule', Properties: {EventPattern: {detail: {price: [9.90]}}}}
Outputs:
  Branch: {Value: !If [IsOn, first, second]}
  Name: {Value: !FindInMap [Names, !Ref Flag, 3.10]}
  Account: {Value: 000000000000}
"""
LOOPS = """
Transform: AWS::LanguageExtensions
Parameters:
  Teams: {Type: CommaDelimitedList, Default: 'a-1, b'}
Conditions:
  Fn::ForEach::Teams: [Team, !Ref Teams, {'Has&{Team}': !Not [!Equals [!Ref Team, b]]}]
Resources:
  Fn::ForEach::Teams:
    - Team
    - !Ref Teams
    - Fn::ForEach::Delays:
        - Delay
        - [1, 2]
        - Q&{Team}D${Delay}:
            Type: AWS::SQS::Queue
            Condition: !Sub Has&{Team}
            Properties:
              QueueName: !Sub ${AWS::StackName}-${Team}-${Delay}
              Fn::ForEach::Names: [Name, [DelaySeconds, VisibilityTimeout], {'${Name}': !Ref Delay}]
Outputs:
  Fn::ForEach::Urls: [Delay, [2], {'Url${Delay}': {Value: {Ref: !Sub 'Qa1D${Delay}'}}}]
"""
SAM = """
Transform: [AWS::LanguageExtensions, AWS::Serverless-2016-10-31]
Parameters:
  Stage: {Type: String}
  Secret: {Type: String, NoEcho: true}
Conditions: {Always: !Equals [a, a]}
Globals: {Function: {Environment: {Variables: {SHARED: global}}}}
Resources:
  Function:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: python3.13
      Handler: app.handler
      CodeUri: !Sub s3://${AWS::StackName}/code.zip
      Role: !If [Always, !Ref 'AWS::NoValue', 'arn:aws:iam::000000000000:role/other']
      DeadLetterQueue: !If [Always, !Ref 'AWS::NoValue', {Type: SQS, TargetArn: unused}]
      AutoPublishAlias: live
      Environment: {Variables: !If [Always, {STAGE: !Ref Stage, SECRET: !Sub '${Secret}'}, {}]}
      Events:
        Daily: {Type: Schedule, Properties: {Schedule: 'cron(0, 8, ?, *, MON-FRI, *)', Enabled: !If [Always, false, true]}}
"""


@pytest.fixture
def endpoint(own_endpoint):
    return own_endpoint


@pytest.fixture
def stacks(endpoint):
    return client("cloudformation", endpoint)


def parameters(**values):
    return {"Parameters": [{"ParameterKey": key, "ParameterValue": value} for key, value in values.items()]}


def test_scalars_have_the_types_of_yaml_1_1(stacks, endpoint):
    stack = deploy(stacks, fresh(), SCALARS.replace("[9.90]", "[9.90, {numeric: ['<', 1.00]}]"))
    assert outputs(stack) == {"Branch": "first", "Name": "found", "Account": "000000000000"}
    assert "hunter2" not in str(stack)
    rule = client("events", endpoint).describe_rule(Name=physical_ids(stacks, stack["StackId"])["Rule"])
    assert json.loads(rule["EventPattern"]) == {"detail": {"price": [9.9, {"numeric": ["<", 1]}]}}


@pytest.mark.parametrize("released_binary", ["08eb3476"], indirect=True)
def test_a_stack_of_an_earlier_release_retains_its_meaning(released_node):
    before = deploy(client("cloudformation", released_node.endpoint), "old", SCALARS)
    released_node.upgrade()
    after = deploy(client("cloudformation", released_node.endpoint), "old", SCALARS + "  New: {Value: on}")
    assert outputs(after) == outputs(before) | {"Branch": "second", "New": "on"}
    assert "earlier release" in after["StackStatusReason"] and "hunter2" not in str(after)


def test_loops_generate_conditions_resources_properties_and_outputs(stacks, sqs):
    assert stacks.get_template_summary(TemplateBody=LOOPS)["Parameters"][0]["ParameterKey"] == "Teams"
    name = fresh()
    url = outputs(deploy(stacks, name, LOOPS))["Url2"]
    assert url.endswith(f"{name}-a-1-2") and attributes(sqs, url)["VisibilityTimeout"] == "2"
    assert set(physical_ids(stacks, name)) == {"Qa1D1", "Qa1D2"}
    deploy(stacks, name, LOOPS, **parameters(Teams="a-1,c"))
    assert set(physical_ids(stacks, name)) == {"Qa1D1", "Qa1D2", "QcD1", "QcD2"}


def test_sam_sees_resolved_values(stacks, endpoint, functions):
    name, s3 = fresh(), client("s3", endpoint)
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="code.zip", Body=zipped(returning("1")))
    for stage in ("blue", "green"):
        deploy(stacks, name, SAM, **parameters(Stage=stage, Secret="hunter2"))
        ids = physical_ids(stacks, name)
        live = functions.get_function_configuration(FunctionName=ids["Function"], Qualifier="live")
        assert live["Environment"]["Variables"] == {"SHARED": "global", "STAGE": stage, "SECRET": "hunter2"}
    assert live["Role"].endswith(ids["FunctionRole"])
    assert client("events", endpoint).describe_rule(Name=ids["FunctionDaily"])["State"] == "DISABLED"
    assert "hunter2" not in str(stacks.get_template(StackName=name, TemplateStage="Processed"))


def test_a_new_key_type_replaces_a_table_without_a_name(stacks, dynamodb):
    name, keys = fresh(), [{"AttributeName": "id", "KeyType": "HASH"}]
    for kind in "SN":
        definitions = [{"AttributeName": "id", "AttributeType": kind}]
        table = resource("AWS::DynamoDB::Table", BillingMode="PAY_PER_REQUEST", KeySchema=keys, AttributeDefinitions=definitions)
        deploy(stacks, name, template(Table=table))
        assert dynamodb.describe_table(TableName=physical_ids(stacks, name)["Table"])["Table"]["AttributeDefinitions"] == definitions


def nested_loops(depth):
    return {"Fn::ForEach::L": ["N", list(range(100)), nested_loops(depth - 1)]} if depth else {}


CHECKS = {
    "requires the transform": (1, LOOPS.replace("Transform: AWS::LanguageExtensions", "")),
    "duplicate key": (1, LOOPS.replace("[1, 2]", "[1, 1]")),
    "NoEcho": (1, LOOPS.replace("List,", "List, NoEcho: true,")),
    "specify a value": (1, LOOPS.replace(", Default: 'a-1, b'", "")),
    "too large": (1, json.dumps({"Transform": "AWS::LanguageExtensions", "Resources": nested_loops(9)})),
    "convert the list": (1, SCALARS.replace("Flag: {Type: String", "Flag: {Type: CommaDelimitedList")),
    "does not allow comments": (1, "// note\n{}"),
    "is not supported": (1, SAM.replace("Type: Schedule", "Type: Api") + "Outputs: {Api: {Value: !Ref ServerlessRestApi}}"),
    "cannot run dotnet8": (0, SAM.replace("python3.13", "dotnet8")),
    "no aws.ec2 events": (0, SCALARS.replace("{detail:", "{source: [aws.ec2], detail:")),
}


@pytest.mark.parametrize("message", CHECKS)
def test_the_check_names_the_cause(tmp_path, message):
    status, text = CHECKS[message]
    (tmp_path / "template").write_text(text)
    result = levada("stacks", "check", tmp_path / "template", check=False)
    output = result.stdout + result.stderr
    assert result.returncode == status and message in output and "Unresolved" not in output, output
