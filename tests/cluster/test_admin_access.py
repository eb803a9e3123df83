"""Admin commands and console sessions on three nodes. tests/services/admin_access covers each operation and form."""

import re
from urllib.parse import urlencode

import pytest
import urllib3
from support import boto
from support.guarded import KEYS, User, may, may_not
from support.keys import ROOT
from support.nodes import Cluster
from support.operate import levada


@pytest.fixture(scope="module")
def nodes():
    cluster = Cluster(3)
    for node in cluster.nodes:
        node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    with cluster:
        yield cluster.nodes


def console(node, page, cookie="", form=None):
    headers = {"Origin": node.endpoint, "Cookie": cookie, "Content-Type": "application/x-www-form-urlencoded"}
    method, url = "POST" if form else "GET", f"{node.endpoint}/console/{page}"
    return urllib3.request(method, url, body=form and urlencode(form), headers=headers, retries=False, timeout=60)


def test_signing_out_ends_the_session_on_every_node(nodes):
    key = {"access_key": ROOT[0], "secret_key": ROOT[1]}
    ended, other = (console(node, "sign-in", form=key).headers["Set-Cookie"].split(";")[0] for node in nodes[:2])
    assert [console(node, "users", ended).status for node in nodes] == [200] * 3
    token = re.search(r'name="token" value="([^"]+)"', console(nodes[2], "users", ended).data.decode())[1]
    assert console(nodes[2], "sign-out", ended, {"token": token}).status == 303
    assert [console(node, "users", ended).status for node in nodes] == [401] * 3
    assert [console(node, "users", other).status for node in nodes] == [200] * 3


def test_peek_respects_a_deny_on_the_region(nodes):
    user = User(nodes[0], may("*"), may_not("*", Condition={"StringEquals": {"aws:RequestedRegion": "eu-west-1"}}))
    keys = {"AWS_ACCESS_KEY_ID": user.key[0], "AWS_SECRET_ACCESS_KEY": user.key[1]}
    for region, is_denied in (("eu-west-1", True), ("eu-west-2", False)):
        sqs = boto.client("sqs", nodes[0].endpoint, *ROOT, region=region)
        sqs.send_message(QueueUrl=sqs.create_queue(QueueName="payroll")["QueueUrl"], MessageBody="salary")
        peek = ("queues", "peek", "payroll", "--region", region)
        assert "salary" in levada(*peek, endpoint=nodes[1].endpoint, environment=KEYS).stdout
        result = levada(*peek, endpoint=nodes[1].endpoint, environment=keys, check=False)
        assert ("salary" not in result.stdout, "explicit deny" in result.stderr) == (is_denied, is_denied)
