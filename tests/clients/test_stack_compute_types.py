"""Creates, updates and deletes the stack resource types of Lambda, Logs, IAM, KMS, DynamoDB and CloudWatch."""

import json

import pytest
from support.aws import eventually, refused
from support.backups import small_cluster
from support.functions import package
from support.guarded import ACCOUNT, ROLE, fresh, may, queue, stream
from support.keys import client
from support.logs import LogGroup
from support.stacks import delete, deploy, outputs

MISSING = "ResourceNotFoundException"
TAGS = [{"Key": "team", "Value": "shop"}]
READ_ONLY = "arn:aws:iam::aws:policy/ReadOnlyAccess"


@pytest.fixture(scope="module")
def node():
    with small_cluster(
        1, {"LEVADA_RUN_FUNCTIONS": "true", "LEVADA_DOWNLOAD_SDKS": "false"}
    ) as cluster:
        yield cluster.nodes[0]


class Stack:
    def __init__(self, node):
        self.api, self.name, self.resources = (
            client(node, "cloudformation"),
            fresh(),
            {},
        )

    def set(self, logical_id, kind, **properties):
        self.resources[logical_id] = {"Type": f"AWS::{kind}", "Properties": properties}

    def edit(self, logical_id, remove=(), **properties):
        current = self.resources[logical_id]["Properties"]
        current.update(properties)
        for name in remove:
            del current[name]

    def deploy(self, *attributes, rolls_back=False):
        """Returns the Ref of each resource and the attributes, without the dot in their names."""
        values = {
            name.replace(".", ""): {"Value": ref(name)}
            for name in [*self.resources, *attributes]
        }
        expected = {"expect": "UPDATE_ROLLBACK_COMPLETE"} if rolls_back else {}
        return outputs(
            deploy(
                self.api,
                self.name,
                {"Resources": self.resources, "Outputs": values},
                **expected,
            )
        )

    def delete(self):
        delete(self.api, self.name)


@pytest.fixture
def stack(node):
    return Stack(node)


def ref(name):
    return {"Fn::GetAtt" if "." in name else "Ref": name}


def document(*statements):
    return {"Version": "2012-10-17", "Statement": list(statements)}


def inline(source="def handler(event, context): return 1", runtime="python3.12"):
    return {
        "Code": {"ZipFile": source},
        "Runtime": runtime,
        "Handler": "index.handler",
        "Role": ROLE,
    }


def test_functions_layers_versions_and_aliases(node, stack):
    api, s3, bucket = client(node, "lambda"), client(node, "s3"), fresh()
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="layer.zip", Body=package())
    optional = {
        "Timeout": "20",
        "Description": "first",
        "Environment": {"Variables": {"COUNT": 5}},
        "Layers": [ref("Layer")],
        "DeadLetterConfig": {"TargetArn": queue(node)[1]},
        "LoggingConfig": {"LogGroup": "custom", "LogFormat": "JSON"},
        "TracingConfig": {"Mode": "Active"},
        "Architectures": ["arm64"],
        "ReservedConcurrentExecutions": 2,
        "Tags": TAGS,
    }
    stack.set(
        "Layer",
        "Lambda::LayerVersion",
        Content={"S3Bucket": bucket, "S3Key": "layer.zip"},
    )
    stack.set("Fn", "Lambda::Function", **inline(), **optional)
    stack.set("Version", "Lambda::Version", FunctionName=ref("Fn"))
    stack.set(
        "Alias",
        "Lambda::Alias",
        FunctionName=ref("Fn"),
        Name="live",
        FunctionVersion=ref("Version.Version"),
    )
    first = stack.deploy("Fn.Arn")
    assert (first["Version"], first["Alias"]) == (
        first["FnArn"] + ":1",
        first["FnArn"] + ":live",
    )
    created = api.get_function(FunctionName=first["Fn"])
    assert created["Configuration"]["Environment"] == {"Variables": {"COUNT": "5"}}
    assert (created["Concurrency"], created["Tags"]["team"]) == (
        {"ReservedConcurrentExecutions": 2},
        "shop",
    )

    stack.edit("Fn", remove=optional, **inline("def handler(event, context): return 2"))
    stack.edit("Version", Description="second")
    stack.edit("Layer", Description="second")
    second = stack.deploy()
    assert api.invoke(FunctionName=first["Alias"])["Payload"].read() == b"2"
    updated = api.get_function(FunctionName=first["Fn"])
    defaults = {
        "Timeout": 3,
        "Description": "",
        "Layers": None,
        "DeadLetterConfig": None,
        "Architectures": ["x86_64"],
    }
    defaults |= {
        "LoggingConfig": {"LogFormat": "Text", "LogGroup": f"/aws/lambda/{first['Fn']}"}
    }
    assert {name: updated["Configuration"].get(name) for name in defaults} == defaults
    assert not updated["Configuration"].get("Environment")
    assert "Concurrency" not in updated and "team" not in updated.get("Tags", {})
    assert [
        v["Version"]
        for v in api.list_versions_by_function(FunctionName=first["Fn"])["Versions"]
    ] == ["$LATEST", "2"]
    assert second["Layer"].endswith(":layer:Layer:2")

    stack.delete()
    assert api.list_layer_versions(LayerName="Layer")["LayerVersions"] == []
    with refused(MISSING, status=404):
        api.get_function(FunctionName=first["Fn"])


def test_mappings_permissions_and_invocation_settings(node, stack):
    api, function = client(node, "lambda"), {"FunctionName": ref("Fn")}
    common = {
        "BatchSize": 5,
        "Enabled": False,
        "FilterCriteria": {"Filters": [{"Pattern": '{"a": [1]}'}]},
    }
    of_queue = common | {"ScalingConfig": {"MaximumConcurrency": "3"}, "Tags": TAGS}
    of_stream = common | {
        "MaximumRetryAttempts": 1,
        "DestinationConfig": {"OnFailure": {"Destination": queue(node)[1]}},
    }
    stack.set("Fn", "Lambda::Function", **inline())
    stack.set(
        "Queue",
        "Lambda::EventSourceMapping",
        **function,
        EventSourceArn=queue(node)[1],
        **of_queue,
    )
    stack.set(
        "Stream",
        "Lambda::EventSourceMapping",
        **function,
        EventSourceArn=stream(node),
        StartingPosition="LATEST",
        **of_stream,
    )
    stack.set(
        "Grant",
        "Lambda::Permission",
        **function,
        Action="lambda:InvokeFunction",
        Principal="s3.amazonaws.com",
    )
    stack.set(
        "Async",
        "Lambda::EventInvokeConfig",
        **function,
        Qualifier="$LATEST",
        MaximumRetryAttempts=0,
    )
    stack.set("Url", "Lambda::Url", TargetFunctionArn=ref("Fn.Arn"), AuthType="AWS_IAM")
    first = stack.deploy("Url.FunctionUrl")
    assert api.get_event_source_mapping(UUID=first["Queue"])["ScalingConfig"] == {
        "MaximumConcurrency": 3
    }
    stack.edit("Queue", ParallelizationFactor=2)
    stack.deploy(rolls_back=True)

    stack.edit("Queue", remove=[*of_queue, "ParallelizationFactor"])
    stack.edit("Stream", remove=of_stream)
    stack.edit("Grant", Principal="sns.amazonaws.com")
    stack.edit("Async", remove=["MaximumRetryAttempts"], MaximumEventAgeInSeconds=60)
    stack.edit("Url", AuthType="NONE")
    second, name = stack.deploy(), {"FunctionName": first["Fn"]}
    for source, size, retries in [("Queue", 10, None), ("Stream", 100, -1)]:
        mapping = api.get_event_source_mapping(UUID=first[source])
        assert (
            mapping["State"],
            mapping["BatchSize"],
            mapping.get("MaximumRetryAttempts"),
        ) == ("Enabled", size, retries)
        assert not {"FilterCriteria", "ScalingConfig"} & mapping.keys()
    [statement] = json.loads(api.get_policy(**name)["Policy"])["Statement"]
    assert statement["Sid"] == second["Grant"] != first["Grant"]
    assert "MaximumRetryAttempts" not in api.get_function_event_invoke_config(**name)
    url = api.get_function_url_config(**name)
    assert (url["AuthType"], url["FunctionUrl"]) == ("NONE", first["UrlFunctionUrl"])

    stack.resources = {"Fn": stack.resources["Fn"]}
    stack.deploy()
    assert api.list_event_source_mappings(**name)["EventSourceMappings"] == []
    for get in (
        api.get_policy,
        api.get_function_event_invoke_config,
        api.get_function_url_config,
    ):
        with refused(MISSING, status=404):
            get(**name)


def test_inline_code_can_import_the_response_modules(stack):
    python = "import cfnresponse as r\ndef handler(e, c): r.send(e, c, r.SUCCESS, {'Name': 'python'})"
    js = "const r = require('cfn-response'); exports.handler = (e, c) => { r.send(e, c, r.SUCCESS, {Name: 'js'}) }"
    for name, code in {
        "Python": inline(python),
        "Js": inline(js, "nodejs22.x"),
    }.items():
        stack.set(f"{name}Fn", "Lambda::Function", **code, Timeout=60)
        stack.set(
            name, "CloudFormation::CustomResource", ServiceToken=ref(f"{name}Fn.Arn")
        )
    values = stack.deploy("Python.Name", "Js.Name")
    assert (values["PythonName"], values["JsName"]) == ("python", "js")
    stack.delete()


def test_a_function_does_not_receive_its_own_output(node, stack):
    group = LogGroup(client(node, "logs"))
    source = """import base64, gzip, json
def handler(event, context):
    for item in json.loads(gzip.decompress(base64.b64decode(event["awslogs"]["data"])))["logEvents"]:
        print("received", item["message"])
"""
    stack.set(
        "Fn",
        "Lambda::Function",
        **inline(source),
        LoggingConfig={"LogGroup": group.name},
        Timeout=60,
    )
    group.subscribe(stack.deploy("Fn.Arn")["FnArn"])
    for word in ("one", "two", "three"):
        group.put(word)
        eventually(
            lambda word=word: group.messages(filterPattern=f"received {word}"), 60, 0.2
        )
    assert len(group.messages(filterPattern="received")) == 3
    latest = group.call("describe_log_streams", orderBy="LastEventTime")["logStreams"][
        -1
    ]["logStreamName"]
    assert (
        "$LATEST" in latest
        and group.call("get_log_events", logStreamName=latest)["events"]
    )


def test_logs(node, stack):
    api, group = client(node, "logs"), {"LogGroupName": ref("Group")}
    optional = {
        "RetentionInDays": "7",
        "DeletionProtectionEnabled": True,
        "KmsKeyId": "alias/logs",
        "Tags": TAGS,
    }
    allow = document(may("logs:*", Principal={"Service": "events.amazonaws.com"}))
    stack.set("Group", "Logs::LogGroup", **optional)
    stack.set("Stream", "Logs::LogStream", **group, LogStreamName="first")
    stack.set(
        "Filter",
        "Logs::SubscriptionFilter",
        **group,
        FilterPattern="",
        DestinationArn=stream(node),
        RoleArn=ROLE,
    )
    stack.set(
        "Policy",
        "Logs::ResourcePolicy",
        PolicyName="events",
        PolicyDocument=json.dumps(allow),
    )
    values = stack.deploy("Group.Arn")
    [created] = api.describe_log_groups(logGroupNamePrefix=stack.name)["logGroups"]
    assert (created["arn"], created["retentionInDays"]) == (values["GroupArn"], 7)

    stack.edit("Group", remove=optional)
    stack.edit("Stream", LogStreamName="second")
    stack.edit("Filter", FilterPattern="ERROR")
    stack.edit("Policy", PolicyDocument=allow | {"Id": "second"})
    name = {"logGroupName": stack.deploy()["Group"]}
    [updated] = api.describe_log_groups(logGroupNamePrefix=stack.name)["logGroups"]
    assert created.keys() - updated.keys() == {"retentionInDays", "kmsKeyId"}
    assert [
        item["logStreamName"] for item in api.describe_log_streams(**name)["logStreams"]
    ] == ["second"]
    assert (
        api.describe_subscription_filters(**name)["subscriptionFilters"][0][
            "filterPattern"
        ]
        == "ERROR"
    )
    assert (
        "second"
        in api.describe_resource_policies()["resourcePolicies"][0]["policyDocument"]
    )
    stack.delete()
    assert api.describe_log_groups(logGroupNamePrefix=stack.name)["logGroups"] == []
    assert api.describe_resource_policies()["resourcePolicies"] == []


def test_iam(node, stack):
    api, send = (
        client(node, "iam"),
        {"PolicyDocument": document(may("sqs:SendMessage"))},
    )
    trust = document(
        {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": ACCOUNT}}
    )
    policies = {
        "Policies": [{"PolicyName": "own", **send}],
        "ManagedPolicyArns": [READ_ONLY],
    }
    optional = policies | {
        "Description": "x",
        "MaxSessionDuration": 7200,
        "PermissionsBoundary": READ_ONLY,
        "Tags": TAGS,
    }
    stack.set("Role", "IAM::Role", AssumeRolePolicyDocument=trust, **optional)
    stack.set("Group", "IAM::Group", **policies)
    stack.set(
        "User",
        "IAM::User",
        Groups=[ref("Group")],
        PermissionsBoundary=READ_ONLY,
        **policies,
    )
    stack.set(
        "Policy",
        "IAM::Policy",
        PolicyName="first",
        **send,
        Roles=[ref("Role")],
        Users=[ref("User")],
    )
    stack.set(
        "Single", "IAM::RolePolicy", PolicyName="single", **send, RoleName=ref("Role")
    )
    stack.set(
        "Managed",
        "IAM::ManagedPolicy",
        **send,
        Roles=[ref("Role")],
        Groups=[ref("Group")],
    )
    first = stack.deploy("Role.Arn")
    name = {"RoleName": first["Role"]}
    stack.edit("Role", Policies=[], ManagedPolicyArns=["invalid"])
    stack.deploy(rolls_back=True)
    assert api.list_role_policies(**name)["PolicyNames"] == ["first", "own", "single"]
    assert len(api.list_attached_role_policies(**name)["AttachedPolicies"]) == 2

    stack.edit("Role", remove=optional)
    stack.edit("Policy", PolicyName="second", remove=["Users"])
    stack.edit("User", Path="/moved/")
    stack.edit("Group", Path="/moved/")
    for version in range(2, 7):
        changed = document(may("sqs:*", Sid=f"V{version}"))
        stack.edit("Managed", PolicyDocument=changed)
        stack.edit("Single", PolicyDocument=changed)
        second = stack.deploy("User.Arn", "Group.Arn")
    role = api.get_role(**name)["Role"]
    assert (role["Arn"], role["MaxSessionDuration"]) == (first["RoleArn"], 3600)
    assert not any(
        role.get(member) for member in ("Description", "PermissionsBoundary", "Tags")
    )
    assert api.list_role_policies(**name)["PolicyNames"] == ["second", "single"]
    assert api.get_role_policy(**name, PolicyName="single")["PolicyDocument"] == changed
    assert api.list_user_policies(UserName=first["User"])["PolicyNames"] == ["own"]
    assert "/moved/" in second["UserArn"] and "/moved/" in second["GroupArn"]
    versions = api.list_policy_versions(PolicyArn=first["Managed"])["Versions"]
    assert [version["VersionId"] for version in versions] == [
        "v6",
        "v5",
        "v4",
        "v3",
        "v2",
    ]
    stack.delete()
    assert (
        api.list_roles()["Roles"]
        == api.list_users()["Users"]
        == api.list_groups()["Groups"]
        == []
    )
    assert api.list_policies(Scope="Local")["Policies"] == []


def test_kms(node, stack):
    api = client(node, "kms")
    optional = {
        "Description": "x",
        "Enabled": False,
        "EnableKeyRotation": True,
        "Tags": TAGS,
    }
    optional["KeyPolicy"] = document(
        may("kms:*", Principal={"AWS": f"arn:aws:iam::{ACCOUNT}:root"})
    )
    stack.set("Key", "KMS::Key", **optional, PendingWindowInDays=7)
    stack.set("Alias", "KMS::Alias", AliasName="alias/app", TargetKeyId=ref("Key"))
    key = {"KeyId": stack.deploy("Key.Arn")["KeyArn"]}
    assert api.describe_key(KeyId="alias/app")["KeyMetadata"]["KeyState"] == "Disabled"
    stack.edit("Key", KeySpec="HMAC_256")
    stack.deploy(rolls_back=True)

    stack.edit("Key", remove=[*optional, "KeySpec"])
    stack.set("Other", "KMS::Key")
    stack.edit("Alias", TargetKeyId=ref("Other.Arn"))
    assert (
        stack.deploy()["Other"]
        == api.describe_key(KeyId="alias/app")["KeyMetadata"]["KeyId"]
    )
    updated = api.describe_key(**key)["KeyMetadata"]
    assert (updated["KeyState"], updated["Description"]) == ("Enabled", "")
    assert not api.get_key_rotation_status(**key)["KeyRotationEnabled"]
    assert "key-default-1" in api.get_key_policy(**key)["Policy"]
    stack.delete()
    assert api.describe_key(**key)["KeyMetadata"]["KeyState"] == "PendingDeletion"
    with refused("NotFoundException"):
        api.describe_key(KeyId="alias/app")


@pytest.mark.parametrize("kind", ["Table", "GlobalTable"])
def test_dynamodb(node, stack, kind):
    def key(name):
        return {"KeySchema": [{"AttributeName": name, "KeyType": "HASH"}]}

    def schema(primary, *indexed, key_type="S"):
        indexes = [
            {"IndexName": name, **key(name), "Projection": {"ProjectionType": "ALL"}}
            for name in indexed
        ]
        attributes = [
            {"AttributeName": name, "AttributeType": key_type}
            for name in (primary, *indexed)
        ]
        return {
            **key(primary),
            "AttributeDefinitions": attributes,
            "GlobalSecondaryIndexes": indexes,
        }

    api = client(node, "dynamodb")
    extra = (
        {"Tags": TAGS}
        if kind == "Table"
        else {"Replicas": [{"Region": ref("AWS::Region")}]}
    )
    stack.set(
        "Table",
        f"DynamoDB::{kind}",
        **schema("id", "old"),
        BillingMode="PAY_PER_REQUEST",
        SSESpecification={"SSEEnabled": "true"},
        **extra,
    )
    first = stack.deploy("Table.Arn")
    # Only a new type of the primary key replaces the table.
    changed = schema("id", "old")
    changed["AttributeDefinitions"][1]["AttributeType"] = "N"
    stack.edit("Table", **changed)
    stack.deploy(rolls_back=True)
    stack.edit("Table", **schema("id", "one", "two"), remove=["SSESpecification"])
    table = api.describe_table(TableName=stack.deploy()["Table"])["Table"]
    assert table["TableArn"] == first["TableArn"] and "SSEDescription" not in table
    assert [index["IndexName"] for index in table["GlobalSecondaryIndexes"]] == [
        "one",
        "two",
    ]
    stack.edit("Table", **schema("other"))
    assert (
        [stack.deploy()["Table"]] == api.list_tables()["TableNames"] != [first["Table"]]
    )
    stack.delete()
    assert api.list_tables()["TableNames"] == []


def test_cloudwatch(node, stack):
    api = client(node, "cloudwatch")
    metric = {
        "Namespace": "AWS/SQS",
        "MetricName": "Depth",
        "Dimensions": [{"Name": "QueueName", "Value": 7}],
    }
    simple = metric | {"Period": "60", "Statistic": "Sum", "Tags": TAGS}
    stack.set(
        "Alarm",
        "CloudWatch::Alarm",
        **simple,
        Threshold="1",
        EvaluationPeriods=1,
        ComparisonOperator="GreaterThanThreshold",
    )
    stack.set(
        "Composite",
        "CloudWatch::CompositeAlarm",
        AlarmRule={"Fn::Sub": "ALARM(${Alarm})"},
    )
    stack.set("Board", "CloudWatch::Dashboard", DashboardBody='{"widgets": []}')
    arn = stack.deploy("Alarm.Arn")["AlarmArn"]
    assert api.list_tags_for_resource(ResourceARN=arn)["Tags"] == TAGS

    stack.edit(
        "Alarm",
        remove=simple,
        Metrics=[
            {"Id": "m", "MetricStat": {"Metric": metric, "Period": "60", "Stat": "Sum"}}
        ],
    )
    stack.edit("Composite", AlarmDescription="second")
    stack.edit("Board", DashboardBody='{"widgets": [], "start": "-PT1H"}')
    assert (
        "-PT1H"
        in api.get_dashboard(DashboardName=stack.deploy()["Board"])["DashboardBody"]
    )
    alarms = api.describe_alarms(AlarmTypes=["MetricAlarm", "CompositeAlarm"])
    assert alarms["MetricAlarms"][0]["Metrics"][0]["MetricStat"]["Period"] == 60
    assert alarms["CompositeAlarms"][0]["AlarmDescription"] == "second"
    assert api.list_tags_for_resource(ResourceARN=arn)["Tags"] == []
    stack.delete()
    assert (
        api.describe_alarms()["MetricAlarms"]
        == api.list_dashboards()["DashboardEntries"]
        == []
    )
