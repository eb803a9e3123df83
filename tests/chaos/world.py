"""The nodes of a cluster and a spare one, each with a network, a disk and a clock of its own as far as this machine allows.

What it does not allow is named in `lacking`, with the reason, and the faults that need it are left out.
"""

import os
import shutil

from support.nodes import PROBE_TIMEOUT_S, Cluster, Node, free_ports
from support.operate import levada
from support.remotes import remote_config
from support.sqs import ACCESS_KEY, SECRET_KEY

from chaos import disks, network, shim

# Longer than most faults, so that only some of them move replicas.
REPAIR = {"LEVADA_PEERS_REPAIR_AFTER_SECS": "6"}
TIERING = {"LEVADA_TIERING_LOCAL_BYTES": "0", "LEVADA_TIERING_CACHE_BYTES": "16MiB", "LEVADA_TIERING_DELETE_DELAY_SECS": "0"}
HTTP_PORT, PEER_PORT, BUCKET_PORT = 4566, 7100, 9000
# Names can be used again at once, so that a name's history is that of one register. Operators are not on loopback.
CONFIG = '\n[sqs]\ndeleted_name_wait_secs = 0\n\n[admin]\ncallers = "all"\n\n[log]\nlevel = "info"\n'
# As on a network that is not trusted: keys and permissions, TLS between nodes, encrypted disks.
SECURED = {
    "LEVADA_AUTH": "enforce",
    "LEVADA_ROOT_ACCESS_KEY": ACCESS_KEY,
    "LEVADA_ROOT_SECRET_KEY": SECRET_KEY,
    "LEVADA_ADMIN_METRICS_TOKEN": "read-metrics-and-nothing-else",
    "LEVADA_ENCRYPTION_KEY": "5a" * 32,
}
# A run that is killed takes its nodes along.
DIES_WITH_US = ["setpriv", "--pdeathsig", "KILL", "--"] if shutil.which("setpriv") else []


class World(Cluster):
    """A cluster to torment. Use as a context."""

    def __init__(self, directory, namespaces=True, loop_disks=True, disk_bytes=disks.DISK_BYTES, count=3, tiering=False, partitions=None, buckets=False, hosted=False, rollbacks=False):
        os.makedirs(directory, exist_ok=True)
        self.count = count
        self.settings = {"LEVADA_PARTITIONS": str(partitions)} if partitions else {}
        self.has_buckets, self.has_host = buckets, hosted
        self.settings |= {"LEVADA_S3_BUILT_IN": "true"} if buckets else {}
        self.lacking = {}
        self.old_binary = os.environ.get("LEVADA_BIN_OLD") if rollbacks else None
        self.disk_bytes = disk_bytes
        self.keep = False  # whether the disks stay, for someone to look at
        self.fifo_partition = self.tiered_stream = self.hosted_function = self.backups = None  # known once there is load
        self.network = self.library = self.s3 = None
        self.disks, self.shims = {}, {}
        if why := network.why_not() if namespaces else "not asked for":
            self.lacking["network"] = why
        else:
            self.network = network.Network(range(1, self.count + 2))
        if why := disks.why_not(directory) if loop_disks else "not asked for":
            self.lacking["disks"] = why
        try:
            self.library = shim.build(directory)
        except OSError as error:
            self.lacking["shim"] = str(error)
        try:
            if self.network:
                self.network.__enter__()
            self.settings |= self._start_tiering(directory) if tiering else {}
            super().__init__(self.count, directory)
        except BaseException:
            self.close_surroundings()
            raise

    def __enter__(self):
        """For rollbacks, the last release creates the cluster, because it may not read this build's newest format."""
        for node in self.nodes:
            node.binary = self.old_binary
        self.start()
        try:
            for node in self.nodes if self.old_binary else ():
                node.upgrade()
                self.wait_whole()
        except BaseException:
            self.close()
            raise
        return self

    def _start_tiering(self, directory):
        """Starts SeaweedFS, and returns the settings with which nodes upload every block at once."""
        from support import s3_server  # only this option needs boto3

        self.s3 = s3_server.S3Server(self.network.host(network.CLIENTS) if self.network else "127.0.0.1", parent=directory)
        self.s3.start()
        store = {name.replace("_S3_", "_TIERING_"): value for name, value in self.s3.node_environment.items()}
        return store | TIERING | {"LEVADA_TIERING_URL": f"s3://{s3_server.BUCKET}/chaos"}

    def _nodes(self, count, _):
        self.ports = [] if self.network else free_ports(2 * (count + 1) + 1)
        return [self._node(number, [self._peer(n) for n in range(1, count + 1)]) for number in range(1, count + 1)]

    def _address(self, number):
        if self.network:
            return self.network.host(number), HTTP_PORT, PEER_PORT
        return "127.0.0.1", *self.ports[2 * number - 2 : 2 * number]

    def _peer(self, number):
        host, _, port = self._address(number)
        return f"{host}:{port}"

    @property
    def bucket(self):
        """The address of the store that delivery streams write into."""
        return (self.network.host(network.CLIENTS), BUCKET_PORT) if self.network else ("127.0.0.1", self.ports[-1])

    def delivery_settings(self):
        """Lets nodes deliver to the workloads' servers."""
        return {"LEVADA_DELIVERY_ALLOW": self.bucket[0]} if self.network else {}

    def _store(self):
        host, port = self.bucket
        keys = {"LEVADA_S3_ACCESS_KEY": "any", "LEVADA_S3_SECRET_KEY": "any"}
        return {"LEVADA_S3_ENDPOINT": f"http://{host}:{port}", "LEVADA_S3_REGION": "us-east-1", **keys}

    def peer(self, node):
        """The peer address of a node, by which operations name it."""
        return self._peer(node.number)

    def _node(self, number, members):
        directory = self.directory / f"n{number}"
        directory.mkdir(parents=True, exist_ok=True)
        disk = None
        if "disks" not in self.lacking:
            disk = directory / "disk"
            self.disks[number] = disks.Disk(disk, self.disk_bytes).make()
        if self.library:
            self.shims[number] = shim.Shim(self.library, directory / "control")
        host, http_port, peer_port = self._address(number)
        environment = SECURED | REPAIR | self.settings | self._store() | self.delivery_settings() | self._certificates(number)
        return Node(
            directory,
            http_port,
            peer_port,
            members,
            number,
            CONFIG + remote_config("self", f"http://{host}:{http_port}"),
            host=host,
            disk=disk,
            wrap=[*(self.network.wrap(number) if self.network else ()), *DIES_WITH_US],
            environment=environment | (self.shims[number].environment() if self.library else {}),
        )

    def _certificates(self, number):
        """What a node shows the others, made once for all of them."""
        certs = self.directory / "certs"
        if not certs.exists():
            levada("certs", "create", "--out", certs, *(f"node-{n}" for n in range(1, self.count + 2)))
        files = {"CERTIFICATE": f"node-{number}.pem", "KEY": f"node-{number}.key", "CA": "ca.pem"}
        return {f"LEVADA_PEERS_TLS_{name}": str(certs / file) for name, file in files.items()}

    def spare(self):
        """The node that a growing cluster takes in, made when it is first asked for."""
        if not self.spares:
            self.spares.append(self._node(self.count + 1, [self._peer(n) for n in range(1, self.count + 2)]))
        return self.spares[0]

    def has(self, needs):
        """Whether faults that need these can be done."""
        options = {"five nodes": self.count >= 5, "tiering": self.s3 is not None, "function host": self.has_host, "buckets": self.has_buckets, "old binary": self.old_binary}
        return all(need not in self.lacking and options.get(need, True) for need in needs)

    def missing(self):
        """Also waits until the replicas are spread evenly, as they move back to a node after a repair."""
        if what := super().missing():
            return what
        members = (self.nodes[0].document("/_levada/status", PROBE_TIMEOUT_S) or {}).get("members", ())
        counts = [member["copies"] for member in members]
        return None if counts and max(counts) - min(counts) <= 1 else f"the nodes have {counts} replicas"

    def leader_of(self, partition):
        """The node that leads a partition as the nodes see it, or None."""
        for node in self.nodes:
            status = node.document("/_levada/status", PROBE_TIMEOUT_S) or {}
            for row in status.get("partitions") or ():
                if row.get("partition") == partition and row.get("leader") == status.get("node"):
                    return node
        return None

    def tidy(self):
        """Deletes the directories that damaged nodes set aside, and gives their paths."""
        found = [path for node in self.nodes for path in node.data_dir.glob("damaged-*")]
        for path in found:
            shutil.rmtree(path)
        return found

    def calm(self):
        """Ends whatever a fault may have left: cuts, delays, shifted clocks, full disks. Nodes stay as they are."""
        if self.network:
            self.network.mend()
            self.network.repair()
        for each in self.shims.values():
            each.set()
        for disk in self.disks.values():
            disk.empty()
        for node in self.nodes:
            node.resume()

    def close(self):
        """Kills what runs and removes what was made; in plain directories, what the nodes kept."""
        super().close()
        if not self.keep:
            for node in self.nodes + self.spares:
                node.wipe()
        self.close_surroundings()

    def close_surroundings(self):
        """Removes the object store, the disks and the network."""
        if self.s3:
            (self.s3.stop if self.keep else self.s3.close)()
        for disk in self.disks.values():
            disk.close(self.keep)
        self.disks = {}
        if self.network:
            self.network.close()
            self.network = None
