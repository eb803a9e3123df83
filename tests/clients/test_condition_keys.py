"""Services' own condition keys are either evaluated or fail closed, and public access blocks hold."""

import json

import pytest
from botocore import xform_name
from support import boto
from support.aws import eventually, refused
from support.buckets import new_bucket, send
from support.guarded import ACCOUNT, KEYS, User, denied, fresh, may, may_not, policy
from support.keys import ROOT, client
from support.nodes import Cluster
from support.operate import levada

EXPLICIT = "explicit deny"


@pytest.fixture(scope="module")
def node():
    cluster = Cluster(1, tls=True)
    cluster.nodes[0].environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    with cluster:
        yield cluster.nodes[0]


@pytest.fixture
def bucket(node):
    name = new_bucket(client(node, "s3"))
    client(node, "s3").put_object(Bucket=name, Key="k", Body=b"data")
    return name


def denied_if(node, operator, key, value):
    return User(node, may("*"), may_not("*", Condition={operator: {key: value}}))


def presigned(user, bucket, version="s3v4"):
    s3 = boto.client("s3", user.node.endpoint, *user.key, signature_version=version)
    return s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"})


@pytest.mark.parametrize(
    "action",
    ["cloudformation:ListStacks", "events:ListRules", "glue:GetDatabases", "logs:DescribeLogGroups", "s3:ListBuckets", "sqs:ListQueues", "ssm:DescribeParameters"],
)
def test_an_undeclared_key_fails_closed_for_its_service(node, action):
    service, name = action.split(":")
    user = denied_if(node, "StringEquals", f"{service}:Unknown", "x")
    with denied(EXPLICIT):
        getattr(user(service), xform_name(name))()
    user("sns").list_topics()
    with denied("no identity-based policy"):
        getattr(User(node, may("*", Condition={"StringEqualsIfExists": {f"{service}:Unknown": "x"}}))(service), xform_name(name))()


@pytest.mark.parametrize(
    ("condition", "v4", "v2"),
    [
        (("StringNotEquals", "s3:authType", "REST-HEADER"), 403, 403),
        (("StringNotEquals", "s3:signatureversion", "AWS4-HMAC-SHA256"), 200, 403),
        (("NumericGreaterThan", "s3:signatureAge", 600_000), 200, 403),
        (("NumericLessThan", "s3:TlsVersion", 1.2), 200, 200),
        (("StringEquals", "s3:ExistingObjectTag/secret", "true"), 200, 200),
    ],
)
def test_keys_of_presigned_urls(node, bucket, condition, v4, v2):
    user = denied_if(node, *condition)
    assert [send("GET", presigned(user, bucket, version)).status for version in ("s3v4", "s3")] == [v4, v2]
    assert user("s3").get_object(Bucket=bucket, Key="k")["Body"].read() == b"data"


def test_a_signature_ages(node, bucket):
    url = presigned(denied_if(node, "NumericGreaterThan", "s3:signatureAge", 1_500), bucket)
    eventually(lambda: send("GET", url).status == 403)


def test_the_tls_version(node, monkeypatch):
    monkeypatch.setenv("AWS_CA_BUNDLE", str(node.certificate))
    user = User(node, may("s3:*", Condition={"NumericEquals": {"s3:TlsVersion": 1.3}}))
    boto.client("s3", node.https_endpoint, *user.key).list_buckets()
    with denied("no identity-based policy"):
        user("s3").list_buckets()


@pytest.mark.parametrize("key", ["s3:LocationConstraint", "aws:RequestedRegion"])
def test_the_region_of_a_new_bucket(node, key):
    s3 = denied_if(node, "StringEquals", key, "eu-west-1")("s3")
    s3.create_bucket(Bucket=fresh(), CreateBucketConfiguration={"LocationConstraint": "eu-west-2"})
    with denied(EXPLICIT):
        s3.create_bucket(Bucket=fresh(), CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})


def test_the_tags_of_a_parameter(node):
    for name in ("dev", "prod"):
        client(node, "ssm").put_parameter(Name=name, Type="String", Value="v", Tags=[{"Key": "env", "Value": name}])
    ssm = denied_if(node, "StringEquals", "ssm:resourceTag/env", "prod")("ssm")
    ssm.get_parameter(Name="dev")
    with denied(EXPLICIT):
        ssm.get_parameter(Name="prod")


@pytest.mark.parametrize(
    ("key", "pattern"),
    [
        ("source", '{"source": ["%s"]}}'),
        ("source", '{"$or": [{"source": ["%s"]}, {"id": ["1"]}]}'),
        ("detail.service", '{"detail": {"service": ["%s"]}}'),
        ("detail.service", '{"detail.service": ["%s"]}'),
    ],
)
def test_the_fields_of_a_pattern(node, key, pattern):
    events = denied_if(node, "StringEquals", f"events:{key}", "secret")("events")
    events.put_rule(Name=fresh(), EventPattern=pattern % "other")
    with denied(EXPLICIT):
        events.put_rule(Name=fresh(), EventPattern=pattern % "secret")


def test_a_simulation_treats_the_keys_of_other_aws_services_as_absent(node):
    statements = [may("*"), *(may_not("*", Condition={"StringEquals": {key: "x"}}) for key in ("ec2:InstanceType", "s3:Unknown"))]
    results = client(node, "iam").simulate_custom_policy(PolicyInputList=[policy(*statements)], ActionNames=["ec2:RunInstances", "s3:GetObject"])
    assert [result["EvalDecision"] for result in results["EvaluationResults"]] == ["allowed", "explicitDeny"]


def open_to(bucket, **elements):
    return policy(may("s3:GetObject", on=f"arn:aws:s3:::{bucket}/*", **{"Principal": "*"} | elements))


def test_block_public_policy(node, bucket):
    s3 = client(node, "s3")
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    for condition in [
        {"Bool": {"aws:SecureTransport": "true"}},
        {"IpAddress": {"aws:SourceIp": "0.0.0.0/1"}},
        {"StringNotEquals": {"aws:PrincipalAccount": ACCOUNT}},
        {"StringEqualsIfExists": {"aws:SourceVpc": "vpc-1"}},
        {"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:root"}},
        {"StringEquals": {"aws:PrincipalAccount": "${aws:PrincipalAccount}"}},
    ]:
        with refused("AccessDenied", "BlockPublicPolicy", 403):
            s3.put_bucket_policy(Bucket=bucket, Policy=open_to(bucket, Condition=condition))
    for elements in [
        {"Effect": "Deny"},
        {"Principal": {"AWS": "444455556666"}},
        {"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}},
        {"Condition": {"ArnLike": {"aws:PrincipalArn": f"arn:aws:iam::{ACCOUNT}:role/*"}}},
    ]:
        s3.put_bucket_policy(Bucket=bucket, Policy=open_to(bucket, **elements))


def test_restrict_public_buckets(node, bucket):
    key = json.loads(levada("auth", "root-key", "--account", "444455556666", "--json", endpoint=node.endpoint, environment=KEYS).stdout)
    s3, other = client(node, "s3"), client(node, "s3", (key["access_key_id"], key["secret_access_key"]))
    s3.delete_public_access_block(Bucket=bucket)
    s3.put_bucket_policy(Bucket=bucket, Policy=open_to(bucket))
    other.head_object(Bucket=bucket, Key="k")
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    with denied("resource-based policy"):
        other.get_object(Bucket=bucket, Key="k")
    User(node)("s3").head_object(Bucket=bucket, Key="k")
