"""Runs scripts/setup and scripts/test with a PATH that lacks tools."""

import os
import subprocess

import pytest
from support.nodes import ROOT
from support.tools import require

BASE = "awk bash cmp cut dirname flock git grep ln mkdir mktemp mount nsenter realpath rm sed setpriv sort tee unshare"
# Stands in for a download that fails after it has written the programs.
MICROMAMBA = """#!/bin/sh
while [ "$1" != --prefix ]; do shift; done
mkdir -p "$2/bin" && ln -s /bin/true "$2/bin/ffmpeg" && ln -s /bin/true "$2/bin/ffprobe"
exit "$DOWNLOAD_STATUS"
"""


@pytest.fixture
def run(tmp_path):
    """Runs a script with all tools of the `unit` suite but FFmpeg."""
    for name in f"{BASE} cargo cc env kill make openssl pgrep ps python3 readelf rustc".split():
        (tmp_path / name).symlink_to(require(name))

    def run(script, *arguments, **variables):
        environment = {"PATH": str(tmp_path), "CARGO_TARGET_DIR": str(tmp_path / "my target"), **variables}
        command = [ROOT / "scripts" / script, *arguments]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120)
        return result.returncode, result.stdout + result.stderr

    return run


def test_all_missing_tools_are_listed_before_any_work(run, tmp_path):
    for name in ("make", "openssl"):
        (tmp_path / name).unlink()
    status, output = run("test", "unit")
    assert status == 1, output
    assert "micromamba (to download ffmpeg)" in output
    assert "sudo apt-get install gcc libc6-dev make openssl" in output
    assert "build" not in output.replace("release build", "") and not (tmp_path / "my target/tools").exists()


@pytest.mark.parametrize(("tool", "advice"), [("cargo", "install rustup"), ("cc", "install a C compiler")])
def test_the_basic_tier_names_a_missing_prerequisite(run, tmp_path, tool, advice):
    (tmp_path / tool).unlink()
    status, output = run("test")
    assert status != 0 and advice in output, output


def test_only_the_selected_suites_need_their_tools(run):
    assert run("setup", "sim") == (0, "")


def test_only_an_incomplete_download_is_repeated(run, tmp_path):
    (tmp_path / "micromamba").write_text(MICROMAMBA)
    (tmp_path / "micromamba").chmod(0o755)
    status, output = run("setup", "unit", DOWNLOAD_STATUS="1")
    assert status == 1 and "failed to install ffmpeg" in output
    status, output = run("setup", "unit", DOWNLOAD_STATUS="0")
    assert status == 0 and "[1/1" in output
    assert os.access(tmp_path / "my target/tools/bin/ffprobe", os.X_OK)
    assert run("setup", "unit", DOWNLOAD_STATUS="1") == (0, "")
