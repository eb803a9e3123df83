"""Runs etcd, the control plane, a kubelet, containerd, kube-proxy and CoreDNS in private namespaces. Requires root.

The network has no route to the outside. Resource limits and NetworkPolicies are not enforced.
"""

import json
import os
import platform
import secrets
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

from support.kubernetes import images
from support.kubernetes.commands import apply, issue_certificate, kubectl, resource, run
from support.network import in_network
from support.nodes import ROOT
from support.operate import eventually
from support.tools import require

NAME = "machine"
ADDRESS, POD_NETWORK = "10.77.0.1", "10.77.0.0/24"
API_SERVICE, SERVICE_NETWORK = "10.96.0.1", "10.96.0.0/24"


def is_supported():
    return os.geteuid() == 0 and run("unshare", "--net", "--mount", "--pid", "--fork", "true", check=False).returncode == 0


class Machine(ExitStack):
    """Use as a context manager. `start` requires KUBECONFIG to be `self.kubeconfig`."""

    def __init__(self):
        super().__init__()
        # Short, because it holds sockets.
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="levada-k8s-")))
        self.kubeconfig, self.socket = self.directory / "kubeconfig", self.directory / "containerd.sock"
        self.packages = Path(require("containerd")).parents[1] / "containerd/usr"
        libraries = self.packages / f"lib/{platform.machine()}-linux-gnu"
        self.environment = {
            "PATH": f"{self.directory}:{self.packages}/bin:{os.environ['PATH']}",
            "LD_LIBRARY_PATH": str(libraries),
            "XTABLES_LIBDIR": str(libraries / "xtables"),
        }
        self.components = {}

    def start(self):
        self._host_network = self.enter_context(in_network())
        # Without a fixed MAC address, the bridge would take that of a pod, and change it when the pod is deleted.
        links = ["link set lo up", "link add pods address 02:00:00:00:00:01 up type bridge", f"address add {ADDRESS}/24 dev pods"]
        run("ip", "-batch", "-", input="\n".join([*links, f"route add {SERVICE_NETWORK} dev pods"]))
        command = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", Path(__file__).with_name("init")]
        self.init = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert self.init.stdout.readline() == b"ready\n"
        self._start_runtime()
        self._start_control_plane()
        self.load_image(images.pause(self.directory))
        self._start_node()

    def on_host_network(self):
        """A context for downloads."""
        return in_network(self._host_network)

    def inside(self, *command):
        namespaces = f"/proc/{self.init.pid}/ns"
        return ["nsenter", f"--mount={namespaces}/mnt", f"--pid={namespaces}/pid_for_children", "env", "-C", self.directory, *command]

    def load_image(self, archive):
        self.ctr("images", "import", archive)

    def load_levada(self, binary, tag):
        """Packages a binary as users do, and provides the image under the documented name."""
        directory = self.directory / tag
        with self.on_host_network():
            run(ROOT / "scripts/package", "--program", binary, "--to", directory, "image")
        self.load_image(*directory.glob("*.tar"))
        self.ctr("images", "tag", images.PACKAGED, f"{images.REPOSITORY}:{tag}")

    def ctr(self, *words):
        return run("ctr", f"--address={self.socket}", "--namespace=k8s.io", *words)

    def add_volume(self, claim=None):
        """Creates a local PersistentVolume, optionally reserved for a claim, and returns its directory."""
        path = self.directory / f"volume-{secrets.token_hex(4)}"
        path.mkdir()
        here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [NAME]}
        apply(resource("PersistentVolume", path.name, spec={
            "capacity": {"storage": "20Gi"},
            "accessModes": ["ReadWriteOnce"],
            "claimRef": claim and {"namespace": "levada", "name": claim},
            "local": {"path": str(path)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}},
        }))
        return path

    def _spawn(self, program, **flags):
        words = [f"--{name.replace('_', '-')}={value}" for name, value in flags.items()]
        with open(self.directory / f"{program}.log", "w") as log:
            self.components[program] = subprocess.Popen(
                self.inside(program, *words), env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )

    def _wait(self, *words):
        def logs():
            return "\n".join(f"-- {name}\n{(self.directory / f'{name}.log').read_text()[-1500:]}" for name in self.components)

        def succeeds():
            assert all(process.poll() is None for process in self.components.values()), logs()
            return kubectl(*words, check=False).returncode == 0

        eventually(succeeds, 180, logs, interval_s=1)

    def _write(self, name, content):
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def _start_runtime(self):
        # In rootless mode, runc tolerates read-only cgroups.
        runc = self._write("runc", f'#!/bin/sh\nexec "{self.packages}/sbin/runc" --rootless=true "$@"\n')
        runc.chmod(0o755)
        bridge = {"type": "bridge", "bridge": "pods", "isDefaultGateway": True, "hairpinMode": True}
        self._write("cni/pods.conf", {"cniVersion": "1.0.0", "name": "pods", "ipam": {"type": "host-local", "subnet": POD_NETWORK}} | bridge)
        config = self._write("containerd.toml", f"""
            version = 2
            disabled_plugins = ["io.containerd.internal.v1.opt"]
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "{images.PAUSE}"
            disable_apparmor = true
            disable_cgroup = true
            restrict_oom_score_adj = true
            cni.bin_dir = "{self.packages}/lib/cni"
            cni.conf_dir = "{self.directory}/cni"
        """)
        self._spawn("containerd", config=config, address=self.socket, root=self.directory / "images")

    def _start_control_plane(self):
        issue_certificate(self.directory, f"IP:{ADDRESS}", f"IP:{API_SERVICE}")
        token = secrets.token_hex(16)
        self._write(self.kubeconfig.name, {
            "clusters": [{"name": NAME, "cluster": {"server": f"https://{ADDRESS}:6443", "certificate-authority": "ca.crt"}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": NAME, "context": {"cluster": NAME, "user": "admin"}}],
            "current-context": NAME,
        }).chmod(0o600)
        self._spawn("etcd", data_dir="/var/lib/etcd")
        self._spawn(
            "kube-apiserver",
            advertise_address=ADDRESS,
            authorization_mode="RBAC",
            etcd_servers="http://127.0.0.1:2379",
            kubelet_preferred_address_types="InternalIP",
            service_account_issuer="https://kubernetes.default.svc.cluster.local",
            service_account_key_file="tls.key",
            service_account_signing_key_file="tls.key",
            service_cluster_ip_range=SERVICE_NETWORK,
            tls_cert_file="tls.crt",
            tls_private_key_file="tls.key",
            token_auth_file=self._write("tokens.csv", f"{token},admin,admin,system:masters\n"),
        )
        self._wait("get", "--raw=/readyz")
        shared = {"kubeconfig": self.kubeconfig, "leader_elect": "false"}
        self._spawn("kube-scheduler", **shared)
        self._spawn("kube-controller-manager", root_ca_file="ca.crt", flex_volume_plugin_dir="/var/lib/plugins", **shared)

    def _start_node(self):
        for name in ("iptables", "iptables-save", "iptables-restore"):
            (self.directory / name).symlink_to(self.packages / "sbin/xtables-nft-multi")
        config = self._write("kubelet.json", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "cgroupsPerQOS": False,
            "clusterDNS": [ADDRESS],
            "clusterDomain": "cluster.local",
            "containerRuntimeEndpoint": f"unix://{self.socket}",
            "enforceNodeAllocatable": [],
            "evictionHard": {"memory.available": "1Mi"},
            "failSwapOn": False,
            "imageGCHighThresholdPercent": 100,
            "oomScoreAdj": 0,
            "resolvConf": "",
            "volumePluginDir": "/var/lib/plugins",
        })
        shared = {"kubeconfig": self.kubeconfig, "hostname_override": NAME}
        self._spawn("kubelet", config=config, node_ip=ADDRESS, **shared)
        self._spawn("kube-proxy", cluster_cidr=POD_NETWORK, conntrack_max_per_core=0, oom_score_adj=0, **shared)
        # kubeadm's TTL and cache, so that nodes see stale addresses as they do in production.
        zone = ["kubernetes cluster.local {", f"kubeconfig {self.kubeconfig} {NAME}", "ttl 30", "}", "cache 30"]
        self._spawn("coredns", conf=self._write("Corefile", "\n".join([". {", *zone, "}"])))
        self._wait("wait", "--for=condition=Ready", f"node/{NAME}")
