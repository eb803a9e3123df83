"""The documented install with default settings, and the events in the table "Scaling and failures"."""

import base64
import itertools
import json
import re
import socket
import ssl
import urllib.error
import urllib.request

import pytest
from support.aws import attributes
from support.kubernetes import machine as machines
from support.kubernetes.commands import get, kubectl, run
from support.kubernetes.release import Release
from support.nodes import ROOT
from support.operate import eventually


@pytest.fixture(scope="module")
def release(machine, tmp_path_factory):
    with Release(machine, tmp_path_factory.mktemp("release")) as release:
        release.install()
        yield release


def assert_rejects_unsigned_requests(release):
    with pytest.raises(urllib.error.HTTPError, match="403"):
        urllib.request.urlopen(f"http://{release.service_address()}:4566/?Action=ListQueues&Version=2012-11-05", timeout=30)


def failed_hooks():
    return [event["message"] for event in get("events", "--field-selector=reason=FailedPreStopHook")["items"]]


def test_a_new_install_requires_signatures_and_tls_between_nodes(release):
    assert_rejects_unsigned_requests(release)
    assert not release.accepts_plaintext_peers()


def test_nodes_are_shown_and_selected_by_pod_name(release):
    table = release.levada("cluster", "status").stdout
    assert re.search(r"^levada-2 +\S+:7100 +levada-2\.\S+:4566 ", table, re.MULTILINE), table
    release.client("sqs").create_queue(QueueName="named")
    assert "levada-0 cannot remove itself" in release.levada("cluster", "remove", "levada-0", check=False).stderr
    for command in ("queues show named", "cluster drain levada-2", "doctor", "cluster undrain levada-2"):
        output = release.levada(*command.split(), check=False).stdout
        assert re.search(r"levada-\d", output) and not re.search(r"\bn\d{6}", output), output


@pytest.mark.parametrize("peers", [{"mode": "disabled"}, {"secret": "other"}, {"mode": "optional", "secret": "other"}])
def test_a_tls_change_that_would_partition_the_cluster_is_rejected(release, peers):
    assert "would disconnect" in release.upgrade({"tls": {"peers": peers}}, check=False).stderr


def test_a_configuration_change_restarts_the_pods_and_retains_the_certificate(release):
    certificate, members = get("secret/levada-peer-tls")["data"], release.members()
    with release.under_load():
        release.upgrade({"repair": {"afterSeconds": 900}})
        release.wait_healthy()
    assert release.status()["repair_after_secs"] == 900
    assert (get("secret/levada-peer-tls")["data"], release.members()) == (certificate, members)
    assert not release.accepts_plaintext_peers() and not failed_hooks()


def test_an_install_with_fewer_replicas_than_founders_is_rejected(release):
    command = ["helm", "install", "other", ROOT / "cluster-configs/kubernetes/chart", "--dry-run=server", "--set=replicas=1"]
    assert "founders must not exceed replicas" in run(*command, check=False).stderr


def peer_certificate(release, pod):
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection((release.pod_address(pod), 7100), 30)) as connection:
        return connection.getpeercert(binary_form=True)


@pytest.mark.slow
def test_the_generated_ca_is_renewed_under_load_while_a_pod_restarts(release):
    before, members = get("secret/levada-peer-tls")["data"], release.members()
    with release.under_load():
        release.upgrade({"tls": {"peers": {"revision": 1}}})
        renewed = get("secret/levada-peer-tls")["data"]
        assert renewed["ca.crt"] != before["ca.crt"]
        kubectl("delete", "pod/levada-1")
        release.wait_healthy()
        expected = ssl.PEM_cert_to_DER_cert(base64.b64decode(renewed["tls.crt"]).decode())
        release.wait(lambda: all(peer_certificate(release, pod) == expected for pod in members))
        release.upgrade({})
    assert (get("secret/levada-peer-tls")["data"], release.members()) == (renewed, members)


@pytest.mark.parametrize("replicas", [4, pytest.param(5, marks=pytest.mark.slow)])
def test_scaling_up_and_down(release, replicas):
    members = release.members()
    has_old_volume = kubectl("get", "pvc/data-levada-3", check=False).returncode == 0
    with release.under_load():
        release.scale(replicas)
        assert ("clearing the data directory" in kubectl("logs", "levada-3").stdout) == has_old_volume
        release.scale(3)
    assert release.members() == members and not failed_hooks()


@pytest.mark.slow
def test_a_scale_down_by_two_pods_outlasts_the_grace_period(release):
    """At 1 MiB/s, the moves take several times as long as a pod may."""
    # The previous test used `kubectl scale`, which took the ownership of the field from Helm.
    release.upgrade({"replicas": 5}, "--force-conflicts")
    release.wait_healthy()
    sqs, fifo = release.client("sqs"), {"FifoQueue": "true"}
    urls = [sqs.create_queue(QueueName=f"large-{n}.fifo", Attributes=fifo)["QueueUrl"] for n in range(24)]
    for url, n in itertools.product(urls, range(20)):
        sqs.send_message(QueueUrl=url, MessageBody="x" * 1_000_000, MessageGroupId="g", MessageDeduplicationId=str(n))
    release.upgrade({"replicas": 5, "repair": {"mibPerSecond": 1}, "leaveSeconds": 120})
    release.wait_healthy()

    members, deferrals = release.members(), []

    def has_finished():
        status = release.status()
        down = [member for member in status["members"] if member["state"] not in ("self", "up")]
        assert len(down) <= 1, "two members were down at once"
        assert {member["node"] for member in status["members"]} <= set(members.values()), "a member lost its volume"
        deferrals.append(get("configmap/levada-scale-down").get("data"))
        return len(status["members"]) == len(release.pods()) == 3

    with release.under_load():
        kubectl("scale", "statefulset", "levada", "--replicas", 3)
        eventually(has_finished, 1_200, release.logs, interval_s=2)
    assert {"target": "3", "replicas": "5"} in deferrals and not deferrals[-1]
    assert get("statefulset/levada")["spec"]["replicas"] == 3
    release.upgrade({"replicas": 3, "repair": {"mibPerSecond": 32}, "leaveSeconds": 540})
    release.wait_healthy()
    sqs = release.client("sqs")
    for url in urls:
        assert attributes(sqs, url)["ApproximateNumberOfMessages"] == "20"
        sqs.delete_queue(QueueUrl=url)
    assert not failed_hooks()


def test_a_sidecar_without_api_access_keeps_only_its_new_pod_unready(release):
    def set_verbs(*verbs):
        kubectl("patch", "role/levada", "--type=json", "--patch", json.dumps([{"op": "replace", "path": "/rules/0/verbs", "value": verbs}]))

    members, denied = release.members(), "denied access to StatefulSet levada"
    set_verbs("list")
    try:
        release.wait(lambda: denied in kubectl("logs", "levada-0", "--container=members").stdout)
        kubectl("delete", "pod/levada-2")
        release.wait(lambda: denied in str(release.pods().get("levada-2")))
        release.wait(lambda: release.ready_pods() == {"levada-0", "levada-1"})
    finally:
        set_verbs("get", "patch")
    release.wait_healthy()
    assert release.members() == members


@pytest.mark.slow
def test_a_drain_evicts_only_one_pod(release):
    with release.under_load():
        try:
            assert "disruption budget" in kubectl("drain", machines.NAME, "--timeout=20s", check=False).stderr
            release.wait(lambda: len(release.ready_pods()) == 2)
        finally:
            kubectl("uncordon", machines.NAME)
        release.wait_healthy()


@pytest.mark.slow
def test_a_pod_that_lost_its_network_rejoins_with_its_volume(release, machine):
    members, address = release.members(), release.pod_address("levada-1")
    with release.under_load():
        namespaces = run(*machine.inside("ls", "/run/netns")).stdout.split()
        [namespace] = [n for n in namespaces if f" {address}/" in run(*machine.inside("ip", "-n", n, "address")).stdout]
        run(*machine.inside("ip", "-n", namespace, "link", "set", "eth0", "down"))
        release.wait(lambda: release.ready_pods() == {"levada-0", "levada-2"})
        kubectl("delete", "pod/levada-1", "--force")
        release.wait_healthy()
    assert release.members() == members and release.pod_address("levada-1") != address


@pytest.mark.slow
def test_a_pod_that_returns_with_an_older_volume_rejoins_unattended(release, tmp_path):
    def replace_pod_after(change):
        """The new pod cannot be scheduled while the machine is cordoned."""
        kubectl("cordon", machines.NAME)
        try:
            kubectl("delete", "pod/levada-1")
            change()
        finally:
            kubectl("uncordon", machines.NAME)
        release.wait_healthy()

    def restore():
        run("find", volume, "-mindepth", "1", "-delete")
        run("cp", "-a", f"{tmp_path}/snapshot/.", volume)

    volume = get("pv", get("pvc/data-levada-1")["spec"]["volumeName"])["spec"]["local"]["path"]
    members = release.members()
    with release.under_load():
        replace_pod_after(lambda: run("cp", "-a", volume, tmp_path / "snapshot"))
        assert release.members() == members
        replace_pod_after(restore)
    assert "has lost writes that it had confirmed" in kubectl("logs", "levada-1", "--container=levada").stdout
    assert [name for name, node in release.members().items() if node != members[name]] == ["levada-1"]
    release.wait(lambda: release.levada("doctor", check=False).returncode == 0)


@pytest.mark.slow
def test_a_replaced_volume_is_refilled_and_a_hung_disk_leaves_the_service(release, machine):
    def routed_pods():
        [endpoints] = get("endpointslices", "--selector=kubernetes.io/service-name=levada")["items"]
        return {endpoint["targetRef"]["name"] for endpoint in endpoints["endpoints"] if endpoint["conditions"]["ready"]}

    members, volume = release.members(), machine.add_volume("data-levada-1")
    run("mkfs.ext4", "-q", f"{volume}.img", "8G")
    run(*machine.inside("mount", "-o", "loop", f"{volume}.img", volume))
    with release.under_load():
        kubectl("delete", "pvc/data-levada-1", "pod/levada-1")
        release.wait_healthy()
        assert [name for name, node in release.members().items() if node != members[name]] == ["levada-1"]
        run(*machine.inside("fsfreeze", "--freeze", volume))
        try:
            release.wait(lambda: routed_pods() == {"levada-0", "levada-2"})
        finally:
            run(*machine.inside("fsfreeze", "--unfreeze", volume))
        release.wait_healthy()


def test_scaling_to_zero_retains_the_members_the_messages_and_the_auth_mode(release):
    members, url = release.members(), release.client("sqs").create_queue(QueueName="retained")["QueueUrl"]
    release.client("sqs").send_message(QueueUrl=url, MessageBody="hello")
    release.scale(0)
    release.scale(3)
    assert release.members() == members
    assert release.client("sqs").receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"][0]["Body"] == "hello"
    assert_rejects_unsigned_requests(release)
