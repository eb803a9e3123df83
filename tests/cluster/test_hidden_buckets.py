"""Settings that only imply an external object store cannot hide the cluster's built-in buckets."""

import pytest
from support.backups import small_cluster
from support.boto import client
from support.nodes import NotReady, free_ports
from support.operate import eventually, levada


@pytest.fixture
def external():
    """The endpoint of a store that is never contacted."""
    return f"http://127.0.0.1:{free_ports(1)[0]}"


def test_a_node_with_buckets_starts_with_an_external_store_only_if_the_choice_is_explicit(external):
    with small_cluster() as cluster:
        [node] = cluster.nodes
        s3, settings = client("s3", node.endpoint), node.environment
        s3.create_bucket(Bucket="documents")
        node.kill()
        for name, value in [("AWS_ENDPOINT_URL_S3", external), ("AWS_ENDPOINT_URL", external), ("LEVADA_S3_ENDPOINT", external), ("AWS_ACCESS_KEY_ID", "AKIA2")]:
            node.environment = settings | {name: value}
            with pytest.raises(NotReady, match=r"(?s)ended with 1.*would hide the cluster's 1 built-in buckets.*s3.built_in = true"):
                node.start()
        node.environment = settings | {"AWS_ENDPOINT_URL_S3": external, "LEVADA_S3_BUILT_IN": "false"}
        node.start()
        node.environment["LEVADA_S3_BUILT_IN"] = "true"
        node.upgrade()
        s3.head_bucket(Bucket="documents")


def test_doctor_reports_a_running_node_that_hides_its_peers_buckets(external):
    cluster = small_cluster(3)
    cluster.nodes[1].environment["AWS_ENDPOINT_URL_S3"] = external
    with cluster:
        client("s3", cluster.endpoints[0]).create_bucket(Bucket="documents")
        eventually(lambda: "would hide" in levada("doctor", endpoint=cluster.endpoints[0], check=False).stdout)
