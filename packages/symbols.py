"""Tells whether a binary and an optimization profile use the same symbol names. rustc silently ignores a profile that does not."""

import re
from pathlib import Path

# A crate in Rust's v0 symbol mangling: a hash of its build settings, the length of its name, and the name.
# Whole symbols cannot be compared, because a profile does not mark where a name ends.
CRATE_HASH = re.compile(rb"Cs([0-9A-Za-z]{1,11})_\d+levada_")


def crate_hashes(file: Path) -> set[bytes]:
    """Returns the hashes of Levada's crates that the file's symbols contain."""
    return set(CRATE_HASH.findall(file.read_bytes()))


def have_common_crate(binary: Path, profile: Path) -> bool:
    return not crate_hashes(binary).isdisjoint(crate_hashes(profile))
