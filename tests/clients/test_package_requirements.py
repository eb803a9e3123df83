"""Packages declare the requirements, licenses and components of their binary. Small C programs provide binaries with known requirements."""

import json
import platform
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest
from packages.notices import Component, linked_crates
from packages.requirements import RequirementsError, read_requirements
from support.network import online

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


def package(binary, to, *formats):
    # Cargo may have to download the sources, whose licenses the packages contain.
    with online():
        subprocess.run([PACKAGE, "--program", binary, "--to", to, *formats], check=True)


def build_packages(binary, to):
    """Returns the wheel's path, the Debian dependencies, the npm manifest and the archive's requirements."""
    package(binary, to, "wheel", "debian", "npm", "archive")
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


def test_packages_have_checksums_and_third_party_notices(tmp_path):
    binary, to = compile_c(PROGRAM + EXTRA, tmp_path / "binary"), tmp_path / "packages"
    package(binary, to, "wheel", "debian")
    package(binary, to, "npm", "archive")
    verified = subprocess.check_output(["sha256sum", "--check", "--strict", "SHA256SUMS"], cwd=to, text=True)
    assert verified.splitlines() == [f"{file.name}: OK" for file in sorted(to.glob("levada*"))]

    root = tmp_path / "unpacked"
    subprocess.run(["dpkg-deb", "--extract", *to.glob("*.deb"), root], check=True)
    with tarfile.open(*to.glob("*.tgz")) as npm, tarfile.open(*to.glob(f"*{CPU}.tar.gz")) as archive, zipfile.ZipFile(*to.glob("*.whl")) as wheel:
        npm.extractall(root, filter="data")
        archive.extractall(root, filter="data")
        wheel.extractall(root)
    notices, *copies = (file.read_text() for file in root.rglob("THIRD-PARTY-NOTICES"))
    assert copies == [notices] * 3
    # A crate, one without a license file, a bundled C library, and the console's chart library.
    for text in ("\ntokio v1.", "\nopenraft v0.", "Jason Evans", "Leon Sorokin"):
        assert text in notices
    # A dependency of tests, and the license of lz4's command-line program, which is not compiled.
    for text in ("\nproptest v", "GNU General Public License v2.0 or later"):
        assert text not in notices


def test_a_component_without_a_known_license_text_is_rejected():
    with pytest.raises(RequirementsError, match="add the text of 'MIT AND Zlib'"):
        Component("example", "MIT AND Zlib", "").standard_text()


@pytest.mark.slow
def test_the_sbom_lists_the_linked_crates(tmp_path):
    package(compile_c(PROGRAM + EXTRA, tmp_path / "binary"), tmp_path, "sbom")
    [file] = tmp_path.glob("*.cdx.json")
    sbom = json.loads(file.read_text())
    assert (sbom["bomFormat"], sbom["metadata"]["component"]["name"]) == ("CycloneDX", "levada")
    listed = {f"{component['name']} v{component['version']}" for component in sbom["components"]}
    assert {crate.name for crate in linked_crates(f"{CPU}-unknown-linux-gnu")} <= listed
    assert not any(name.startswith("proptest ") for name in listed)
    assert "levada-package-" not in file.read_text()
    assert file.name in (tmp_path / "SHA256SUMS").read_text()
