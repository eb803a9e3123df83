"""Installs the Python packages of the basic tier. It needs no pip, which Debian and Ubuntu package separately from Python.

Run as `python3 -m runner.basic_venv`.
"""

import hashlib
import html
import os
import re
import subprocess
import sys
import urllib.request
import venv
from pathlib import Path
from urllib.parse import urljoin

from runner.paths import ROOT, TARGET

DIRECTORY = TARGET / "basic-venv"
REQUIREMENTS = ROOT / "tests/requirements.txt"
PIP_WHEEL = "pip-25.3-py3-none-any.whl"
PIP_SHA256 = "9655943313a94722b7774661c21049070f6bbb0a1516bf02f7c8d5d9201514cd"
DOWNLOAD_TIMEOUT_S = 120


def download(url: str) -> bytes:
    with urllib.request.urlopen(url, timeout=DOWNLOAD_TIMEOUT_S) as response:
        return bytes(response.read())


def download_pip() -> bytes:
    index = os.environ.get("PIP_INDEX_URL", "https://pypi.org/simple").rstrip("/") + "/pip/"
    link = re.search(rf'href="([^"]*{re.escape(PIP_WHEEL)}[^"]*)"', download(index).decode())
    if not link:
        raise OSError(f"the package index does not list {PIP_WHEEL}")
    wheel = download(urljoin(index, html.unescape(link[1])))
    if hashlib.sha256(wheel).hexdigest() != PIP_SHA256:
        raise OSError(f"{PIP_WHEEL} has the wrong checksum")
    return wheel


def install() -> None:
    # It is written last, so the next run repeats an interrupted installation.
    stamp = DIRECTORY / "installed"
    expected = f"{DIRECTORY} {sys.version}\n{REQUIREMENTS.read_text()}"
    if stamp.exists() and stamp.read_text() == expected and (DIRECTORY / "bin/python").exists():
        return
    venv.create(DIRECTORY, clear=True, symlinks=True)
    python = DIRECTORY / "bin/python"
    pip: list[str | Path] = [python, "-m", "pip"]
    if subprocess.run([python, "-m", "ensurepip"], capture_output=True).returncode != 0:
        (DIRECTORY / PIP_WHEEL).write_bytes(download_pip())
        pip = [python, DIRECTORY / PIP_WHEEL / "pip"]
    subprocess.run([*pip, "install", "--disable-pip-version-check", "--requirement", REQUIREMENTS], check=True)
    stamp.write_text(expected)


if __name__ == "__main__":
    try:
        install()
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"setup: failed to install the Python packages: {error}. Check the network connection or PIP_INDEX_URL, and try again.")
