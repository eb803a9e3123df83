"""Upgrades installs of released charts and images under load."""

import json
import time

import pytest
from support import released
from support.kubernetes.commands import apply, issue_certificate, kubectl, resource, run
from support.kubernetes.release import ONE_MACHINE, Release, documented
from support.nodes import ROOT

pytestmark = pytest.mark.slow


def load_release(machine, commit, tag, directory):
    """Loads a release's image, and returns its chart."""
    with machine.on_host_network():
        old_binary = released.build(commit)
    machine.load_levada(old_binary, tag)
    chart = directory / "chart.tgz"
    run("git", "archive", "--prefix=levada/", f"--output={chart}", f"{commit}:cluster-configs/kubernetes/chart", cwd=ROOT)
    return chart


@pytest.fixture(scope="module")
def chart_of_0_4(machine, tmp_path_factory):
    return load_release(machine, released.LAST, "released", tmp_path_factory.mktemp("released"))


def test_helm_rolls_back_a_held_upgrade(machine, tmp_path, chart_of_0_4):
    def upgrade():
        release.upgrade({"image": {"tag": ""}, "upgrade": {"hold": True}})
        release.wait_healthy()
        assert "only by `levada upgrade finalize`" in release.levada("upgrade", "status").stdout

    with Release(machine, tmp_path) as release:
        release.install({"image": {"tag": "released"}, "partitions": 6}, old_chart=chart_of_0_4)
        members = release.members()
        with release.under_load():
            upgrade()
            run("helm", "rollback", "levada", "--namespace=levada")
            release.wait_healthy()
            assert {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in release.pods().values()} == {"released"}
            upgrade()
            assert "is final" in release.levada("upgrade", "finalize").stdout
        assert release.members() == members


def test_an_upgrade_enables_tls_between_nodes_and_loses_nothing(machine, tmp_path, chart_of_0_4):
    with Release(machine, tmp_path) as release:
        release.install({"image": {"tag": "released"}, "partitions": 6, "tls": {"peers": {"mode": "disabled"}}}, old_chart=chart_of_0_4)
        before, members = release.status(), release.members()
        assert "would disconnect" in release.upgrade({"tls": {"peers": {"mode": "required"}}}, check=False).stderr
        with release.under_load() as load:
            started = time.monotonic()
            release.upgrade({"image": {"tag": ""}, "tls": {"peers": {"mode": "auto"}}})
            # A second upgrade during the rollout must not require TLS yet.
            release.upgrade({})
            release.wait_healthy()
            release.wait(lambda: not release.accepts_plaintext_peers())

            apply(resource("Secret", "supplied", stringData=issue_certificate(tmp_path / "peers", "DNS:levada-peers")))
            supplied = {"tls": {"peers": {"secret": "supplied"}}}
            assert "would disconnect" in release.upgrade(supplied, check=False).stderr
            release.shell(documented("generic levada-peers"))
            kubectl("rollout", "restart", "statefulset/levada")
            release.wait_healthy()
            release.upgrade(supplied)
            release.wait_healthy()
            print(f"longest pauses of sends, in seconds: {load.pauses(started, time.monotonic())}")
        after = release.status()
        assert not release.accepts_plaintext_peers() and release.members() == members
        assert after["auth"] == before["auth"]


# The default is that of Argo CD, and `disabled` that of the plain manifests.
@pytest.mark.parametrize("old_mode", ["auto", "disabled"])
def test_rendered_manifests_are_closed_by_an_upgrade(machine, tmp_path, chart_of_0_4, old_mode):
    def apply_rendered(chart, values):
        (tmp_path / "values.yaml").write_text(json.dumps(ONE_MACHINE | {"partitions": 6} | values))
        release.shell(f"helm template levada {chart} --namespace levada --values values.yaml | kubectl apply -f -")

    with Release(machine, tmp_path) as release:
        apply_rendered(chart_of_0_4, {"image": {"tag": "released"}, "tls": {"peers": {"mode": old_mode}}})
        release.wait_healthy()
        members = release.members()
        assert release.accepts_plaintext_peers()
        with release.under_load():
            apply_rendered("cluster-configs/kubernetes/chart", {})
            command = documented("generic levada-peers")
            release.wait(lambda: command in kubectl("logs", "levada-2", "--container=levada", check=False).stdout)
            release.shell(command)
            release.wait_healthy()
            release.wait(lambda: not release.accepts_plaintext_peers())
        assert release.members() == members
