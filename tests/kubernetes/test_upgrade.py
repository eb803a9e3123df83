"""Upgrades an install of the chart and image of version 0.2.0 under load."""

import time

import pytest
from support import released
from support.kubernetes.commands import apply, issue_certificate, resource, run
from support.kubernetes.release import Release
from support.nodes import ROOT

pytestmark = pytest.mark.slow


def test_an_upgrade_enables_tls_between_nodes_and_loses_nothing(machine, tmp_path):
    with machine.on_host_network():
        old_binary = released.build(released.FORMAT_5)
    machine.load_levada(old_binary, "0.2.0")
    chart = tmp_path / "chart.tgz"
    run("git", "archive", "--prefix=levada/", f"--output={chart}", f"{released.FORMAT_5}:cluster-configs/kubernetes/chart", cwd=ROOT)
    with Release(machine, tmp_path) as release:
        release.install(old_chart=chart)
        before, members = release.status(), release.members()
        assert "would disconnect" in release.upgrade({"tls": {"peers": {"mode": "required"}}}, check=False).stderr
        with release.under_load() as load:
            started = time.monotonic()
            assert "still accept connections without TLS" in release.upgrade({}).stdout
            # A second upgrade during the rollout must not require TLS yet.
            assert "still accept connections without TLS" in release.upgrade({}).stdout
            release.wait_healthy()
            assert release.accepts_plaintext_peers()
            assert "without TLS" in release.levada("doctor", check=False).stdout

            apply(resource("Secret", "supplied", stringData=issue_certificate(tmp_path / "peers", "DNS:levada-peers")))
            for values in ({"tls": {"peers": {"secret": "supplied"}}}, {}):
                release.upgrade(values)
                release.wait_healthy()
            print(f"longest pauses of sends, in seconds: {load.pauses(started, time.monotonic())}")
        after = release.status()
        assert not release.accepts_plaintext_peers() and release.members() == members
        assert after["version"] != before["version"] and after["auth"] == before["auth"]
