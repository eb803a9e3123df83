"""The failover test of the basic tier, on three nodes under load. tests/cluster/test_faults.py has the other faults."""

from support.nodes import Cluster
from support.operate import assert_available_without, check, wait_for_sends
from support.workload import Load


def test_each_node_is_killed_in_turn():
    with Cluster(3) as cluster, Load(cluster.endpoints, "failover", stream=True) as load:
        wait_for_sends(load)
        for node in cluster.nodes:
            assert_available_without(node, cluster, load)
        wait_for_sends(load)
        check(load, cluster)
