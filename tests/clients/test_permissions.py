"""Policies as people bring them from AWS, on tables and functions: permissions that are not named as their actions are."""

import json
import urllib.request
import uuid

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support.aws import client as open_client
from support.aws import eventually, refused
from support.functions import Running, wanted
from support.keys import ROOT, allow, client, new_user
from support.nodes import Cluster

DENIED = "AccessDeniedException"
KEY = {"id": {"S": "1"}}
OTHER = "111111111111"


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    """A node whose callers must prove who they are."""
    cluster = Cluster(1)
    cluster.nodes[0].environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    cluster.nodes[0].environment["LEVADA_AUDIT_FILE"] = str(tmp_path_factory.mktemp("audit") / "audit.jsonl")
    with cluster:
        yield cluster.nodes[0]


def user(node, policy=None):
    """A new user's ARN and key."""
    iam = client(node, "iam")
    name, key = new_user(iam)
    if policy:
        iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy)
    return f"arn:aws:iam::000000000000:user/{name}", key


def table(tables, **more):
    """A new table's ARN."""
    made = tables.create_table(
        TableName=f"t-{uuid.uuid4().hex[:8]}",
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        BillingMode="PAY_PER_REQUEST",
        **more,
    )
    return made["TableDescription"]["TableArn"]


def test_each_part_of_a_transaction_takes_its_own_permission(guarded):
    arn = table(client(guarded, "dynamodb"))
    _, key = user(guarded, allow("dynamodb:PutItem", "dynamodb:GetItem", resource=arn))
    hers, item = client(guarded, "dynamodb", key), {"TableName": arn, "Key": KEY}
    hers.transact_write_items(TransactItems=[{"Put": {"TableName": arn, "Item": KEY}}])
    for part, more in [
        ("Delete", {}),
        ("Update", {"UpdateExpression": "REMOVE a"}),
        ("ConditionCheck", {"ConditionExpression": "attribute_exists(id)"}),
    ]:
        with refused(DENIED, f"dynamodb:{part}Item on resource: {arn}"):
            hers.transact_write_items(TransactItems=[{part: item | more}])
    assert hers.transact_get_items(TransactItems=[{"Get": item}])["Responses"] == [{"Item": KEY}]


def test_an_index_has_an_arn_of_its_own(guarded):
    index = {"IndexName": "by-id", "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "Projection": {"ProjectionType": "ALL"}}
    arn = table(client(guarded, "dynamodb"), GlobalSecondaryIndexes=[index])
    of_table, of_index = (
        client(guarded, "dynamodb", user(guarded, allow("dynamodb:Scan", resource=resource))[1]) for resource in (arn, f"{arn}/index/*")
    )
    assert of_index.scan(TableName=arn, IndexName="by-id")["Items"] == of_table.scan(TableName=arn)["Items"] == []
    with refused(DENIED, f"dynamodb:Scan on resource: {arn}/index/by-id because"):
        of_table.scan(TableName=arn, IndexName="by-id")
    with refused(DENIED, f"dynamodb:Scan on resource: {arn} because"):
        of_index.scan(TableName=arn)


def test_a_tables_policy_allows_and_denies_and_locks_nobody_out_for_good(guarded):
    roots, (ada, key) = client(guarded, "dynamodb"), user(guarded)
    policy = allow("dynamodb:PutItem", Principal={"AWS": ada})
    arn, hers = table(roots, ResourcePolicy=policy), client(guarded, "dynamodb", key)
    assert roots.list_tags_of_resource(ResourceArn=arn).get("Tags", []) == []
    roots.untag_resource(ResourceArn=arn, TagKeys=["aws:levada:policy"])
    hers.put_item(TableName=arn, Item=KEY)
    with refused(DENIED):
        hers.get_item(TableName=arn, Key=KEY)
    kept = roots.get_resource_policy(ResourceArn=arn)
    assert kept["Policy"] == policy
    assert roots.put_resource_policy(ResourceArn=arn, Policy=policy, ExpectedRevisionId=kept["RevisionId"])["RevisionId"] == kept["RevisionId"]
    with refused("PolicyNotFoundException"):
        roots.put_resource_policy(ResourceArn=arn, Policy=policy, ExpectedRevisionId="NO_POLICY")
    nobody = allow("dynamodb:*", Principal="*", Effect="Deny")
    for text, why in [("{", "Invalid policy"), (policy + " " * 20_480, "size"), (nobody, "ConfirmRemoveSelfResourceAccess")]:
        with refused("ValidationException", why):
            roots.put_resource_policy(ResourceArn=arn, Policy=text)
    roots.put_resource_policy(ResourceArn=arn, Policy=nobody, ConfirmRemoveSelfResourceAccess=True)
    with refused(DENIED, "explicit deny"):
        roots.get_item(TableName=arn, Key=KEY)
    roots.delete_resource_policy(ResourceArn=arn)
    assert roots.get_item(TableName=arn, Key=KEY)["Item"] == KEY
    with refused("PolicyNotFoundException"):
        roots.get_resource_policy(ResourceArn=arn)


def test_another_account_reads_a_table_that_allows_it():
    with Cluster(3, partitions=6) as cluster:
        owners = open_client("dynamodb", cluster.nodes[0].endpoint, "any")
        others = open_client("dynamodb", cluster.nodes[1].endpoint, OTHER)
        arn = table(owners)
        owners.put_item(TableName=arn, Item=KEY)
        with refused("ResourceNotFoundException"):
            others.get_item(TableName=arn, Key=KEY)
        owners.put_resource_policy(ResourceArn=arn, Policy=allow("dynamodb:GetItem", "dynamodb:DeleteTable", Principal={"AWS": OTHER}))
        assert others.get_item(TableName=arn, Key=KEY)["Item"] == KEY
        with refused(DENIED):
            others.delete_item(TableName=arn, Key=KEY)
        with refused("ResourceNotFoundException"):
            others.delete_table(TableName=arn)


def test_invoke_takes_invoke_function_on_what_is_named(guarded):
    arn = client(guarded, "lambda").create_function(**wanted("named", Publish=True))["FunctionArn"]
    for allowed, other in [(arn, f"{arn}:1"), (f"{arn}:1", arn)]:
        hers = client(guarded, "lambda", user(guarded, allow("lambda:InvokeFunction", resource=allowed))[1])
        assert hers.invoke(FunctionName=allowed, InvocationType="DryRun")["StatusCode"] == 204
        with refused(DENIED, f"lambda:InvokeFunction on resource: {other} ", 403):
            hers.invoke(FunctionName=other, InvocationType="DryRun")


def post(url, key=None, sent=b"hello"):
    """The status and the document of the answer; what is signed is `hello`."""
    request = AWSRequest("POST", url, data=b"hello")
    if key:
        SigV4Auth(Credentials(*key), "lambda", "us-east-1").add_auth(request)
    try:
        with urllib.request.urlopen(urllib.request.Request(url, sent, dict(request.headers)), timeout=60) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as refusal:
        return refusal.code, json.load(refusal)


def test_a_url_with_aws_iam_answers_who_signs_and_may(guarded, tmp_path):
    roots = client(guarded, "lambda")
    roots.create_function(**wanted("hook"))
    url = roots.create_function_url_config(FunctionName="hook", AuthType="AWS_IAM")["FunctionUrl"]
    (ada, her_key), (bob, his_key) = user(guarded, allow("lambda:InvokeFunctionUrl")), user(guarded)
    with Running(tmp_path, guarded.endpoint, "hook", key=ROOT):
        eventually(lambda: post(url, her_key)[0] == 200, 60)
        assert post(url, her_key)[1]["requestContext"]["authorizer"]["iam"]["userArn"] == ada
        for answer in [post(url), post(url, his_key), post(url, her_key, b"other")]:
            assert answer == (403, {"Message": "Forbidden"})
        with open(guarded.environment["LEVADA_AUDIT_FILE"]) as lines:
            refusals = [record for record in map(json.loads, lines) if record["eventName"] == "InvokeFunctionUrl"]
        assert [record["userIdentity"].get("arn") for record in refusals] == [None, bob, None]
        assert all(record["requestParameters"]["functionName"].endswith(":function:hook") for record in refusals)
        roots.add_permission(FunctionName="hook", StatementId="bob", Action="lambda:InvokeFunctionUrl", Principal=bob, FunctionUrlAuthType="AWS_IAM")
        assert post(url, his_key)[1]["body"] == "hello"
