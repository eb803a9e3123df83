"""A revocation reaches nodes that did not confirm it."""

from support.aws import refused
from support.guarded import User, fresh
from support.keys import ROOT, client
from support.nodes import Cluster


def test_a_node_that_was_not_told_does_not_accept_a_revoked_key():
    cluster = Cluster(3)
    for node in cluster.nodes:
        node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    with cluster:
        first, second, isolated = cluster.nodes
        user = User(first)
        sts = client(isolated, "sts", user.key)
        sts.get_caller_identity()
        isolated.pause()
        # Replication stalls at this unacknowledged change, so the next one does not wait in the paused node's socket.
        user.iam.create_user(UserName=fresh())
        user.iam.delete_access_key(UserName=user.name, AccessKeyId=user.key[0])
        first.kill()
        second.kill()
        isolated.resume()
        with refused("ServiceUnavailable", status=503):
            sts.get_caller_identity()
