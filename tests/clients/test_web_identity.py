"""Roles without keys: a pod has a token of its cluster, and AWS's SDKs exchange it for temporary keys by themselves."""

import json
import time
import uuid

import boto3
import pytest
from botocore import UNSIGNED
from botocore.config import Config
from support import operate
from support.aws import refused
from support.nodes import Cluster
from support.token_issuer import ISSUER, PROVIDER, SUBJECT, Issuer, encoded

ROOT = ("AKIAROOTROOTROOTROOT", "s" * 40)


@pytest.fixture(scope="module")
def node():
    cluster = Cluster(1)
    (node,) = cluster.nodes
    node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    with cluster:
        yield node


@pytest.fixture(scope="module")
def issuer(node, tmp_path_factory):
    """One that the cluster trusts, as the manual says it."""
    issuer = Issuer(tmp_path_factory.mktemp("issuer"))
    keys = {"AWS_ACCESS_KEY_ID": ROOT[0], "AWS_SECRET_ACCESS_KEY": ROOT[1]}
    said = operate.levada("iam", "issuer", ISSUER, "--keys", issuer.published, endpoint=node.endpoint, environment=keys)
    assert PROVIDER in said.stdout
    return issuer


@pytest.fixture(scope="module")
def role(node):
    """A role that the pods of one service account may become."""
    iam = boto3.client("iam", endpoint_url=node.endpoint, aws_access_key_id=ROOT[0], aws_secret_access_key=ROOT[1], region_name="us-east-1")
    name = "kubernetes.default.svc.cluster.local"
    trust = {
        "Effect": "Allow",
        "Principal": {"Federated": PROVIDER},
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": {"StringEquals": {f"{name}:sub": SUBJECT, f"{name}:aud": "sts.amazonaws.com"}},
    }
    made = iam.create_role(RoleName="orders", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [trust]}))
    allow = {"Effect": "Allow", "Action": "sqs:*", "Resource": "*"}
    iam.put_role_policy(RoleName="orders", PolicyName="p", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [allow]}))
    return made["Role"]["Arn"]


def test_a_pod_without_keys_sends_a_message(node, issuer, role, tmp_path, monkeypatch):
    """The variables are those that the webhook of Kubernetes sets. Nothing else is configured."""
    token = tmp_path / "token"
    token.write_text(issuer.token())
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_PROFILE"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_ROLE_ARN", role)
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(token))
    monkeypatch.setenv("AWS_ENDPOINT_URL", node.endpoint)
    monkeypatch.setenv("AWS_DEFAULT_REGION", "us-east-1")
    session = boto3.session.Session()
    sqs = session.client("sqs")
    url = sqs.create_queue(QueueName=f"q-{uuid.uuid4().hex}")["QueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody="from a pod")
    assert ":assumed-role/orders/" in session.client("sts").get_caller_identity()["Arn"]


def test_a_token_must_be_good_for_the_role(node, issuer, role):
    sts = boto3.client("sts", endpoint_url=node.endpoint, region_name="us-east-1", config=Config(signature_version=UNSIGNED, retries={"total_max_attempts": 1}))

    def assume(token, arn=role):
        return sts.assume_role_with_web_identity(RoleArn=arn, RoleSessionName="test", WebIdentityToken=token)

    assumed = assume(issuer.token())
    assert (assumed["SubjectFromWebIdentityToken"], assumed["Provider"], assumed["Audience"]) == (SUBJECT, PROVIDER, "sts.amazonaws.com")
    denied = "Not authorized to perform sts:AssumeRoleWithWebIdentity"
    with refused("AccessDenied", denied, 403):
        assume(issuer.token(sub="system:serviceaccount:shop:another"))
    with refused("AccessDenied", denied, 403):
        assume(issuer.token(), role + "s")
    with refused("InvalidIdentityToken", "Incorrect token audience"):
        assume(issuer.token(aud="somebody-else"))
    with refused("InvalidIdentityToken", "No OpenIDConnect provider found in your account for https://elsewhere"):
        assume(issuer.token(iss="https://elsewhere"))
    with refused("ExpiredTokenException", "Token expired"):
        assume(issuer.token(exp=int(time.time()) - 1))
    head, claims, signature = issuer.token().split(".")
    for broken in ("nothing", f"{head}.{claims}.", f"{head}.{encoded(json.dumps({'iss': ISSUER, 'sub': 'me', 'exp': 9e9}).encode())}.{signature}"):
        with refused("InvalidIdentityToken"):
            assume(broken)


def test_providers_are_managed_as_terraform_does(node):
    iam = boto3.client("iam", endpoint_url=node.endpoint, aws_access_key_id=ROOT[0], aws_secret_access_key=ROOT[1], region_name="us-east-1")
    made = {"Url": "https://builds.example.com/org", "ClientIDList": ["a"], "ThumbprintList": ["f" * 40]}
    arn = iam.create_open_id_connect_provider(**made)["OpenIDConnectProviderArn"]
    assert arn == "arn:aws:iam::000000000000:oidc-provider/builds.example.com/org"
    with refused("EntityAlreadyExists", "Provider with url https://builds.example.com/org already exists.", 409):
        iam.create_open_id_connect_provider(**made)
    iam.add_client_id_to_open_id_connect_provider(OpenIDConnectProviderArn=arn, ClientID="b")
    found = iam.get_open_id_connect_provider(OpenIDConnectProviderArn=arn)
    assert (found["Url"], found["ClientIDList"], found["ThumbprintList"]) == ("builds.example.com/org", ["a", "b"], ["f" * 40])
    assert arn in {one["Arn"] for one in iam.list_open_id_connect_providers()["OpenIDConnectProviderList"]}
    iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=arn)
    with refused("NoSuchEntity", f"OpenIDConnect Provider not found for arn {arn}", 404):
        iam.get_open_id_connect_provider(OpenIDConnectProviderArn=arn)
