"""scripts/soak, for long enough to create every kind of resource and to restart a node."""

import csv
import subprocess
import sys

import pytest
from support.nodes import ROOT


@pytest.mark.slow
def test_a_short_soak_passes_and_samples_every_node(tmp_path):
    options = ["--minutes=0.5", "--backlog=200", "--rate=50", "--churn-seconds=0.2", "--restart-minutes=0.3", f"--dir={tmp_path}"]
    result = subprocess.run([sys.executable, ROOT / "scripts/soak", *options], capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stdout.endswith("1 restarts, 0 errors\n") and "| resident memory, MiB |" in result.stdout
    with open(tmp_path / "samples.csv") as file:
        samples = list(csv.DictReader(file))
    assert {sample["node"] for sample in samples} == {"1", "2", "3"}
    assert all(float(sample[name]) > 0 for sample in samples if sample["node"] == "1" for name in ("memory_mib", "open_files", "disk_mib"))
