"""A cluster whose nodes run in separate network namespaces, so that a test can drop their packets."""

import os
import subprocess

import pytest
from chaos import network

from support.nodes import Cluster, Node

PEER_PORT = 7100


def three_hosts():
    """The namespaces of three nodes, to be used as a context. Skips the test without root."""
    if why := network.why_not() if os.geteuid() == 0 else "not root":
        pytest.skip(f"cannot create network namespaces: {why}")
    return network.Network([1, 2, 3])


class SeparateHosts(Cluster):
    """Three nodes, each in its own network namespace."""

    def __init__(self, hosts):
        self.hosts = hosts
        super().__init__(3, extra_config='[admin]\ncallers = "all"\n')
        for node in self.nodes:
            node.environment |= {"LEVADA_AUTH": "open", "LEVADA_PEERS_SECRET": "s" * 32}

    def _nodes(self, count, extra_config):
        host, numbers = self.hosts.host, range(1, count + 1)
        members = [f"{host(n)}:{PEER_PORT}" for n in numbers]
        return [Node(self.directory / f"n{n}", 4566, PEER_PORT, members, n, extra_config, host(n), wrap=self.hosts.wrap(n)) for n in numbers]

    def block_port(self, sender, receiver, verb="add"):
        """Drops what `sender` sends to the peer port of `receiver`. Connections in the other direction still work."""
        rule = ["to", receiver.host, "ipproto", "tcp", "dport", str(PEER_PORT), "blackhole"]
        subprocess.run([*sender.wrap, "ip", "rule", verb, *rule], check=True)
