"""A Helm release of Levada, installed and changed with the documented commands."""

import json
import re
import socket
import uuid
from contextlib import contextmanager

import yaml

from support import panics
from support.boto import client
from support.kubernetes.commands import get, kubectl, run
from support.nodes import ROOT
from support.operate import check, eventually
from support.sqs import ACCESS_KEY, SECRET_KEY
from support.workload import Load

# The only deviation from the defaults: five pods must fit on one small machine.
ONE_MACHINE = {"antiAffinity": "none", "resources": {"requests": {"cpu": "100m"}}}
NODES = "--selector=app.kubernetes.io/name=levada"
VOLUMES = 8


def documented(text, page="kubernetes.md"):
    """The code block that contains `text`."""
    blocks = re.findall(r"```\w+\n(.*?)```", (ROOT / "docs/operations" / page).read_text(), re.DOTALL)
    [block] = [block for block in blocks if text in block]
    return block


def documented_values(key):
    return yaml.safe_load(documented(f"{key}:\n"))


class Release:
    def __init__(self, machine, directory):
        self.machine, self.directory = machine, directory
        (directory / "cluster-configs").symlink_to(ROOT / "cluster-configs")

    def __enter__(self):
        for _ in range(VOLUMES):
            self.machine.add_volume()
        secret, install, rest = documented("helm install").partition("helm install")
        self._install = install + rest
        self.shell(re.sub(r'_SECRET_KEY=".*"', f"_SECRET_KEY={SECRET_KEY}", re.sub(r'"AKIA.*"', ACCESS_KEY, secret)))
        return self

    def __exit__(self, *_):
        print(self.logs())
        kubectl("delete", "statefulsets,deployments,replicasets,cronjobs,jobs", "--all", "--cascade=orphan")
        kubectl("delete", "pods", "--all", "--now")
        kubectl("delete", "namespace", "levada")
        kubectl("delete", "persistentvolumes", "--all")

    def shell(self, script, **options):
        return run("bash", "-e", "-o", "pipefail", "-c", script, cwd=self.directory, **options)

    def install(self, values=None, old_chart=None):
        """The documented commands end with `doctor`, which must exit with 0 unless this installs an old release."""
        (self.directory / "values.yaml").write_text(json.dumps(ONE_MACHINE | (values or {})))
        script = self._install.replace("helm install", "helm install --values values.yaml")
        if old_chart:
            script = script.replace("cluster-configs/kubernetes/chart", str(old_chart)).replace("/levada doctor", "/levada version")
        self.shell(script)

    def upgrade(self, values, *flags, **options):
        (self.directory / "values.yaml").write_text(json.dumps(values))
        return self.shell(" ".join([documented("helm upgrade").strip(), *flags]), **options)

    def scale(self, replicas):
        kubectl("scale", "statefulset", "levada", "--replicas", replicas)
        self.wait_healthy()

    def levada(self, *words, **options):
        return kubectl("exec", "levada-0", "--container=levada", "--", "/levada", *words, **options)

    def status(self):
        return json.loads(self.levada("cluster", "status", "--json").stdout)

    def members(self):
        """Node IDs by pod name."""
        return {member["peer_address"].split(".")[0]: member["node"] for member in self.status()["members"]}

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in get("pods", NODES)["items"]}

    def ready_pods(self):
        return {name for name, pod in self.pods().items() if _is_ready(pod)}

    def wait(self, condition):
        return eventually(condition, 300, self.logs, interval_s=1)

    def wait_healthy(self):
        """Waits until the rollout has finished, and the members are exactly the wanted pods."""
        wanted = {f"levada-{n}" for n in range(get("statefulset/levada")["spec"]["replicas"])}
        kubectl("rollout", "status", "statefulset/levada", "--timeout=8m")
        self.wait(lambda: {name: _is_ready(pod) for name, pod in self.pods().items()} == dict.fromkeys(wanted, True))
        if wanted:
            self.wait(lambda: self.status()["change"] is None and self.members().keys() == wanted)
        assert not panics.CRASH.findall(kubectl("logs", NODES, "--all-containers", "--tail=-1").stdout.encode())

    def service_address(self):
        """Waits for kube-proxy, which routes to a pod a moment after it becomes ready."""
        spec = get("service/levada")["spec"]

        def is_routed():
            with socket.socket() as probe:
                probe.settimeout(5)
                return probe.connect_ex((spec["clusterIP"], spec["ports"][0]["port"])) == 0

        self.wait(is_routed)
        return spec["clusterIP"]

    def pod_address(self, name="levada-0"):
        return get("pod", name)["status"]["podIP"]

    def client(self, service):
        return client(service, f"http://{self.pod_address()}:4566", ACCESS_KEY, SECRET_KEY, retries={"total_max_attempts": 5})

    def accepts_plaintext_peers(self):
        with socket.create_connection((self.pod_address(), 7100), timeout=30) as connection:
            connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
            # An HTTP/2 SETTINGS frame starts with a zero byte, and a TLS alert does not.
            return connection.recv(1) == b"\0"

    @contextmanager
    def under_load(self):
        """Sends and receives through the Service, and then verifies that nothing was lost or reordered."""
        with Load([f"http://{self.service_address()}:4566"], f"k{uuid.uuid4().hex[:8]}", think_s=0.3, workers=2) as load:
            yield load
            before = load.standard.sent, load.fifo.sent
            self.wait(lambda: load.standard.sent > before[0] and load.fifo.sent > before[1])
            check(load, self)

    def logs(self, lines=15):
        commands = [
            ["get", "pods,persistentvolumeclaims"],
            ["events", "--types=Warning"],
            ["logs", "--selector=app.kubernetes.io/instance=levada", "--all-containers", "--prefix", f"--tail={lines}"],
        ]
        return "\n".join(kubectl(*command, check=False).stdout for command in commands)


def _is_ready(pod):
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]
