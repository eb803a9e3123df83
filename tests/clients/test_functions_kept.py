"""What tools that deploy functions set and ask for again: layers, provisioned concurrency, code signing and the like."""

import json
import urllib.request
import uuid

import pytest
from support.aws import refused
from support.functions import package

MISSING, PARAMETER, CONFLICT = "ResourceNotFoundException", "InvalidParameterValueException", "ResourceConflictException"
HERE = "arn:aws:lambda:us-east-1:000000000000"


@pytest.fixture
def name(make_function):
    """A function of one version, with an alias."""
    return make_function(Publish=True)["FunctionName"]


@pytest.fixture
def publish(functions):
    """Publishes versions of a layer, and deletes them afterwards."""
    layer, made = f"l-{uuid.uuid4().hex[:20]}", []

    def new(**settings):
        answer = functions.publish_layer_version(LayerName=layer, **{"Content": {"ZipFile": package()}, **settings})
        made.append(answer["Version"])
        return answer

    yield new
    for number in made:
        functions.delete_layer_version(LayerName=layer, VersionNumber=number)


def test_a_layer_is_kept_by_its_versions(functions, other_functions, publish):
    said = {"Description": "tools", "LicenseInfo": "MIT"}
    said |= {"CompatibleRuntimes": ["python3.12"], "CompatibleArchitectures": ["x86_64"]}
    first, second = publish(**said), publish()
    arn = first["LayerArn"]
    assert (first["LayerVersionArn"], second["LayerVersionArn"]) == (f"{arn}:1", f"{arn}:2")
    assert {key: first[key] for key in said} == said
    shown = other_functions.get_layer_version(LayerName=arn, VersionNumber=1)
    by_arn = functions.get_layer_version_by_arn(Arn=f"{arn}:1")
    assert shown["CreatedDate"] == first["CreatedDate"] == by_arn["CreatedDate"]
    with urllib.request.urlopen(shown["Content"]["Location"], timeout=10) as answer:
        assert answer.read() == package()

    layer = arn.rsplit(":", 1)[1]
    listed = functions.list_layer_versions(LayerName=layer)["LayerVersions"]
    assert [one["Version"] for one in listed] == [2, 1] and "Content" not in listed[0]
    fitting = functions.list_layer_versions(LayerName=layer, CompatibleRuntime="python3.12")["LayerVersions"]
    assert [one["Version"] for one in fitting] == [1]
    pages = functions.get_paginator("list_layers").paginate(PaginationConfig={"PageSize": 1})
    latest = {one["LayerName"]: one["LatestMatchingVersion"]["Version"] for page in pages for one in page["Layers"]}
    assert latest[layer] == 2
    assert functions.list_layers(States=["Active", "None"])["Layers"]
    assert functions.list_layers(States=["Active"])["Layers"] == []

    functions.delete_layer_version(LayerName=layer, VersionNumber=2)
    with refused(MISSING, "The resource you requested does not exist.", 404):
        other_functions.get_layer_version(LayerName=layer, VersionNumber=2)
    # A number is never used again.
    assert publish()["Version"] == 3


def test_a_function_has_layers_that_are_there(functions, make_function, publish):
    arn = publish()["LayerVersionArn"]
    publish()
    layer, elsewhere = arn[:-2], "arn:aws:lambda:us-east-1:580247275435:layer:LambdaInsightsExtension:14"
    made = make_function(Layers=[arn, elsewhere])
    assert [(one["Arn"], one["CodeSize"]) for one in made["Layers"]] == [(arn, len(package())), (elsewhere, 0)]
    name = made["FunctionName"]
    both = f"{layer}:1 and {layer}:2 are versions of the same layer."
    for layers, words in [
        ([f"{layer}:9"], f"Layer version {layer}:9 does not exist."),
        ([f"{layer}:1", f"{layer}:2"], both),
        ([arn.replace("us-east-1", "eu-west-1")], "Layers are expected to be in region us-east-1."),
    ]:
        with refused(PARAMETER, words):
            functions.update_function_configuration(FunctionName=name, Layers=layers)
    with refused("ValidationException", f"Value '[{layer}]' at 'layers'"):
        functions.update_function_configuration(FunctionName=name, Layers=[layer])


def test_a_layer_has_a_policy(functions, publish):
    arn = publish()["LayerVersionArn"]
    version = {"LayerName": arn.split(":")[6], "VersionNumber": 1}
    with refused(MISSING, "No policy is associated with the given resource.", 404):
        functions.get_layer_version_policy(**version)
    allow = {"Action": "lambda:GetLayerVersion", "Principal": "*", **version}
    first = functions.add_layer_version_permission(StatementId="z", **allow)
    statement = {"Sid": "z", "Effect": "Allow", "Principal": "*", "Action": "lambda:GetLayerVersion", "Resource": arn}
    assert json.loads(first["Statement"]) == statement
    functions.add_layer_version_permission(StatementId="a", RevisionId=first["RevisionId"], **allow)
    with refused("PreconditionFailedException", "Call the GetLayerPolicy API", 412):
        functions.remove_layer_version_permission(StatementId="z", RevisionId=first["RevisionId"], **version)
    policy = json.loads(functions.get_layer_version_policy(**version)["Policy"])
    assert [one["Sid"] for one in policy["Statement"]] == ["z", "a"]
    functions.remove_layer_version_permission(StatementId="z", **version)


def test_provisioned_concurrency(functions, other_functions, name):
    functions.create_alias(FunctionName=name, Name="live", FunctionVersion="1")

    def put(qualifier, count=2):
        wanted = {"Qualifier": qualifier, "ProvisionedConcurrentExecutions": count}
        return functions.put_provisioned_concurrency_config(FunctionName=name, **wanted)

    assert put("1")["Status"] == "IN_PROGRESS"
    shown = other_functions.get_provisioned_concurrency_config(FunctionName=name, Qualifier="1")
    assert (shown["Status"], shown["AllocatedProvisionedConcurrentExecutions"]) == ("READY", 2)
    with refused(CONFLICT, "on an already Provisioned version", 409):
        put("live")
    functions.delete_provisioned_concurrency_config(FunctionName=name, Qualifier="1")
    with refused("ProvisionedConcurrencyConfigNotFoundException", "No Provisioned Concurrency Config found", 404):
        functions.get_provisioned_concurrency_config(FunctionName=name, Qualifier="1")
    put("live")
    with refused(CONFLICT, "Version is pointed by a Provisioned Concurrency alias", 409):
        put("1")
    listed = functions.list_provisioned_concurrency_configs(FunctionName=name)["ProvisionedConcurrencyConfigs"]
    assert [one["FunctionArn"] for one in listed] == [f"{HERE}:function:{name}:live"]
    with refused(PARAMETER, "cannot be applied to unpublished function versions"):
        put("$LATEST")
    functions.delete_alias(FunctionName=name, Name="live")
    with refused(MISSING, "Cannot find alias arn", 404):
        functions.get_provisioned_concurrency_config(FunctionName=name, Qualifier="live")


def test_code_signing(functions, other_functions, name):
    publishers = {"SigningProfileVersionArns": ["arn:aws:signer:us-east-1:000000000000:/signing-profiles/ours"]}
    made = functions.create_code_signing_config(AllowedPublishers=publishers, Tags={"team": "a"})["CodeSigningConfig"]
    arn = made["CodeSigningConfigArn"]
    assert made["CodeSigningPolicies"] == {"UntrustedArtifactOnDeployment": "Warn"}
    assert functions.list_tags(Resource=arn)["Tags"] == {"team": "a"}
    strict = {"UntrustedArtifactOnDeployment": "Enforce"}
    functions.update_code_signing_config(CodeSigningConfigArn=arn, CodeSigningPolicies=strict)
    shown = other_functions.get_code_signing_config(CodeSigningConfigArn=arn)["CodeSigningConfig"]
    assert (shown["CodeSigningPolicies"], shown["AllowedPublishers"]) == (strict, publishers)
    assert arn in [one["CodeSigningConfigArn"] for one in functions.list_code_signing_configs()["CodeSigningConfigs"]]

    assert "CodeSigningConfigArn" not in functions.get_function_code_signing_config(FunctionName=name)
    functions.put_function_code_signing_config(FunctionName=name, CodeSigningConfigArn=arn)
    assert other_functions.get_function_code_signing_config(FunctionName=name)["CodeSigningConfigArn"] == arn
    listed = functions.list_functions_by_code_signing_config(CodeSigningConfigArn=arn)["FunctionArns"]
    assert listed == [f"{HERE}:function:{name}"]
    with refused(CONFLICT, "associated with Functions", 409):
        functions.delete_code_signing_config(CodeSigningConfigArn=arn)
    functions.delete_function_code_signing_config(FunctionName=name)
    functions.delete_code_signing_config(CodeSigningConfigArn=arn)
    with refused(MISSING, f"The Lambda code signing configuration {arn} can not be found.", 404):
        functions.get_code_signing_config(CodeSigningConfigArn=arn)
    with refused("CodeSigningConfigNotFoundException", arn, 404):
        functions.put_function_code_signing_config(FunctionName=name, CodeSigningConfigArn=arn)


def test_recursion_and_runtimes(functions, other_functions, name):
    assert functions.get_function_recursion_config(FunctionName=name)["RecursiveLoop"] == "Terminate"
    functions.put_function_recursion_config(FunctionName=name, RecursiveLoop="Allow")
    assert other_functions.get_function_recursion_config(FunctionName=name)["RecursiveLoop"] == "Allow"
    assert functions.get_runtime_management_config(FunctionName=name)["UpdateRuntimeOn"] == "Auto"
    functions.put_runtime_management_config(FunctionName=name, UpdateRuntimeOn="FunctionUpdate")
    shown = other_functions.get_runtime_management_config(FunctionName=name)
    assert (shown["UpdateRuntimeOn"], shown["FunctionArn"]) == ("FunctionUpdate", f"{HERE}:function:{name}:$LATEST")


def test_statements_stay_in_order_and_change_the_revision(functions, other_functions, name):
    for service in ("sns", "logs"):
        said = {"StatementId": service, "Action": "lambda:InvokeFunction", "Principal": f"{service}.amazonaws.com"}
        functions.add_permission(FunctionName=name, **said)
    policy = other_functions.get_policy(FunctionName=name)
    assert [one["Sid"] for one in json.loads(policy["Policy"])["Statement"]] == ["sns", "logs"]
    shown = functions.get_function_configuration(FunctionName=name)
    assert policy["RevisionId"] == shown["RevisionId"]
    with refused("PreconditionFailedException", "Call the GetPolicy API", 412):
        functions.add_permission(FunctionName=name, **{**said, "StatementId": "s3"}, RevisionId="another")
    # A version has a policy of its own, and with it a revision.
    before = functions.get_function_configuration(FunctionName=name, Qualifier="1")["RevisionId"]
    functions.add_permission(FunctionName=name, Qualifier="1", RevisionId=before, **said)
    after = other_functions.get_function_configuration(FunctionName=name, Qualifier="1")["RevisionId"]
    assert after == functions.get_policy(FunctionName=name, Qualifier="1")["RevisionId"] != before
    assert functions.get_function_configuration(FunctionName=name)["RevisionId"] == shown["RevisionId"]


def test_all_versions_are_listed_if_asked_for(functions, make_function, name):
    # Next to it in the order of names.
    names = (name, make_function(f"{name}-b", Publish=True)["FunctionName"])
    pages = functions.get_paginator("list_functions").paginate(FunctionVersion="ALL", PaginationConfig={"PageSize": 1})
    found = [one["FunctionArn"] for page in pages for one in page["Functions"] if one["FunctionName"] in names]
    assert found == [f"{HERE}:function:{name}:{version}" for name in names for version in ("$LATEST", "1")]
