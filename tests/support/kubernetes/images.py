"""Builds image archives without a container engine or a registry."""

import hashlib
import json
import platform
import re
import tarfile
import tomllib
from pathlib import Path

from support.kubernetes.commands import run
from support.nodes import ROOT
from support.tools import require

VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
PACKAGED = f"localhost/levada:{VERSION}"
REPOSITORY = "registry.example.com/levada"
FUNCTIONS = f"{REPOSITORY}-functions:{VERSION}"
PAUSE = "localhost/pause:1"
PAUSE_SOURCE = """#include <signal.h>
#include <unistd.h>
int main(void) { signal(SIGCHLD, SIG_IGN); signal(SIGTERM, _exit); while (1) pause(); }
"""


def pause(directory):
    run("cc", "-x", "c", "-o", directory / "pause", "-", input=PAUSE_SOURCE)
    return _archive(directory, PAUSE, [directory / "pause"])


def functions(binary, directory):
    """Levada and Node.js."""
    (directory / "levada").symlink_to(binary)
    return _archive(directory, FUNCTIONS, [directory / "levada", Path(require("node"))])


def _archive(directory, name, programs):
    """An image with programs in its root directory, and their shared libraries. The first program is the entry point."""
    files = {}
    for program in programs:
        files[program.name] = program
        for library, path in re.findall(r"(?:(\S+) => )?(/\S+) \(", run("ldd", program.resolve()).stdout):
            files[Path("/lib", library or path).as_posix()] = path
    with tarfile.open(directory / "layer.tar", "w", dereference=True) as layer:
        for path, source in files.items():
            layer.add(source, path)
    config = {
        "os": "linux",
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "config": {"Entrypoint": [f"/{programs[0].name}"], "Env": ["PATH=/"]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256((directory / "layer.tar").read_bytes()).hexdigest()]},
    }
    (directory / "config.json").write_text(json.dumps(config))
    (directory / "manifest.json").write_text(json.dumps([{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]))
    run("tar", "--create", "--file=image.tar", "manifest.json", "config.json", "layer.tar", cwd=directory)
    return directory / "image.tar"
