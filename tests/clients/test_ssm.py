"""SSM parameters."""

import pytest
from support.aws import refused
from support.boto import client
from support.guarded import fresh


@pytest.fixture
def ssm(endpoint):
    return client("ssm", endpoint)


def test_a_parameter_has_versions_and_belongs_to_one_account(ssm, endpoint):
    name = fresh()
    ssm.put_parameter(Name=name, Type="String", Value="1", AllowedPattern=r"\d+")
    with refused("ParameterAlreadyExists"):
        ssm.put_parameter(Name=name, Type="String", Value="2")
    with refused("ParameterPatternMismatchException"):
        ssm.put_parameter(Name=name, Value="2x", Overwrite=True)
    assert ssm.put_parameter(Name=name, Value="2", Overwrite=True)["Version"] == 2
    arn = ssm.get_parameter(Name=name)["Parameter"]["ARN"]
    found = ssm.get_parameters(Names=[arn, f"/{name}:1", f"{name}:3"])
    assert ([parameter["Value"] for parameter in found["Parameters"]], found["InvalidParameters"]) == (
        ["1", "2"],
        [f"{name}:3"],
    )
    assert client("ssm", endpoint, "444455556666").get_parameters(Names=[arn, name])["Parameters"] == []
    assert ssm.delete_parameters(Names=[name, "missing"])["DeletedParameters"] == [name]
    with refused("ParameterNotFound"):
        ssm.get_parameter(Name=name)


def test_parameters_are_listed_by_path_and_tag(ssm, endpoint):
    root = f"/{fresh()}"
    for suffix in ("/a", "/b/c", "/d", "-other"):
        ssm.put_parameter(Name=root + suffix, Type="String", Value=suffix)
    for recursive, expected in [(False, ["/a", "/d"]), (True, ["/a", "/b/c", "/d"])]:
        pages = ssm.get_paginator("get_parameters_by_path").paginate(
            Path=root, Recursive=recursive, PaginationConfig={"PageSize": 1}
        )
        assert list(pages.search("Parameters[].Value")) == expected
    arn = f"arn:aws:ssm:us-east-1:000000000000:parameter{root}/d"
    client("resourcegroupstaggingapi", endpoint).tag_resources(ResourceARNList=[arn], Tags={"app": root})
    (found,) = ssm.describe_parameters(ParameterFilters=[{"Key": "tag:app", "Values": [root]}])["Parameters"]
    assert found["ARN"] == arn
    ssm.remove_tags_from_resource(ResourceType="Parameter", ResourceId=found["Name"], TagKeys=["app"])
    assert ssm.list_tags_for_resource(ResourceType="Parameter", ResourceId=found["Name"])["TagList"] == []


def test_invalid_parameters_are_rejected(ssm):
    valid = {"Name": "invalid", "Type": "String", "Value": "x"}
    with refused("UnsupportedParameterType", "SecureString is not supported"):
        ssm.put_parameter(**valid | {"Type": "SecureString"})
    for change in [{"Name": "a/b"}, {"Name": "/a//b"}, {"Name": "a:1"}, {"Value": ""}, {"Value": "x" * 4097}]:
        with refused("ValidationException"):
            ssm.put_parameter(**valid | change)
