"""Packages declare the requirements of their binary. Small C programs provide binaries with known requirements."""

import json
import platform
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from packages.requirements import RequirementsError, read_requirements

PACKAGE = Path(__file__).resolve().parents[2] / "scripts/package"
CPU = platform.machine()
# Implements `levada manual DIR`, which scripts/package runs.
PROGRAM = """
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
void extra(void);
int main(int argc, char **argv) {
    const char *names[] = {"levada.1", "levada.bash", "levada.fish", "_levada"};
    extra();
    if (mkdir(argv[2], 0755) || chdir(argv[2])) return 1;
    for (int i = 0; i < 4; i++) creat(names[i], 0644);
}
"""
EXTRA = "void extra(void) {}"


def compile_c(source, output, *options):
    subprocess.run(["cc", "-o", output, "-xc", "-", "-xnone", *options], input=source, text=True, check=True)
    return output


def library(directory, name, version):
    """Builds a shared library that exports `extra` with the given symbol version."""
    script = directory / "versions"
    script.write_text(f"{version} {{ global: extra; }};")
    return compile_c(EXTRA, directory / name, "-shared", "-nostdlib", f"-Wl,-soname={name},--version-script={script}")


def binary_requiring(directory, name, version):
    source = "void extra(void); void _start(void) { extra(); }"
    return compile_c(source, directory / "binary", "-nostdlib", library(directory, name, version))


def build_packages(binary, to):
    """Returns the wheel's path, the Debian dependencies, the npm manifest and the archive's requirements."""
    subprocess.run([PACKAGE, "--program", binary, "--to", to, "wheel", "debian", "npm", "archive"], check=True)
    depends = subprocess.check_output(["dpkg-deb", "--field", *to.glob("*.deb"), "Depends"], text=True)
    with tarfile.open(*to.glob("*.tgz")) as npm, tarfile.open(*to.glob(f"*{CPU}.tar.gz")) as archive:
        (note,) = (archive.extractfile(file).read().decode() for file in archive if file.name.endswith("/REQUIREMENTS"))
        return *to.glob("*.whl"), depends.strip(), json.load(npm.extractfile("package/package.json")), note


@pytest.mark.parametrize(
    ("version", "platforms"),
    [
        ("GLIBC_2.3.4", ["manylinux_2_17_aarch64", "manylinux2014_aarch64"]),
        ("GLIBC_2.28", ["manylinux_2_28_aarch64"]),
        ("GLIBC_ABI_DT_RELR", ["manylinux_2_36_aarch64"]),
    ],
)
def test_wheel_tags_follow_symbol_versions(tmp_path, version, platforms):
    assert read_requirements(binary_requiring(tmp_path, "libc.so.6", version)).wheel_platforms("aarch64") == platforms


@pytest.mark.parametrize(
    ("name", "version", "cause"),
    [("libssl.so.3", "V1", "libssl"), ("libc.so", "V1", "libc.so"), ("libc.so.6", "GLIBC_PRIVATE", "GLIBC_PRIVATE")],
)
def test_undeclarable_requirements_are_rejected(tmp_path, name, version, cause):
    with pytest.raises(RequirementsError, match=f"requires {cause}"):
        read_requirements(binary_requiring(tmp_path, name, version))


def test_truncated_binary_is_not_treated_as_static(tmp_path):
    binary = binary_requiring(tmp_path, "libc.so.6", "GLIBC_2.28")
    binary.write_bytes(binary.read_bytes()[:1000])
    with pytest.raises(RequirementsError, match="failed to read"):
        read_requirements(binary)


def test_packages_require_the_glibc_of_their_binary(tmp_path):
    libm = library(tmp_path, "libm.so.6", "GLIBC_2.99")
    binary = compile_c(PROGRAM, tmp_path / "binary", libm, f"-Wl,-rpath={tmp_path},--no-as-needed", "-lgcc_s")
    wheel, depends, npm, note = build_packages(binary, tmp_path)
    assert wheel.name.endswith(f"-none-manylinux_2_99_{CPU}.whl")
    assert depends == "libc6 (>= 2.99), libgcc-s1 | libgcc1, adduser"
    assert (npm["os"], npm["libc"], npm["engines"]["glibc"]) == (["linux"], ["glibc"], ">=2.99")
    assert "glibc 2.99 or later and libgcc_s.so.1" in note
    pip = subprocess.run([sys.executable, "-m", "pip", "install", "--no-index", "--dry-run", wheel], capture_output=True, text=True)
    assert "not a supported wheel on this platform" in pip.stderr


def test_packages_of_a_static_binary_require_no_libc(tmp_path):
    wheel, depends, npm, note = build_packages(compile_c(PROGRAM + EXTRA, tmp_path / "binary", "-static-pie"), tmp_path)
    assert "manylinux_2_17" in wheel.name and "musllinux_1_1" in wheel.name
    assert depends == "adduser"
    assert "libc" not in npm and "glibc" not in npm["engines"]
    assert "no shared libraries" in note
