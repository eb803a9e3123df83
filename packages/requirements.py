"""Reads the system requirements of a Linux binary, and expresses them in the metadata of each package format."""

import os
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

# The oldest glibc that Rust's standard library supports.
GLIBC_MIN = (2, 17)
GLIBC_LIBRARY = re.compile(r"(?:ld-linux[\w-]*|lib(?:c|dl|m|pthread|rt|util))\.so\.\d+")
# The only other library that Rust links. The manylinux policies allow it.
LIBGCC = "libgcc_s.so.1"
# Symbol versions that stand for a feature of the loader, and the release that added each.
GLIBC_FEATURES = {"ABI_DT_RELR": "2.36"}


class RequirementsError(Exception):
    """The binary's requirements cannot be read, or a package cannot declare them."""


@dataclass(frozen=True)
class Requirements:
    """The shared libraries that a binary needs."""

    # The oldest compatible glibc, such as "2.34". None for a static binary.
    glibc: str | None
    needs_libgcc: bool

    def __str__(self) -> str:
        if not self.glibc:
            return "no shared libraries"
        return f"glibc {self.glibc} or later" + (f" and {LIBGCC}" if self.needs_libgcc else "")

    def wheel_platforms(self, architecture: str) -> list[str]:
        """Platform tags as defined by PEP 600 and PEP 656."""
        tags = ["manylinux_" + (self.glibc or "2.17").replace(".", "_")]
        if "manylinux_2_17" in tags:
            # `pip download --platform` does not treat this alias as equivalent.
            tags.append("manylinux2014")
        if not self.glibc:
            tags.append("musllinux_1_1")
        return [f"{tag}_{architecture}" for tag in tags]

    def debian_depends(self) -> list[str]:
        """Entries for the Depends field."""
        if not self.glibc:
            return []
        return [f"libc6 (>= {self.glibc})", *(["libgcc-s1 | libgcc1"] if self.needs_libgcc else [])]


def read_requirements(binary: Path) -> Requirements:
    """Inspects an ELF file of any architecture without running it."""
    command = ["readelf", "--wide", "--dynamic", "--version-info", str(binary.absolute())]
    try:
        result = subprocess.run(command, check=False, capture_output=True, text=True, env={**os.environ, "LC_ALL": "C"})
    except FileNotFoundError:
        raise RequirementsError("readelf was not found; install binutils") from None
    # readelf reports a truncated file only on standard error.
    if result.returncode or "Error:" in result.stderr:
        raise RequirementsError(f"failed to read {binary}: {result.stderr.strip()}")
    libraries = re.findall(r"\(NEEDED\).*\[(.+)\]", result.stdout)
    if not libraries:
        return Requirements(glibc=None, needs_libgcc=False)

    versions = [GLIBC_FEATURES.get(name, name) for name in re.findall(r"Name: GLIBC_(\S+)", result.stdout)]
    unsupported = [name for name in libraries if name != LIBGCC and not GLIBC_LIBRARY.fullmatch(name)]
    unsupported += [f"GLIBC_{version}" for version in versions if not version[0].isdigit()]
    if unsupported:
        raise RequirementsError(
            f"{binary} requires {', '.join(unsupported)}, which the packages cannot declare; link it statically, or omit --program"
        )
    major, minor, *_ = max([GLIBC_MIN, *(tuple(map(int, version.split("."))) for version in versions)])
    return Requirements(glibc=f"{major}.{minor}", needs_libgcc=LIBGCC in libraries)
