"""Backups through a load balancer, such as a Kubernetes Service."""

import pytest
from support.backups import Dataset, restored, small_cluster
from support.balancer import WithoutKeepAlive
from support.operate import levada


@pytest.mark.parametrize("flags", [[], ["--incremental"]], ids=["full", "incremental"])
def test_a_backup_succeeds_when_each_request_is_balanced(flags, tmp_path):
    with small_cluster(3) as cluster, WithoutKeepAlive(cluster.nodes) as balancer:
        node = cluster.nodes[0]
        data = Dataset(node, "stream").add(node, 20)
        levada("backup", tmp_path / "backup", *flags, "--endpoint", balancer.endpoint)
    with restored(tmp_path / "backup") as new:
        data.check(new)
