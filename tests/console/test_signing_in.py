"""Where callers must prove who they are, people sign in, and see what their policies let them see."""

import json

import boto3
import pytest
from support.nodes import Node, free_ports

ROOT = {"LEVADA_ROOT_ACCESS_KEY": "AKIAROOTROOTROOT", "LEVADA_ROOT_SECRET_KEY": "root" * 10}


@pytest.fixture(scope="module")
def closed(tmp_path_factory):
    """A node that asks everybody for a key, with a user who may look at queues alone."""
    (port,) = free_ports(1)
    directory = tmp_path_factory.mktemp("closed")
    config = f'[console]\nchanges = true\n[audit]\nfile = "{directory}/audit"\n'
    node = Node(directory, port, extra_config=config, environment=ROOT | {"LEVADA_AUTH": "enforce"}).start()
    keys = {
        "aws_access_key_id": ROOT["LEVADA_ROOT_ACCESS_KEY"],
        "aws_secret_access_key": ROOT["LEVADA_ROOT_SECRET_KEY"],
    }
    iam = boto3.client("iam", endpoint_url=node.endpoint, region_name="us-east-1", **keys)
    iam.create_user(UserName="ann")
    statement = {"Effect": "Allow", "Action": ["levada:queues/*", "levada:status"], "Resource": "*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    iam.put_user_policy(UserName="ann", PolicyName="looks", PolicyDocument=policy)
    key = iam.create_access_key(UserName="ann")["AccessKey"]
    boto3.client("sqs", endpoint_url=node.endpoint, region_name="us-east-1", **keys).create_queue(QueueName="orders")
    yield node, iam, key
    node.stop()


def sign_in(visitor, key, secret, token=""):
    """Fills in the form."""
    visitor.page.get_by_label("Access key ID").fill(key)
    visitor.page.get_by_label("Secret access key").fill(secret)
    visitor.page.get_by_label("Session token").fill(token)
    visitor.page.get_by_role("button", name="Sign in").click()


def test_a_user_sees_what_its_policies_allow(closed, visit):
    node, iam, key = closed
    visitor = visit(node)
    visitor.may_be_refused = True
    assert visitor.go("/queues?sort=name").status == 401
    assert visitor.barriers() == []
    sign_in(visitor, key["AccessKeyId"], "not the secret")
    assert "secret access key is incorrect" in visitor.page.get_by_role("alert").inner_text()
    sign_in(visitor, key["AccessKeyId"], key["SecretAccessKey"])
    # Where somebody wanted to go in the first place.
    visitor.page.wait_for_url("**/console/queues?sort=name")
    assert "orders" in visitor.text()
    (cookie,) = visitor.context.cookies()
    assert (cookie["httpOnly"], cookie["sameSite"], cookie["path"]) == (True, "Strict", "/console")
    assert key["SecretAccessKey"] not in cookie["value"]
    assert visitor.go("/topics").status == 403
    assert "not authorized to perform: levada:topics/list" in visitor.text()
    # It may look, but has no permission of SQS's.
    visitor.go("/queues/orders")
    visitor.page.get_by_role("link", name="Delete", exact=True).click()
    visitor.page.get_by_label("to confirm").fill("orders")
    visitor.page.get_by_role("button", name="Delete queue").click()
    assert "not authorized to perform: sqs:deletequeue" in visitor.text()
    # The key goes, and the session with it.
    iam.delete_access_key(UserName="ann", AccessKeyId=key["AccessKeyId"])
    assert visitor.go("/queues").status == 401
    said = node.log_text() + (node.directory / "audit").read_text()
    assert key["SecretAccessKey"] not in said
    assert "DeleteQueue" in said and "console/sign-in" in said


def test_a_role_signs_in_for_an_hour(closed, visit):
    """By a temporary key, which is worth nothing without its session token."""
    node, iam, _ = closed
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "arn:aws:iam::000000000000:root"}}
    looks = {"Effect": "Allow", "Action": ["levada:queues/*", "levada:status"], "Resource": "*"}
    policies = [json.dumps({"Version": "2012-10-17", "Statement": [one]}) for one in (trust, looks)]
    role = iam.create_role(RoleName="on-call", AssumeRolePolicyDocument=policies[0])["Role"]["Arn"]
    iam.put_role_policy(RoleName="on-call", PolicyName="looks", PolicyDocument=policies[1])
    ben = json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:*", "Resource": "*"}]})
    iam.create_user(UserName="ben")
    iam.put_user_policy(UserName="ben", PolicyName="becomes", PolicyDocument=ben)
    own = iam.create_access_key(UserName="ben")["AccessKey"]
    keys = {"aws_access_key_id": own["AccessKeyId"], "aws_secret_access_key": own["SecretAccessKey"]}
    sts = boto3.client("sts", endpoint_url=node.endpoint, region_name="us-east-1", **keys)
    key = sts.assume_role(RoleArn=role, RoleSessionName="night")["Credentials"]
    visitor = visit(node)
    visitor.may_be_refused = True
    visitor.go("/queues")
    sign_in(visitor, key["AccessKeyId"], key["SecretAccessKey"])
    assert "session token" in visitor.page.get_by_role("alert").inner_text()
    sign_in(visitor, key["AccessKeyId"], key["SecretAccessKey"], key["SessionToken"])
    visitor.page.wait_for_url("**/console/queues")
    assert "orders" in visitor.text()
    assert visitor.go("/topics").status == 403
    iam.delete_role_policy(RoleName="on-call", PolicyName="looks")
    iam.delete_role(RoleName="on-call")
    assert visitor.go("/queues").status == 401


def test_the_root_signs_in_and_out(closed, visit):
    node, *_ = closed
    visitor = visit(node)
    visitor.may_be_refused = True
    visitor.go()
    sign_in(visitor, *ROOT.values())
    assert visitor.page.locator("h1").inner_text()
    visitor.page.get_by_role("button", name="Sign out").click()
    assert "Sign in" in visitor.text()
    assert visitor.go("/nodes").status == 401
