"""An operator can always recover or revoke an account's root keys."""

import json
from concurrent.futures import ThreadPoolExecutor

import boto3
import pytest
from botocore.exceptions import ClientError
from support.nodes import Cluster
from support.operate import levada, refused

TEAM, OTHER, OPERATOR = "444455556666", "777788889999", "000000000000"
EVERYTHING = json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}})


@pytest.fixture(scope="module")
def node():
    cluster = Cluster(1, partitions=1)
    cluster.nodes[0].environment["LEVADA_AUTH"] = "enforce"
    with cluster:
        yield cluster.nodes[0]


def client(node, service, key):
    names = ("aws_access_key_id", "aws_secret_access_key", "aws_session_token")
    return boto3.client(service, endpoint_url=node.endpoint, region_name="us-east-1", **dict(zip(names, key, strict=False)))


def as_operator(node):
    return {"endpoint": node.endpoint, "environment": {"LEVADA_DATA_DIR": str(node.data_dir)}}


def root_key(node, account, *flags):
    key = json.loads(levada("auth", "root-key", "--account", account, "--json", *flags, **as_operator(node)).stdout)
    return key["access_key_id"], key["secret_access_key"]


def with_sessions(node, key):
    sts = client(node, "sts", key)
    responses = sts.get_session_token(), sts.get_federation_token(Name="guest", Policy=EVERYTHING)
    return [key, *([r["Credentials"][part] for part in ("AccessKeyId", "SecretAccessKey", "SessionToken")] for r in responses)]


def works(node, keys):
    def is_accepted(key):
        try:
            return bool(client(node, "sts", key).get_caller_identity())
        except ClientError as error:
            return {"InvalidClientTokenId": False}[error.response["Error"]["Code"]]

    return {is_accepted(key) for key in keys}


def test_lost_keys_do_not_prevent_a_new_one(node):
    # Each change waits for the leases of other nodes to expire.
    with ThreadPoolExecutor(10) as pool:
        keys = list(pool.map(lambda _: root_key(node, OTHER), range(10)))
    assert works(node, keys) == {True}
    with pytest.raises(ClientError, match="AccessKeysPerUser"):
        client(node, "iam", keys[0]).create_access_key()
    assert "--replace" in refused("auth", "root-key", "--account", OTHER, **as_operator(node))
    old = with_sessions(node, keys[0]) + keys
    assert works(node, with_sessions(node, root_key(node, OTHER, "--replace"))) == {True}
    assert works(node, old) == {False}


def test_revocation_ends_the_sessions_of_one_root_despite_a_full_quota(node):
    root, deleted = root_key(node, TEAM), root_key(node, TEAM)
    iam = client(node, "iam", root)
    iam.create_user(UserName="app")
    user = iam.create_access_key(UserName="app")["AccessKey"]
    unaffected = with_sessions(node, root_key(node, OPERATOR))
    unaffected.append((user["AccessKeyId"], user["SecretAccessKey"]))
    revoked = with_sessions(node, root) + with_sessions(node, deleted)[1:]
    iam.delete_access_key(AccessKeyId=deleted[0])
    assert works(node, revoked) == {True}
    levada("quotas", "set", TEAM, "--metadata-bytes", "1", **as_operator(node))

    assert root[0] in levada("auth", "revoke-root-keys", "--account", TEAM, **as_operator(node)).stderr
    assert (works(node, revoked), works(node, unaffected)) == ({False}, {True})
    assert (works(node, with_sessions(node, root_key(node, TEAM))), works(node, revoked)) == ({True}, {False})


def test_a_restart_creates_no_key_after_a_revocation_and_a_configured_key_is_reported(node):
    levada("auth", "revoke-root-keys", "--account", OPERATOR, **as_operator(node))
    (node.data_dir / "root-key").unlink()
    node.upgrade()
    assert not (node.data_dir / "root-key").exists()

    configured = "AKIACONFIGUREDROOT00", "s" * 40
    node.environment |= {"LEVADA_ROOT_ACCESS_KEY": configured[0], "LEVADA_ROOT_SECRET_KEY": configured[1]}
    node.upgrade()
    sessions = with_sessions(node, configured)[1:]
    assert works(node, sessions) == {True}
    assert f"{configured[0]} is still valid" in refused("auth", "revoke-root-keys", "--account", OPERATOR, **as_operator(node))
    assert works(node, sessions) == {False}
