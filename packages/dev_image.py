"""Assembles the development image from Debian's and conda-forge's packages, without a container engine or root privileges."""

import io
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

from packages.requirements import RequirementsError

ROOT = Path(__file__).resolve().parents[1]
DEBIAN = "base-files bash bubblewrap ca-certificates coreutils curl dash findutils grep gzip jq libc-bin mawk netbase sed tar tini unzip zip"
CONDA = "python=3.15 pip nodejs=26"
NODE_SDK = "usr/local/lib/aws-sdk"
UNUSED = "usr/share/info usr/share/locale usr/share/man usr/local/conda-meta usr/local/include usr/local/share/man"
SECOND_NS = 10**9
SETTINGS = {
    "Env": ["PATH=/usr/local/bin:/usr/bin:/bin", "LANG=C.UTF-8", f"NODE_PATH=/{NODE_SDK}/node_modules"],
    "Entrypoint": ["/usr/local/bin/docker-entrypoint.sh"],
    "ExposedPorts": {"4566/tcp": {}},
    "Healthcheck": {
        "Test": ["CMD", "curl", "--fail", "--silent", "http://127.0.0.1:4566/health/ready"],
        "Interval": 2 * SECOND_NS,
        "StartPeriod": 600 * SECOND_NS,
    },
}


def run(*command: str | Path, search: Path | None = None) -> None:
    path = f"{search}:{os.environ['PATH']}" if search else os.environ["PATH"]
    # Bytecode would contain the build directory's path.
    environment = os.environ | {"PATH": path, "PYTHONDONTWRITEBYTECODE": "1"}
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, env=environment)


def add_debian(root: Path, apt: list[str], archives: Path) -> None:
    """Unpacks the packages, and creates the files that their installation scripts would."""
    run(*apt, "install", "--yes", "--download-only", "--no-install-recommends", *DEBIAN.split())
    for package in sorted(archives.glob("*.deb")):
        run("dpkg-deb", "--extract", package, root)
    certificates = sorted((root / "usr/share/ca-certificates").rglob("*.crt"))
    (root / "etc/ssl/certs/ca-certificates.crt").write_bytes(b"".join(file.read_bytes() for file in certificates))
    (root / "etc/passwd").write_text("root:x:0:0:root:/root:/bin/bash\n")
    (root / "etc/group").write_text("root:x:0:\n")
    (root / "tmp").chmod(0o1777)
    for link, target in {"usr/bin/awk": "mawk", "usr/bin/bash": "../../bin/bash", "bin/sh": "dash"}.items():
        if not os.path.lexists(root / link):
            (root / link).symlink_to(target)


def add_runtimes(root: Path) -> None:
    prefix = root / "usr/local"
    create = "micromamba create --yes --quiet --always-copy --no-pyc --override-channels --channel conda-forge"
    run(*create.split(), "--prefix", prefix, "--relocate-prefix", "/usr/local", *CONDA.split())
    programs, sdk = prefix / "bin", root / NODE_SDK
    python, own_programs = programs / "python3", set(programs.iterdir())
    run(python, *"-s -m pip install --quiet --no-compile --root-user-action=ignore awscli boto3".split())
    # Their first lines refer to the build directory.
    for script in set(programs.iterdir()) - own_programs:
        script.unlink()
    run(python, "-m", "compileall", "-qf", "-j0", "-s", root, "-p", "/", prefix / "lib/python3.15")
    packages = (ROOT / "crates/tools/runner/runtimes/node_sdk.txt").read_text().split()
    run(*"npm install --ignore-scripts --no-audit --no-fund --no-save --prefix".split(), sdk, *packages, search=programs)
    (sdk / "node_modules/.package-lock.json").unlink(missing_ok=True)


def system_layer(root: Path, apt: list[str], archives: Path) -> bytes:
    """Everything but the binary. `apt` is an apt-get command that downloads to `archives`."""
    if not shutil.which("micromamba"):
        raise RequirementsError("the development image requires micromamba in PATH")
    print("Downloading the system packages.", file=sys.stderr)
    add_debian(root, apt, archives)
    print("Downloading Python, Node.js, the AWS CLI and the SDKs.", file=sys.stderr)
    add_runtimes(root)
    shutil.copytree(ROOT / "packages/dev-image/bin", root / "usr/local/bin", dirs_exist_ok=True)
    for path in UNUSED.split():
        shutil.rmtree(root / path, ignore_errors=True)
    print("Writing the image.", file=sys.stderr)
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", format=tarfile.GNU_FORMAT) as archive:
        archive.add(root, ".", filter=owned_by_root)
    return layer.getvalue()


def owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry
