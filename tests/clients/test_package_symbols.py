"""`scripts/package --guided` recognizes the symbols of the pinned compiler. Otherwise, it would fail after two hours of work."""

import subprocess
from pathlib import Path

from packages.symbols import have_common_crate

ROOT = Path(__file__).resolve().parents[2]


def compile_crate(output, name, *options):
    command = ["rustc", "-", "--crate-type=lib", f"--crate-name={name}", "--emit=obj", "-o", output, *options]
    subprocess.run(command, input="#[inline(never)] pub fn send() {}", text=True, cwd=ROOT, check=True)
    return output


def test_only_builds_of_levada_with_the_same_settings_match(tmp_path):
    instrumented = compile_crate(tmp_path / "instrumented.o", "levada_engine", "-Cmetadata=a", "-Cprofile-generate")
    assert have_common_crate(compile_crate(tmp_path / "same.o", "levada_engine", "-Cmetadata=a"), instrumented)
    assert not have_common_crate(compile_crate(tmp_path / "other.o", "levada_engine", "-Cmetadata=b"), instrumented)
    dependency = compile_crate(tmp_path / "dependency.o", "tokio")
    assert not have_common_crate(dependency, dependency)
